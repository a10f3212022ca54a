using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Makes and lists clones.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class CloneService(ServiceContext context)
{
    /// <summary>Makes a clone, or returns the one that the same request has made before. The caller needs to write the
    /// parent too: the clone is entered in its header, and keeps its snapshot's space from being freed.</summary>
    /// <exception cref="VolumeException">There is no such snapshot, or the namespace is missing or full.</exception>
    /// <exception cref="ServiceException">The name belongs to another volume than the request describes.</exception>
    public async Task<Contracts.Volume> CreateAsync(
        CloneVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName source = await context.Rights.RequireAsync(caller, request.Snapshot, Access.All, cancellation);
        var name = VolumeName.Parse(request.Volume);
        await context.Rights.RequireAsync(caller, name.Pool, name.Namespace, Access.All, cancellation);
        VolumeMetadata.Check(request.Metadata);
        VolumeInfo info;
        try
        {
            info = await context.Store.Clones.CloneAsync(source, name, request.Metadata, cancellation);
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.Exists && !request.Exclusive)
        {
            info = await context.Store.GetAsync(name, cancellation);
            await new ExistingVolume(context, info).ExpectClonedByAsync(request, source, cancellation);
        }

        Contracts.Volume clone = VolumeMessages.Describe(info);
        clone.Parent = source.ToString();
        return clone;
    }

    /// <summary>Lists a page of the clones that need a volume's snapshots. Clones that the caller may not read have no
    /// name there.</summary>
    /// <exception cref="VolumeException">There is no such volume or snapshot.</exception>
    public async Task<CloneList> ListAsync(ListClonesRequest request, Caller caller, CancellationToken cancellation)
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.Read, cancellation);
        ReadableVolumes readable = await ReadableVolumes.OfAsync(context, caller, cancellation);
        (List<(VolumeSnapshot, VolumeName?)> clones, string? last) = await context.Store.Clones.ListClonesAsync(
            name,
            Pages.KeyOf(request.PageToken),
            Pages.SizeOf(request.PageSize),
            cancellation
        );
        var page = new CloneList { NextPageToken = last is null ? "" : Pages.TokenOf(last) };
        foreach ((VolumeSnapshot snapshot, VolumeName? clone) in clones)
        {
            var entry = new CloneEntry
            {
                Snapshot = snapshot.FormerName,
                SnapshotRemoved = snapshot.IsKept,
                Hidden = clone is not null && !readable.Contains(clone),
            };
            if (clone is not null && !entry.Hidden)
            {
                (entry.Name, entry.Pool, entry.FullName) = (clone.ShortName, clone.Pool, clone.ToString());
                if (clone.Namespace is { } inside)
                {
                    entry.Namespace = inside;
                }
            }

            page.Clones.Add(entry);
        }

        return page;
    }
}
