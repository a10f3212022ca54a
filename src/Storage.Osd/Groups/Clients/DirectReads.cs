using Storage.Cluster;
using Storage.Messaging;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Says whether a member that is not the primary may answer a read: for clients on its host or at its site, or from the
/// shard that it holds. It may while it has a share of the lease, for objects whose writes here are known to be on all
/// members. Also a write to other bytes of the object counts, because the answer shows the object's version.
/// </summary>
internal sealed class DirectReads(IGroupEnvironment host, GroupState state)
{
    // Shares cost messages, so a copy asks for them only while clients read from it.
    private static readonly TimeSpan s_wantedFor = TimeSpan.FromMinutes(5);

    private readonly Queue<(uint Hash, PgVersion Version)> _unsure = new();
    private readonly Dictionary<uint, PgVersion> _lastUnsure = [];
    private Epoch _interval;
    private Epoch _primarysMap;
    private TimeSpan _until;
    private PgVersion _committed;
    private TimeSpan _wantedUntil = GroupState.Never;

    // Writes up to this one were not noted.
    private PgVersion _notedAfter;

    public bool HasShare => _interval == state.Interval && state.IsReplicaActive && host.Now < _until;

    /// <summary>Whether this member tells the primary its clock, without which it gets no share.</summary>
    public bool WantsShare => state.Map.Stretch is not null || state.Layout is not null || host.Now < _wantedUntil;

    /// <summary>A client has offered a read.</summary>
    public void OnOffered()
    {
        if (state.Map.Level >= FormatLevel.LocalReads)
        {
            _wantedUntil = host.Now + s_wantedFor;
        }
    }

    /// <summary>Takes the primary's <see cref="OsdMessageType.LeaseShare"/>.</summary>
    public void HandleShare(OsdId from, ref WireReader reader)
    {
        (var since, Epoch map, PgVersion written, PgVersion committed) = (
            new TimeSpan(reader.ReadInt64()),
            reader.ReadEpoch(),
            reader.ReadPgVersion(),
            reader.ReadPgVersion()
        );

        // With all that the primary took before that map: a writer whom it fences must not show after a read by it.
        if (from != state.Primary || !state.IsReplicaActive || since > host.Now || state.Info.LastUpdate < written)
        {
            return;
        }

        if (_interval != state.Interval)
        {
            _unsure.Clear();
            _lastUnsure.Clear();
            (_interval, _notedAfter, _committed) = (state.Interval, state.Info.LastUpdate, PgVersion.Zero);
        }

        (_until, _primarysMap) = (since + ReadLease.SafeLength(host.Options), map);
        OnCommitted(committed);
    }

    public void OnWrite(ObjectId id, PgVersion version)
    {
        _interval = _interval == state.Interval && WantsShare ? _interval : Epoch.None;
        if (_interval == state.Interval)
        {
            _unsure.Enqueue((id.Hash, _lastUnsure[id.Hash] = version));
        }
    }

    /// <summary>All members have every write up to this one.</summary>
    public void OnCommitted(PgVersion version)
    {
        _committed = version > _committed ? version : _committed;
        while (_unsure.TryPeek(out (uint Hash, PgVersion Version) oldest) && oldest.Version <= version)
        {
            if (_lastUnsure[oldest.Hash] == _unsure.Dequeue().Version)
            {
                _lastUnsure.Remove(oldest.Hash);
            }
        }
    }

    public bool MayAnswer(ClientOperation operation) =>
        HasShare
        && operation.MapEpoch <= _primarysMap
        && IsCommitted(_notedAfter, operation)
        && IsCommitted(_lastUnsure.GetValueOrDefault(operation.Object.Hash), operation)
        && state.Info.IsComplete
        && !state.History.LostLog.IsOpen
        && !state.Missing.ContainsKey(operation.Object)
        && (state.Map.Flags & ClusterFlags.Pause) == 0
        && !state.IsFenced(operation)
        && !state.Map.IsSick(state.Self)
        && !state.History.Outdated.Includes(operation.Object)
        && IsPlainRead(operation)
        && (state.Layout is null || IsWithinOwnShard(state.Layout, operation));

    /// <summary>As the primary: the acting members that hold the data shards, by shard, without sick ones.</summary>
    /// <returns>Null in a pool of copies, and while the shards have not been given out.</returns>
    public OsdId[]? ListShardHolders()
    {
        if (state.Layout is not { } layout || state.Phase != GroupPhase.Active)
        {
            return null;
        }

        var holders = new OsdId[layout.Shards];
        Array.Fill(holders, OsdId.None);
        foreach (OsdId osd in state.Acting)
        {
            holders[osd == state.Self ? state.Info.Shard : state.Peers[osd].Info.Shard] = state.Map.IsSick(osd)
                ? OsdId.None
                : osd;
        }

        return holders[..layout.DataShards];
    }

    // The writer knows first: its acknowledgement comes before the primary's next message to this member.
    private bool IsCommitted(PgVersion write, ClientOperation read) => write <= _committed || write <= read.Committed;

    private bool IsWithinOwnShard(StripeLayout layout, ClientOperation operation) =>
        SingleShardReads.TryFindShard(layout, operation.Steps, out int shard) && shard == state.Info.Shard;

    // A write that belongs into a snapshot may still be on its way here.
    private static bool IsPlainRead(ClientOperation operation)
    {
        bool isPlain = !operation.IsWrite && operation.ReadSnapshot == ObjectId.NoSnapshot;
        var reader = new WireReader(operation.Steps);
        for (int i = 0; i < operation.StepCount && isPlain; i++)
        {
            isPlain =
                OperationStep.Decode(ref reader).Code
                    is not (
                        OperationCode.ListObjects
                        or OperationCode.ListStored
                        or OperationCode.ListChanges
                        or OperationCode.ListSnapshots
                    );
        }

        return isPlain;
    }
}
