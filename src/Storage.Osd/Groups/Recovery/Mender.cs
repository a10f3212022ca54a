using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// An object of which no copy is whole in its newest version, though somebody has that version with some blocks that
/// cannot be read: these are looked for in the other copies, of whatever version, block by block. One is taken only if
/// it is what was there: the other copy has the same version, or the log says that nothing was written there since the
/// version that it has, or it fits the checksum that the damaged copy keeps. The primary leads; whoever is asked
/// answers and remembers nothing.
/// </summary>
internal sealed class Mender : IMendingAnswers
{
    private readonly IPlacementGroupHost _host;
    private readonly GroupState _state;
    private readonly ObjectFaults _faults;
    private readonly ObjectChanges _changes;
    private readonly IMendingOrders _orders;

    /// <summary>This OSD's copies.</summary>
    public DamagedCopies Copies { get; }

    public Mender(
        IPlacementGroupHost host,
        GroupState state,
        GroupStore store,
        ObjectFaults faults,
        ObjectChanges changes,
        StoreReads reads,
        TransferRules rules,
        ObjectReceiver receiver,
        IMendingOrders orders
    )
    {
        _host = host;
        _state = state;
        _faults = faults;
        _changes = changes;
        _orders = orders;
        Copies = new DamagedCopies(host, state, store, faults, reads, rules, receiver, this);
    }

    /// <summary>Begins, if there is anything to try.</summary>
    public bool TryStart(RecoveryOperation recovery)
    {
        if (recovery.MendingTried || _state.Unfound.Contains(recovery.Object))
        {
            return false; // until one more has been asked
        }

        recovery.MendingTried = true;
        ObjectId id = recovery.Object;
        var others = new List<OsdId>();
        foreach (PeerState peer in _state.Peers.Values)
        {
            if (_state.MayHoldObjects(peer) && !_faults.IsBlamed(peer.Osd, id))
            {
                others.Add(peer.Osd);
            }
        }

        List<OsdId> all = [_state.Self, .. others];
        if (others.Count == 0 && !_state.Damaged.Contains(id))
        {
            return false; // an only copy is read again, because the error may have passed
        }

        recovery.Source = _state.Self;
        recovery.Mending = new Mending(_state.Damaged.Contains(id) ? all : others, all);
        AskForDamage(recovery);
        return true;
    }

    private void AskForDamage(RecoveryOperation recovery)
    {
        Mending mending = recovery.Mending!;
        if (!mending.Holders.TryPeek(out OsdId holder))
        {
            _orders.OnNotMended(recovery);
            return;
        }

        mending.Asked = holder;
        (mending.Source, mending.Candidate, mending.NextBlock) = (0, 0, 0);
        if (holder == _state.Self)
        {
            Copies.ScanForDamage(holder, recovery.Object, recovery.Version);
            return;
        }

        WireWriter body = _state.Begin();
        recovery.Object.Encode(body);
        body.WriteVersion(recovery.Version);
        _host.Send(holder, OsdMessageType.DamageRequest, body);
    }

    public void HandleDamageReply(OsdId from, ref WireReader reader)
    {
        ObjectId id = ObjectId.Decode(ref reader);
        PgVersion version = reader.ReadPgVersion();
        bool whole = reader.ReadBoolean();
        OnDamageKnown(from, id, version, whole, DamagedCopies.ReadBlocks(ref reader));
    }

    private RecoveryOperation? Find(ObjectId id, OsdId from) =>
        _state.IsPrimary
        && _orders.Operations.TryGetValue(id, out RecoveryOperation? recovery)
        && recovery.Mending is { } mending
        && mending.Asked == from
            ? recovery
            : null;

    /// <summary>What the holder says of its copy, first and after every try to mend it.</summary>
    public void OnDamageKnown(OsdId holder, ObjectId id, PgVersion version, bool whole, List<uint> damaged)
    {
        if (
            Find(id, holder) is not { } recovery
            || recovery.Version != version
            || recovery.Mending!.Holders.Peek() != holder
        )
        {
            return;
        }

        Mending mending = recovery.Mending!;
        if (whole)
        {
            _orders.OnMended(recovery, holder);
        }
        else if (damaged.Count == 0)
        {
            NextHolder(recovery); // it has another version
        }
        else
        {
            if (_state.Peers.TryGetValue(holder, out PeerState? peer) && peer.IsActivated)
            {
                peer.Missing[id] = version; // replaced once there is a whole one, if it is not the one that is mended
            }

            mending.Damaged = damaged;
            AskForBlocks(recovery);
        }
    }

