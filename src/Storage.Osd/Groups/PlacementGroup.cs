using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Where a PG stands on this OSD.</summary>
public enum GroupPhase
{
    /// <summary>Not the primary: answers the primary.</summary>
    Replica,

    /// <summary>Primary: asks who has what.</summary>
    GetInfo,

    /// <summary>Primary: an interval that may have accepted writes has no survivor.</summary>
    Down,

    /// <summary>Primary: no copy that is complete and new enough is left.</summary>
    Incomplete,

    /// <summary>Primary: waits for another acting set that it asked for.</summary>
    WaitActing,

    /// <summary>Primary: fetches the authoritative log.</summary>
    GetLog,

    /// <summary>Primary: waits for the map to record its up_thru, and for older leases to run out.</summary>
    WaitActivate,

    /// <summary>Primary: members persist the start of the interval.</summary>
    Activating,

    /// <summary>Primary: everybody in the acting set has started the interval. Serves if the acting set has min_size
    /// members.</summary>
    Active,
}

/// <summary>
/// One placement group on one OSD: peering, replication, recovery, backfill. A state machine without I/O:
/// its host gives it events, it calls the host. Not thread-safe; all calls come from the loop.
/// </summary>
internal sealed partial class PlacementGroup
    : IStoreCompletion,
        IReplicationEvents,
        IPeeringEvents,
        IScrubEvents,
        IRecoveryEvents,
        IShardEvents
{
    private readonly IPlacementGroupHost _host;
    private readonly GroupState _state;
    private readonly GroupStore _store;
    private readonly LogRecords _log;
    private readonly ObjectFaults _faults;
    private readonly StoreReads _reads;
    private readonly ReceiptBook _receipts;
    private readonly ObjectCounts _counts;
    private readonly UsageRecount _recount;
    private readonly Resharing _resharing;
    private readonly SnapshotClones _snapshots;
    private readonly SnapshotTrimming _trimming;
    private readonly ScrubFindings _findings;
    private readonly ScrubMember _scrubMember;
    private readonly Scrubber _scrubber;
    private readonly ObjectSender _sender;
    private readonly ObjectReceiver _receiver;
    private readonly RecoveryOperations _recoveries;
    private readonly Recovery _recovery;
    private readonly Backfiller _backfiller;
    private readonly UnfoundObjects _unfound;
    private readonly SalvageParts _salvage;
    private readonly ReadLease _lease;
    private readonly DirectReads _directReads;
    private readonly LogMerger _merger;
    private readonly Survivors _survivors;
    private readonly PeeringMember _peeringMember;
    private readonly Peering _peering;
    private readonly TargetSlots _targetSlots;
    private readonly ShardRepairs _shardRepairs;
    private readonly Replication _replication;
    private readonly ReplicaWrites _replicaWrites;
    private readonly MessageFetches _messageFetches;
    private readonly OperationFetches _operationFetches;
    private readonly OperationQueue _operations;
    private readonly TierGate _tierGate;
    private readonly OutdatedGate _outdated;
    private readonly Admission _admission;
    private readonly GroupReport _report;

    private PlacementGroup(IPlacementGroupHost host, PgId id, ClusterMap map, PgInfo info, PgHistory history)
    {
        _host = host;
        _state = new GroupState(host, id, map, info, history);
        _reads = new StoreReads(host, _state);
        _store = new GroupStore(host, _state, this);
        _log = new LogRecords(host, _state, _store);
        _faults = new ObjectFaults(host, _state, _store);
        _store.Erasure = _state.Layout is null ? null : new ErasureParts(host, _state, _store, _faults, _reads, this);
        _snapshots = new SnapshotClones(host, _state, _store);
        _counts = new ObjectCounts(host, _state, _store, _faults, _snapshots, () => _recoveries!.Operations.Count > 0);
        _recount = new UsageRecount(host, _state, _store.Usage);
        var removals = new MissedRemovals(_state, _store, id =>
        {
            _merger!.StopRecovering(id);
            _findings!.Resolve(id);
        });
        _replication = new Replication(host, _state, _store, _log, _counts, removals, this);
        _receipts = _store.Receipts;
        _findings = new ScrubFindings(host, _state, _store, _faults, _receipts);
        var diskReads = new StoreReads(host, _state) { WantsDisk = true };
        _resharing = new Resharing(host, _state, _store, _faults, diskReads);
        _scrubMember = new ScrubMember(host, _state, _store, _faults, diskReads);
        _scrubber = new Scrubber(
            host,
            _state,
            _store,
            _faults,
            _findings,
            _counts,
            this,
            _replication,
            diskReads,
            _receipts
        );

        var repairs = new RepairLimit(host);

        // A repair looks for the damaged blocks of the disk, which a cache would hide.
        _recoveries = new RecoveryOperations(host, _state, _store, _faults, _findings, this, diskReads, repairs);
        _sender = _recoveries.Sender;
        _receiver = _recoveries.Receiver;
        _recovery = new Recovery(host, _state, _recoveries, this);
        _backfiller = new Backfiller(host, _state, _store, _recoveries, this);
        _targetSlots = new TargetSlots(host, host, host, _state);
        _shardRepairs = new ShardRepairs(_state, _store, _faults, _recoveries, _scrubber, repairs, this);
        var gate = new WriteGate(_state, _scrubber, _recoveries, _store.Erasure?.Reader);
        _trimming = new SnapshotTrimming(host, _state, _store, _snapshots, gate, _recovery, _replication);
        _salvage = new SalvageParts(
            host,
            _state,
            _store,
            _faults,
            diskReads,
            _snapshots,
            _findings,
            _recoveries,
            gate,
            _replication,
            this
        );
        _unfound = new UnfoundObjects(
            host,
            _state,
            _store,
            _faults,
            _snapshots,
            _findings,
            _recoveries,
            _recovery,
            _salvage.Salvager,
            gate,
            _replication,
            this
        );
        _lease = new ReadLease(host, host, _state, () => _operations!.RetryLease(), () => _replication.CommittedTo);
        _directReads = new DirectReads(host, _state);
        _merger = new LogMerger(host, _state, _store, _log, _faults, _snapshots, _receiver);
        _replicaWrites = new ReplicaWrites(
            host,
            _state,
            _store,
            _faults,
            _log,
            _counts,
            _merger,
            removals,
            _directReads
        );
        _survivors = new Survivors(host, _state);
        _peeringMember = new PeeringMember(host, _state, _store, _faults, _merger, _lease, _receipts, _findings);
        _peering = new Peering(
            host,
            _state,
            _store,
            _faults,
            _merger,
            _survivors,
            _peeringMember,
            _lease,
            _findings,
            this
        );
        _messageFetches = new MessageFetches(host, _state, _replicaWrites, _receiver);
        _operationFetches = new OperationFetches(host, _state, _snapshots);
        _tierGate = new TierGate(host, _state, _snapshots, id => _operations!.RetryObject(id));
        LostLog = new LostLogGate(host, _state, _store, _snapshots, gate, _replication, _peering.Activation);
        var marks = new MarkWriter(_state, _store, gate, _replication);
        _outdated = new OutdatedGate(host, _state, _store, _snapshots, marks, _peering.Activation);
        _admission = new Admission(
            host,
            _state,
            _store,
            _snapshots,
            _faults,
            _findings,
            _scrubber,
            _recoveries,
            gate,
            _lease,
            _operationFetches,
            _salvage.Reads,
            LostLog,
            _outdated,
            _tierGate
        )
        {
            PrimarySince = history.SameIntervalSince,
        };
        _operations = new OperationQueue(
            host,
            _state,
            _admission,
            _recovery,
            gate,
            _lease,
            _operationFetches,
            _store.Erasure?.Writes,
            _replication,
            _tierGate,
            new MoverSteps(host, _state, _store, _snapshots, gate, _replication, _tierGate),
            new ClientWrites(host, _state, _store, _faults, _snapshots, _recoveries, gate, _replication, _tierGate),
            new ClientReads(
                host,
                _state,
                _store,
                _reads,
                _faults,
                _snapshots,
                _salvage.Reads,
                new PeerReads(host, _state, _salvage.Collector, id => _operations!.RetryObject(id)),
                repairs,
                _replication,
                (read, verdict) => _operations!.TakeBack(read, verdict)
            )
        );
        _report = new GroupReport(
            host,
            _state,
            _store,
            _faults,
            _scrubber,
            _trimming,
            _recovery,
            _backfiller,
            _peering,
            _replication,
            _operations,
            _salvage.Report,
            _receipts
        );
    }

    public GroupState State => _state;

    public PgId Id => _state.Id;

    /// <summary>See <see cref="OsdDaemon.FindSnapshotFault"/>.</summary>
    public string? FindSnapshotFault(SnapshotIntervals live) => _snapshots.FindFault(live);

    /// <summary>Scrubs that this OSD leads.</summary>
    public Scrubber Scrubber => _scrubber;

    /// <summary>The objects' clones, and their records in a tiered pool.</summary>
    public SnapshotClones Clones => _snapshots;

    public ReceiptBook Receipts => _receipts;

    /// <summary>Guards users' data after the PG has gone on without a part of its log.</summary>
    public LostLogGate LostLog { get; }

    /// <summary>What operators see.</summary>
    public GroupReport Report => _report;

    /// <summary>Operations of clients.</summary>
    public OperationQueue Operations => _operations;

    public GroupPhase Phase => _state.Phase;

    public bool IsPrimary => _state.IsPrimary;

    public OsdId Primary => _state.Primary;

    public bool IsMember => _state.IsMember;

    public Epoch MapEpoch => _state.History.MapEpoch;

    public Epoch Interval => _state.Interval;

    public ReadOnlySpan<OsdId> Up => _state.Up;

    public ReadOnlySpan<OsdId> Acting => _state.Acting;

    /// <summary>The daemon ends: whatever still completes is ignored.</summary>
    public void Stop()
    {
        _state.IsRemoved = true;
        EndInterval(_state.History.SameIntervalSince);
        _operations.Abandon(all: true);
    }

    /// <summary>A connection to another OSD opened: whatever it still owes us is asked again.</summary>
    public void OnPeerConnected(OsdId peer)
    {
        if (_state.IsPrimary)
        {
            // How far a copy is filled goes before the writes that count on it.
            _peering.Resend(peer);
            _backfiller.Resend(peer);
            if (_replication.Resend(peer))
            {
                _lease.RenewNow();
            }

            _recoveries.Resend(peer);
            _scrubber.Resend(peer);
            _recovery.Reservation.Resend(peer);
            _backfiller.Reservation.Resend(peer);
        }
        else if (!_state.IsMember && _state.Primary == peer)
        {
            _peeringMember.SendNotify();
        }

        _store.Erasure?.Reader.Resend(peer); // behind the writes that it may ask for
    }

    /// <summary>Gives the unfound objects up, as an operator says.</summary>
    /// <param name="revert">Go back to the version that this copy still has; else, or where it has none, the object is
    /// gone.</param>
    /// <param name="text">What was done, or why nothing was.</param>
    /// <returns>Whether it was done.</returns>
    public bool TryGiveUpUnfound(bool revert, out string text)
    {
        if (!_state.IsPrimary || !_state.CanServe)
        {
            text = $"pg {_state.Id} is {_report.StateWords}: it has to be active first";
            return false;
        }

        if (!_state.CanWrite)
        {
            text = $"pg {_state.Id} takes no writes with {_state.Acting.Length} shards: lower min_size for this";
            return false;
        }

        if (LostLog.TryDecide(revert, out text))
        {
            return true;
        }

        if (_state.Unfound.Count == 0 && _outdated.HasWork)
        {
            text = $"pg {_state.Id} is still marking outdated objects of S3: try again when it has recovered them";
            return false;
        }

        if (_state.Unfound.Count == 0 && _state.History.Outdated.CountIn(_state) > 0)
        {
            text = revert
                ? _peering.Activation.AcceptOutdated()
                : $"pg {_state.Id} has only outdated objects, which 'revert' accepts as they are";
            return revert;
        }

        if (_state.Unfound.Count == 0)
        {
            bool hasLosses = _store.Losses.Count > 0;
            text =
                $"pg {_state.Id} has no unfound objects"
                + (hasLosses ? ": what was destroyed has been given up already" : "");
            return hasLosses;
        }

        return _unfound.TryGiveUp(revert, out text);
    }

    /// <summary>Comes several times a second.</summary>
    public void Tick()
    {
        if (_state.IsRemoved)
        {
            return; // a duty had asked to be woken, and the collection may be gone by now
        }

        _recount.Tick();
        _resharing.Tick();
        _store.Removed.Tick();
        _store.Losses.Tick(_store);
        _store.Erasure?.Tick();
        if (_state.IsPrimary)
        {
            _peering.Tick();
            _lease.Tick();
            _replication.Tick();
            _shardRepairs.Tick();
            _unfound.Tick();
            _outdated.Tick();
            _salvage.Salvager.Tick();
            _recovery.Reservation.Tick();
            _backfiller.Reservation.Tick();
            _recoveries.Tick();
            TickRecovery();
            _trimming.Tick();
            _scrubber.Tick();
            _counts.Tick();
            _operations.Tick();
            _tierGate.Tick();
        }
        else
        {
            _replicaWrites.Retry();
            _backfiller.MoveCursor();
            _scrubMember.Tick();
            _targetSlots.Tick();
            if (!_state.IsMember && _state.Primary.IsSome)
            {
                _peeringMember.TickStray();
            }
        }
    }
}
