using Storage.Block;
using Storage.Cluster;

namespace Storage.Volumes;

/// <summary>
/// Protects a reader whom a volume's header does not list yet. Commands cannot see such a reader, so they may roll the
/// volume back, or attach it to another node. Each of them leaves a stamp in the header before it changes anything, and
/// the reader compares that stamp.
/// </summary>
public sealed class CommandWatch
{
    private readonly VolumeStore _store;
    private readonly Volume _volume;
    private readonly VolumeLockSteps _steps;
    private readonly ulong _barrier;
    private readonly byte[] _snapshots;
    private readonly bool _wasListed;
    private VolumeHead? _first; // null for a snapshot, which never changes

    private CommandWatch(VolumeStore store, Volume volume)
    {
        (_store, _volume, _wasListed) = (store, volume, volume.Session != 0);
        _steps = new VolumeLockSteps(store.Client, volume.Info);
        (_barrier, _snapshots) = (volume.Snapshots?.Barrier ?? 0, volume.Info.Snapshots.Encode());
    }

    /// <summary>Begins to watch. The volume knows its newest header afterwards.</summary>
    /// <returns>Null while a command changes the volume, or another gateway's cache may hold writes.</returns>
    /// <exception cref="VolumeException">The volume is gone, or a command has left it half changed.</exception>
    public static async ValueTask<CommandWatch?> TryBeginAsync(VolumeStore store, Volume volume)
    {
        VolumeHead? head = volume.IsReadOnly
            ? null
            : await new VolumeLockSteps(store.Client, volume.Info).ReadAsync(default);
        if (head is not null && (head.Maintenance != 0 || IsCachedElsewhere(head, volume)))
        {
            return null;
        }

        await store.RefreshAsync(volume);
        store.Guards.RefuseUnlessWhole(volume.Info);
        return new CommandWatch(store, volume) { _first = head };
    }

    /// <summary>Checks that no command has come since the watch began.</summary>
    /// <returns>False if another gateway's cache may hold writes, so that a read could return old data.</returns>
    /// <exception cref="VolumeException">A command has come.</exception>
    public async ValueTask<bool> VerifyAsync()
    {
        if (_first is null)
        {
            return true;
        }

        // The watch may end during this read. A later command has seen the reader in the header.
        VolumeHead head = await _steps.ReadAsync(default);
        if (
            _first is { } first
            && (head.CommandStamp != first.CommandStamp || await ShowsOlderCommandAsync(head, first))
        )
        {
            if (!_wasListed)
            {
                _volume.Lose(); // its keys may have changed too
            }

            throw new VolumeException(
                VolumeProblem.InUse,
                $"volume {_volume.Info.Name} was changed, attached or detached before its pool could record this "
                    + "client: connect again"
            );
        }

        return !IsCachedElsewhere(head, _volume);
    }

    /// <summary>Checks for the last time, now that the header lists the reader.</summary>
    /// <exception cref="VolumeException">A command has come.</exception>
    public async ValueTask EndAsync()
    {
        await _store.Client.ConfirmMapAsync();
        await VerifyAsync();
        _first = null;
    }

    private static bool IsCachedElsewhere(VolumeHead head, Volume volume) =>
        head.UnflushedBy != 0 && head.UnflushedBy != volume.Session;

    // Commands leave no stamp below format level 6, and those of release 1.4 never do. But they move the volume's
    // barrier when they change its data. So does a snapshot, which is harmless.
    private async ValueTask<bool> ShowsOlderCommandAsync(VolumeHead head, VolumeHead first)
    {
        if (head.Maintenance != 0 || !head.Attachments.Packed.AsSpan().SequenceEqual(first.Attachments.Packed))
        {
            return true;
        }

        return !_wasListed
            && _volume.Info.Snapshots.All.All(snapshot => snapshot.State == SnapshotState.Ready)
            && VolumeObjects.TryParseId(_volume.Info.Id, out ulong id)
            && _store.Client.Map?.FindPool(_volume.Info.PoolId)?.BarrierOf(id) > _barrier
            && (await _store.Headers.RereadAsync(_volume.Info, default))
                .Snapshots.Encode()
                .AsSpan()
                .SequenceEqual(_snapshots);
    }
}