    private void NextHolder(RecoveryOperation recovery)
    {
        recovery.Mending!.Holders.Dequeue();
        AskForDamage(recovery);
    }

    private void AskForBlocks(RecoveryOperation recovery)
    {
        Mending mending = recovery.Mending!;
        OsdId holder = mending.Holders.Peek();
        while (mending.Source < mending.Sources.Count)
        {
            OsdId source = mending.Sources[mending.Source];
            List<uint> blocks = source == holder ? [] : mending.Damaged.FindAll(block => block >= mending.NextBlock);
            if (blocks.Count == 0)
            {
                mending.NextBlock = 0;
                if (source == holder || ++mending.Candidate == DamagedCopies.CandidatesOf(recovery.Object, _state.Map))
                {
                    mending.Candidate = 0;
                    mending.Source++;
                }

                continue;
            }

            blocks = blocks.GetRange(0, Math.Min(blocks.Count, DamagedCopies.MostMendedBlocks));
            mending.NextBlock = blocks[^1] + 1;
            SendBlocksRequest(recovery, source, blocks);
            return;
        }

        NextHolder(recovery);
    }

    private void SendBlocksRequest(RecoveryOperation recovery, OsdId source, List<uint> blocks)
    {
        Mending mending = recovery.Mending!;
        mending.Asked = source;
        if (source == _state.Self)
        {
            Copies.FetchBlocks(source, recovery.Object, mending.Candidate, blocks);
            return;
        }

        WireWriter body = _state.Begin();
        recovery.Object.Encode(body);
        body.WriteByte((byte)mending.Candidate);
        DamagedCopies.WriteBlocks(body, blocks);
        _host.Send(source, OsdMessageType.BlocksRequest, body);
    }

    public void HandleBlocksReply(OsdId from, ref WireReader reader, BufferSegment data)
    {
        ObjectId id = ObjectId.Decode(ref reader);
        PgVersion version = reader.ReadPgVersion();
        OnBlocksFound(from, id, version, Copies.ReadFound(ref reader, data));
    }

    public void OnBlocksFound(
        OsdId source,
        ObjectId id,
        PgVersion version,
        List<(uint Block, BufferSegment Data)> found
    )
    {
        if (
            Find(id, source) is not { } recovery
            || recovery.Mending!.Source >= recovery.Mending.Sources.Count
            || recovery.Mending.Sources[recovery.Mending.Source] != source
        )
        {
            return;
        }

        Mending mending = recovery.Mending;
        if (found.Count == 0)
        {
            AskForBlocks(recovery);
            return;
        }

        TouchedRange touched = _changes.TouchedSince(id, version, recovery.Version);
        OsdId holder = mending.Holders.Peek();
        mending.Asked = holder;
        if (holder == _state.Self)
        {
            Copies.Mend(holder, id, recovery.Version, touched, found);
            return;
        }

        // What is lost with a connection is not sent again: the holder is asked how it stands, and goes on from there.
        Copies.SendBlocks(holder, OsdMessageType.Mend, id, recovery.Version, touched, found);
    }

    public void Resend(OsdId osd)
    {
        foreach (RecoveryOperation recovery in _orders.Operations.Values.ToArray())
        {
            if (recovery.Mending is { } mending && mending.Asked == osd)
            {
                AskForDamage(recovery);
            }
        }
    }

    /// <summary>Who was asked is gone.</summary>
    public void OnMap()
    {
        foreach (RecoveryOperation recovery in _orders.Operations.Values.ToArray())
        {
            if (
                recovery.Mending is { } mending
                && mending.Asked != _state.Self
                && !_state.Peers.ContainsKey(mending.Asked)
            )
            {
                _orders.OnNotMended(recovery);
            }
        }
    }
}
