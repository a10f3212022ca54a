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
    /// <summary>Takes a snapshot, or returns the one that has this name already. With a freeze, the other disks of the
    /// volume's guest get one too.</summary>
    /// <exception cref="ServiceException">A freeze that is required has failed.</exception>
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
        if (FreezeResults.WishOf(request.Freeze, request.RequireFreeze) is not FreezeWish.None and var wish)
        {
            await GuestFreezer.RequireAsync(context, name, cancellation);
            var freezer = new GuestFreezer(context.Store, context.Freezes, caller, wish);
            return await TakeFrozenAsync(freezer, (name, id), request.Exclusive, caller, cancellation);
        }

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
        IReadOnlyList<VolumeSnapshot> all = await context.Store.ListSnapshotsAsync(name, cancellation);
        FreezeMarks marks = await FreezeMarks.ReadAsync(
            context.Client,
            await context.Store.GetAsync(name with { Snapshot = null }, cancellation),
            cancellation
        );
        VolumeSnapshot[] rest = [.. all.Where(snapshot => string.CompareOrdinal(KeyOf(snapshot), after) > 0)];
        return new SnapshotList
        {
            Snapshots = { rest.Take(size).Select(marks.Describe) },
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

    private async Task<Contracts.Volume> TakeFrozenAsync(
        GuestFreezer freezer,
        (VolumeName Name, string? Id) wanted,
        bool isExclusive,
        Caller caller,
        CancellationToken cancellation
    )
    {
        (VolumeName name, string? id) = wanted;
        string snapshot = VolumeGuards.NeedSnapshot(name);
        VolumeInfo volume = await context.Store.Directory.GetWholeAsync(name with { Snapshot = null }, cancellation);
        LookUps.ExpectId(volume.Name, volume, id);
        try
        {
            if (await freezer.TakeAsync(volume, snapshot, cancellation) is [_, _, ..] and var all)
            {
                caller.Warn($"also taken, as disks of its guest: {string.Join(", ", all.Skip(1).Select(NameOf))}");
            }
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.Exists && !isExclusive)
        {
            // The snapshot in the way may be another disk's.
            if (await context.Store.GetAsync(name, cancellation).OrNullAsync() is not { } existing)
            {
                throw;
            }

            await freezer.AcceptExistingAsync([existing], name, cancellation);
        }

        VolumeInfo taken = await context.Store.GetAsync(name, cancellation);
        FreezeMarks marks = await FreezeMarks.ReadAsync(context.Client, taken, cancellation);
        return marks.AddTo(VolumeMessages.Describe(taken), taken);

        VolumeName NameOf(MarkedSnapshot one) => one.Part.Name with { Snapshot = snapshot };
    }
}
