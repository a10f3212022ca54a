using System.Globalization;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Makes and lists clones.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class CloneService(ServiceContext context)
{
    /// <summary>The note by which a volume's owner lets its readers clone it. Its value is the number of clones up to
    /// which they may.</summary>
    internal const string ReadersNote = "readers_may_clone";

    private const int MostForReaders = 10_000;

    /// <summary>Makes a clone, or returns the one that the same request has made before. A clone keeps its snapshot's
    /// space from being freed. So the caller needs to write the parent too, unless its owner lets readers clone it.
    /// </summary>
    /// <exception cref="VolumeException">There is no such snapshot, or the namespace is missing or full.</exception>
    /// <exception cref="ServiceException">The name belongs to another volume than the request describes.</exception>
    public async Task<Contracts.Volume> CreateAsync(
        CloneVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName source = await context.Rights.RequireAsync(caller, request.Snapshot, Access.Read, cancellation);
        var name = VolumeName.Parse(request.Volume);
        await context.Rights.RequireAsync(caller, name.Pool, name.Namespace, Access.All, cancellation);
        VolumeMetadata.Check(request.Metadata);
        await new VolumeSerials(context.Store).CheckAsync(request.Serial, cancellation);
        VolumeInfo info;
        try
        {
            // A reader who hangs up must not leave half a clone behind, which the parent's owner would have to clear.
            bool isReader = await AdmitReaderAsync(source, name, caller, cancellation);
            info = await context.Store.Clones.CloneAsync(
                source,
                name,
                request.Metadata,
                isReader ? CancellationToken.None : cancellation
            );
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound && !request.Exclusive)
        {
            // The snapshot may have been removed since the first sending of this request.
            if (
                await context.Store.GetAsync(name, cancellation).OrNullAsync() is not { } made
                || (await context.Store.Clones.FindParentAsync(made, cancellation))?.Name != source
            )
            {
                throw;
            }

            info = made;
            await new ExistingVolume(context, info).ExpectReadyWithAsync(request.Metadata, cancellation);
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.Exists && !request.Exclusive)
        {
            info = await context.Store.GetAsync(name, cancellation);
            await new ExistingVolume(context, info).ExpectClonedByAsync(request, source, cancellation);
        }

        Contracts.Volume clone = VolumeMessages.Describe(
            await new ExistingVolume(context, info).ExpectSerialAsync(request.Serial, cancellation)
        );
        clone.Parent = source.ToString();
        UnfitPools.Warn(context, caller, name);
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

    /// <summary>Warns if notes give <see cref="ReadersNote"/> a value that admits no reader. 0 is meant to.</summary>
    internal static void WarnOfUselessNote(IDictionary<string, string> notes, Caller caller)
    {
        if (notes.TryGetValue(ReadersNote, out string? note) && note != "0" && MostClonesBy(note) is null)
        {
            caller.Warn(
                $"the note {ReadersNote} lets no reader clone unless it is a number from 1 to {MostForReaders}"
            );
        }
    }

    private static int? MostClonesBy(string? note) =>
        int.TryParse(note, CultureInfo.InvariantCulture, out int most) && most is >= 1 and <= MostForReaders
            ? most
            : null;

    // False if the caller may write the parent. Refuses a reader whom the parent's note does not admit.
    private async Task<bool> AdmitReaderAsync(
        VolumeName source,
        VolumeName name,
        Caller caller,
        CancellationToken cancellation
    )
    {
        try
        {
            await context.Rights.RequireAsync(caller, source.Pool, source.Namespace, Access.All, cancellation);
            return false;
        }
        catch (ServiceException e) when (e.Code == ErrorCode.NotPermitted)
        {
            VolumeInfo parent = await context.Store.GetAsync(source with { Snapshot = null }, cancellation);
            string? note = await context.Store.Metadata.FindAsync(parent, ReadersNote, cancellation);
            if (MostClonesBy(note) is not { } most)
            {
                throw new ServiceException(
                    ErrorCode.NotPermitted,
                    $"{e.Message}. Or the owner of volume {parent.Name} sets its note {ReadersNote} to the number of "
                        + $"clones that it may have, 1 to {MostForReaders}",
                    e
                );
            }

            if (
                await context.Store.Clones.CountAsync(parent, most, cancellation) == most
                && await context.Store.GetAsync(name, cancellation).OrNullAsync() is null
            )
            {
                throw new ServiceException(
                    ErrorCode.Full,
                    $"volume {parent.Name} has the {most} clones that its note {ReadersNote} allows: remove or flatten "
                        + "one, and purge those in the trash"
                );
            }

            return true;
        }
    }
}
