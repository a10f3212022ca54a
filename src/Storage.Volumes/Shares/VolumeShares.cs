using Storage.Block;
using Storage.Cluster;

namespace Storage.Volumes;

/// <summary>Keeps the map's <see cref="ShareRecord"/>s in step with their volumes. It checks no rights.</summary>
public sealed class VolumeShares(VolumeStore store)
{
    private const int MostAttempts = 20;

    /// <summary>Whether a record was made for a volume in its present place. Who may write a pool can give a record
    /// the UUID of a volume that has left that pool, and such a record must admit nobody.</summary>
    public static bool IsRecordOf(ShareRecord record, VolumeInfo volume) =>
        volume.IsShare && record.Volume == volume.Uuid && record.Place == PlaceOf(volume);

    /// <summary>Finds the volume that a gateway is to serve for a record.</summary>
    /// <returns>Null if it is gone or in the trash, or if the record is not its own (<see cref="IsRecordOf"/>).
    /// </returns>
    public async ValueTask<VolumeInfo?> FindAsync(ShareRecord record, CancellationToken cancellation) =>
        await store.Lookup.FindAsync(record.Volume, cancellation) is { IsInTrash: false } found
        && IsRecordOf(record, found.Info)
            ? found.Info
            : null;

    /// <summary>Has a share served, with a port and rules, and waits until this store's map says so.</summary>
    /// <param name="volume">The share.</param>
    /// <param name="port">Its port; 0 keeps the one that it has, or takes a free one.</param>
    /// <param name="change">Makes the new rules of the present ones. It is called again if others change them too.
    /// </param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The record.</returns>
    public async ValueTask<ShareRecord> ServeAsync(
        VolumeInfo volume,
        int port,
        Func<IReadOnlyList<ShareRule>, IReadOnlyList<ShareRule>> change,
        CancellationToken cancellation
    )
    {
        // Who may write a whole pool can give a header the UUID of another's volume, and would get that one's port.
        if ((await store.Lookup.FindAsync(volume.Uuid, cancellation))?.Info.Place != volume.Place)
        {
            throw new VolumeException(
                VolumeProblem.Conflict,
                $"the UUID of share {volume.Name} does not lead to it: if it was just moved or removed, try again"
            );
        }

        return (
            await ChangeAsync(
                volume,
                before => new ShareRecord(
                    volume.Uuid,
                    port != 0 ? port : before?.Port ?? 0,
                    change(before is not null && IsRecordOf(before, volume) ? before.Rules : [])
                )
                {
                    Place = PlaceOf(volume),
                },
                cancellation
            )
        )!;
    }

    /// <summary>Has gateways stop or resume serving a share, which keeps its port and rules. It does nothing to other
    /// volumes.</summary>
    public ValueTask SetPausedAsync(VolumeInfo volume, bool isPaused, CancellationToken cancellation) =>
        ChangeOwnAsync(volume, record => record with { IsPaused = isPaused }, cancellation);

    /// <summary>Changes the record of a share, if it has one.</summary>
    public async ValueTask ChangeOwnAsync(
        VolumeInfo volume,
        Func<ShareRecord, ShareRecord?> change,
        CancellationToken cancellation
    )
    {
        if (volume.IsShare && store.ShareAuthority is not null)
        {
            await ChangeAsync(
                volume,
                record => record is not null && IsRecordOf(record, volume) ? change(record) : record,
                cancellation
            );
        }
    }

    /// <summary>Lets the record follow a share that has moved to another pool.</summary>
    internal ValueTask FollowMoveAsync(VolumeInfo source, VolumeInfo moved, CancellationToken cancellation) =>
        ChangeOwnAsync(source, record => record with { Place = PlaceOf(moved) }, cancellation);

    private static (long Pool, ulong Id) PlaceOf(VolumeInfo volume) =>
        (volume.PoolId, VolumeObjects.TryParseId(volume.Id, out ulong id) ? id : 0);

    // The monitors change nothing if the record is not the one that was read, so this repeats until the map agrees.
    private async ValueTask<ShareRecord?> ChangeAsync(
        VolumeInfo volume,
        Func<ShareRecord?, ShareRecord?> change,
        CancellationToken cancellation
    )
    {
        IShareAuthority authority = store.ShareAuthority
            ?? throw new InvalidOperationException("this volume store has no way to the monitors");
        ClusterMap map = await store.Client.ConfirmMapAsync(cancellation);
        for (int attempt = 0; attempt < MostAttempts; attempt++)
        {
            ShareRecord? before = ShareRecord.FindStored(map, volume.Uuid);
            ShareRecord? after = change(before);
            if (after == before)
            {
                return before;
            }

            Epoch epoch = await authority.SetShareAsync(volume.Uuid, before, after, cancellation);
            map = await store.Client.WaitForMapAsync(epoch, cancellation);
        }

        throw new VolumeException(VolumeProblem.Conflict, $"others keep changing share {volume.Name}: try again");
    }
}
