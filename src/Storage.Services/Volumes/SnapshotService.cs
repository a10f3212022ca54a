using System.Globalization;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Takes, lists and removes snapshots of volumes.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class SnapshotService(ServiceContext context)
{
    /// <summary>Takes a snapshot, or returns the one that has this name already.</summary>
    /// <exception cref="VolumeException">There is no such volume, or it has too many snapshots.</exception>
    public async Task<Contracts.Volume> CreateAsync(
        CreateSnapshotRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        (VolumeName name, string? id) = await context.Rights.ResolveAsync(
            caller,
            request.Snapshot,
            Access.All,
            cancellation
        );
        try
        {
            return VolumeMessages.Describe(await context.Store.Snapshots.CreateSnapshotAsync(name, id, cancellation));
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.Exists && !request.Exclusive)
        {
            return VolumeMessages.Describe(await context.Store.GetAsync(name, cancellation));
        }
    }

    /// <summary>Lists a page of a volume's snapshots, the oldest first.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    public async Task<SnapshotList> ListAsync(
        ListSnapshotsRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.Read, cancellation);
        int size = Pages.SizeOf(request.PageSize);
        string after = Pages.KeyOf(request.PageToken);
        VolumeSnapshot[] rest =
        [
            .. (await context.Store.ListSnapshotsAsync(name, cancellation)).Where(snapshot =>
                string.CompareOrdinal(KeyOf(snapshot), after) > 0
            ),
        ];
        return new SnapshotList
        {
            Snapshots = { rest.Take(size).Select(VolumeMessages.Describe) },
            NextPageToken = rest.Length > size ? Pages.TokenOf(KeyOf(rest[size - 1])) : "",
        };
    }

    /// <summary>Removes a snapshot. Its clones keep its data.</summary>
    /// <exception cref="VolumeException">Somebody has it open, or a rollback or a mirror needs it.</exception>
    public async Task<SnapshotRemovalResult> RemoveAsync(
        RemoveSnapshotRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        if (
            await Removals.ResolveAsync(context, caller, request.Snapshot, request.MustExist, cancellation) is
            (var name, var id)
        )
        {
            try
            {
                string wanted = VolumeGuards.NeedSnapshot(name);
                VolumeInfo info = await context.Store.GetAsync(name with { Snapshot = null }, cancellation);
                LookUps.ExpectId(info.Name, info, id);
                await context.Store.Snapshots.RemoveSnapshotAsync(info, wanted, cancellation);
            }
            catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound && !request.MustExist)
            {
                VolumeInfo? left = await context
                    .Store.GetAsync(name with { Snapshot = null }, cancellation)
                    .OrNullAsync();
                if (left?.Snapshots.Find(name.Snapshot!) is not null)
                {
                    throw;
                }

                await Removals.RefuseRenamedAsync(context, caller, request.Snapshot, name, cancellation);
            }
        }

        return new SnapshotRemovalResult();
    }

    private static string KeyOf(VolumeSnapshot snapshot) => snapshot.Id.ToString("x16", CultureInfo.InvariantCulture);
}
