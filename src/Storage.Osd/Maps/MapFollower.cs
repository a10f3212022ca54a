using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Takes new cluster maps over, one epoch after the other, keeps them on the disk, and passes them
/// on.</summary>
internal sealed partial class MapFollower(
    OsdState state,
    MapStore maps,
    HostedGroups groups,
    Membership membership,
    MonitorLink monitor,
    IMapEvents events
)
{
    private const int TrimmedAtOnce = 64;

    private readonly Transaction _transaction = new();
    private Epoch _trimmedAt;
    private TimeSpan _nextForkWarning;

    /// <summary>Somebody has sent maps.</summary>
    /// <param name="update">They; what is here already does no harm.</param>
    /// <param name="fromMonitor">Whether it was a monitor: those have all maps that still count.</param>
    public void Take(MapUpdate update, bool fromMonitor)
    {
        ClusterMap? before = state.Map;
        if (!update.Full.IsEmpty)
        {
            TakeWhole(update.Full, fromMonitor);
        }

        foreach (ReadOnlyMemory<byte> bytes in update.Increments)
        {
            ClusterMapIncrement change = ClusterMapIncrement.Decode(bytes.Span);
            if (state.Map is not { } map || change.Epoch > map.Epoch.Next)
            {
                monitor.Subscribe(); // something between is missing
                break;
            }

            if (change.Epoch == map.Epoch.Next && !map.Lineage.Accepts(change))
            {
                RefuseFork(change.Epoch);
                break;
            }

            if (change.Epoch == map.Epoch.Next)
            {
                TakeNext(map, maps.Add(_transaction, change, bytes));
            }
        }

        if (state.IsRunning && state.Epoch != (before?.Epoch ?? Epoch.None))
        {
            Apply(before);
        }
    }

    /// <summary>Sends what somebody lacks who has an older map.</summary>
    public void Send(IConnection connection, Epoch have)
    {
        if (have < state.Epoch)
        {
            WireWriter body = state.Body();
            maps.UpdateFor(have, connection.Peer.Level).Encode(body);
            connection.Send(MessageType.MapUpdate, body.WrittenSpan);
        }
    }

    /// <summary>Asks somebody who has a newer map for it.</summary>
    public void AskFor(IConnection connection)
    {
        WireWriter body = state.Body();
        new MapSubscribe(state.Epoch).Encode(body);
        connection.Send(MessageType.MapSubscribe, body.WrittenSpan);
    }

    private void TakeWhole(ReadOnlyMemory<byte> bytes, bool fromMonitor)
    {
        ClusterMap whole = ClusterMap.Decode(bytes.Span);
        if (state.Map is not null && whole.Epoch <= state.Epoch)
        {
            return;
        }

        if (whole.Fsid != state.Identity!.Fsid)
        {
            throw new MalformedDataException(
                $"a map of cluster {whole.Fsid}; this disk belongs to {state.Identity.Fsid}"
            );
        }

        if (state.Map is not null && whole.Contradicts(state.Map.Stamp))
        {
            RefuseFork(whole.Epoch);
            return;
        }

        if (state.Map is not null && !fromMonitor)
        {
            // A peer that has no increments at hand, such as one with a new disk; monitors keep them. What lies between
            // tells who served in the meantime: whoever skips it may be the last one to know.
            monitor.Subscribe();
            return;
        }

        membership.OnGap(whole);
        maps.AddWhole(_transaction, bytes);
        Submit();
        groups.Skip(state.Map!);
    }

    // A map of another history may lack pools and snapshots that exist, and PGs would delete their data.
    private void RefuseFork(Epoch offered)
    {
        if (state.Now >= _nextForkWarning)
        {
            _nextForkWarning = state.Now + TimeSpan.FromMinutes(1);
            Log.Forked(state.Logger, state.Id, offered, state.Epoch);
            monitor.Subscribe(); // shows the monitors which map is here
        }
    }

    private void TakeNext(ClusterMap before, ClusterMap next)
    {
        if (before.Pools.Any(pool => next.FindPool(pool.Id) is { } after && after.PgCount != pool.PgCount))
        {
            // PGs split when they take this map, and say so on disk: it has to be there before them.
            Submit();
        }

        groups.Advance(next);
    }

    private void Apply(ClusterMap? before)
    {
        bool wasUp = state.IsUp;
        if (!membership.FollowMap())
        {
            return;
        }

        if (state.IsUp)
        {
            maps.NoteUp(_transaction, membership.UpFrom);
        }

        // Before anything that rests on these maps: the store keeps what was submitted in order.
        Submit();
        Trim();
        events.OnMap(before, wasUp);
    }

    private void Submit()
    {
        if (_transaction.Count > 0)
        {
            state.Store.Submit(_transaction, null, 0);
            _transaction.Clear();
        }
    }

    private void Trim()
    {
        Epoch newest = state.Epoch;
        int kept = state.Options.MapEpochsKept;
        if (newest.Value < _trimmedAt.Value + TrimmedAtOnce || newest.Value < kept)
        {
            return;
        }

        _trimmedAt = newest;
        foreach (PlacementGroup group in groups.All)
        {
            group.PersistMapEpoch(); // in order before the trimming, so that no group needs a map that is gone
        }

        maps.Trim(_transaction, new Epoch(newest.Value - (uint)kept));
        state.Store.Submit(_transaction, null, 0);
        _transaction.Clear();
    }

    private static partial class Log
    {
        [LoggerMessage(
            40,
            LogLevel.Error,
            "{Osd} refuses map {Offered}, which does not build on its map {Own}: monitors have run from an older "
                + "copy of their folders. See 'storage health'"
        )]
        public static partial void Forked(ILogger logger, OsdId osd, Epoch offered, Epoch own);
    }
}
