using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Consensus;
using Storage.Messaging.Tcp;
using Storage.Monitor.Core;

namespace Storage.Monitor.Quorum;

/// <summary>Carries out what the Raft node asks for: it writes the log, sends messages and applies committed entries
/// to the map. It also proposes the leader's changes, and confirms reads.</summary>
internal sealed class RaftDriver(
    MonitorContext context,
    MonitorRoster roster,
    MonitorDisk disk,
    RaftMessenger messenger
)
{
    /// <summary>The most bytes that a message between monitors carries beside its own fields.</summary>
    public const int LongestPayload = FrameHeader.LongestMapBody - 4096;

    // Heartbeats are most of what an idle cluster costs, and a connection loses none of them alone.
    private const int HeartbeatsPerElection = 5;

    private static readonly TimeSpan s_stall = TimeSpan.FromSeconds(2);

    private readonly LinearizableReads _reads = new();
    private TimeSpan? _writingSince;
    private LogPosition? _inFlight; // the proposed change that is not decided yet
    private ulong _leadingTerm;
    private NodeId _knownLeader;
    private bool _isPumpDue;
    private bool _caughtUp;

    /// <summary>Raised when a new epoch was applied.</summary>
    public event Action? MapChanged;

    /// <summary>Raised when this monitor has got its vote, and the epoch has not changed with it.</summary>
    public event Action? CaughtUp;

    /// <summary>Raised when this monitor learns of a new leader, which may be itself.</summary>
    public event Action? LeaderFound;

    /// <summary>The index of the last entry that was applied to the map.</summary>
    public ulong AppliedIndex { get; private set; }

    /// <summary>The loop's time when this monitor started, or last lost its leader.</summary>
    public TimeSpan LeaderlessSince { get; private set; }

    /// <summary>Whether Raft has waited long for the disk. It can send nothing meanwhile, so it must not be given
    /// messages, whose answers would pile up.</summary>
    public bool IsStalled => context.Loop.Now - _writingSince > s_stall;

    /// <summary>Reads the log, restores the map from its snapshot, and creates the Raft node.</summary>
    /// <exception cref="InvalidOperationException">The storage is empty, or this monitor was removed.</exception>
    public void Load(Random random)
    {
        RaftStartState start = disk.Load()
            ?? throw new InvalidOperationException(
                $"the Raft storage of mon.{context.Name} is empty: format it first; a monitor that lost its disk "
                    + "comes back under a new id"
            );
        context.State.Restore(start.Snapshot.Data.Span);
        if (roster.IsRemoved && !start.Snapshot.Configuration.Contains(new NodeId(context.Id)))
        {
            throw roster.RemovedFailure();
        }

        AppliedIndex = start.Snapshot.Index;
        context.Raft = new RaftNode(
            new RaftOptions
            {
                Self = new NodeId(context.Id),
                ElectionTicks = context.Options.ElectionTicks,
                HeartbeatTicks = Math.Max(1, context.Options.ElectionTicks / HeartbeatsPerElection),
                MaxAppendBytes = context.Options.RaftAppendBytes,
            },
            start,
            random
        );
        LeaderlessSince = context.Loop.Now;
    }

    /// <summary>Does Raft's pending work at the end of this pass of the loop, so that all requests of the pass share
    /// one entry and one sync. Call it after anything that may have given Raft or the map's leader work.</summary>
    public void SchedulePump()
    {
        if (!_isPumpDue && !context.IsStopped)
        {
            _isPumpDue = true;
            context.Loop.Defer(static self => ((RaftDriver)self!).Pump(), this);
        }
    }

    /// <summary>Calls back with true once the applied state is known to be the cluster's newest, or with false if
    /// this monitor cannot confirm that.</summary>
    public void Read(Action<bool> done)
    {
        if (_reads.TryBegin(context.Raft, done))
        {
            SchedulePump();
        }
    }

    private void Pump()
    {
        _isPumpDue = false;
        if (context.IsStopped)
        {
            return;
        }

        Propose();
        while (context.Raft.HasReady && !context.IsStopped)
        {
            CarryOut(context.Raft.TakeReady());
            Propose();
        }

        if (_writingSince is null)
        {
            return;
        }

        FollowLeader();
        if (
            IsStalled
            && context.Leader.IsLeading
            && context.Raft is { Configuration.Voters.Length: 1, IsConfigurationCommitted: true }
        )
        {
            // Nobody else can lead, and all that was answered is applied. So health can name a disk that hangs.
            _reads.CompleteUnconfirmed();
        }
    }

    private void Propose()
    {
        FollowRole();
        if (
            !context.Leader.IsLeading
            || context.Leader.MakeProposal(context.UnixMilliseconds, FoundingMap, context.Options.Founding?.Change)
                is not { } data
        )
        {
            return;
        }

        ProposeResult result = context.Raft.Propose(data, out LogPosition position);
        switch (result)
        {
            case ProposeResult.Accepted:
                _inFlight = position;
                break;
            case ProposeResult.TooLarge:
                context.Leader.Fail(
                    new Refusal(RefusalReason.LimitReached, $"a map change of {data.Length} bytes is too large")
                );
                break;
            default:
                context.Leader.NotProposed(); // the next tick tries again
                break;
        }
    }

    private void CarryOut(Ready ready)
    {
        messenger.Send(ready.MessagesBeforePersist);

        if (ready.MustPersist)
        {
            _writingSince = context.Loop.Now;
            disk.Persist(ready, () =>
            {
                _writingSince = null;
                Finish(ready);
                SchedulePump();
            });
        }
        else
        {
            Finish(ready);
        }
    }

    private void Finish(Ready ready)
    {
        messenger.Send(ready.MessagesAfterPersist);

        Epoch before = context.State.Epoch;
        if (ready.Snapshot is { } snapshot)
        {
            context.State.Restore(snapshot.Data.Span);
            AppliedIndex = snapshot.Index;
            if (_inFlight is { } lost && lost.Index <= snapshot.Index)
            {
                _inFlight = null;
                context.Leader.Unknown();
            }
        }

        foreach (RaftEntry entry in ready.CommittedEntries)
        {
            Apply(in entry);
        }

        _reads.TakeResults(ready);
        context.Raft.Advance(ready);
        FollowRole();
        bool caughtUp = !context.IsCatchingUp;
        if (context.State.Epoch != before)
        {
            MapChanged?.Invoke();
        }
        else if (caughtUp && !_caughtUp)
        {
            CaughtUp?.Invoke();
        }

        _caughtUp = caughtUp;

        _reads.CompleteUpTo(AppliedIndex);
        CompactLog();
        FollowLeader();
    }

    private void Apply(in RaftEntry entry)
    {
        if (entry.Kind == EntryKind.Command)
        {
            context.State.Apply(entry.Data.Span);
        }

        AppliedIndex = entry.Index;
        if (_inFlight is { } position && position.Index == entry.Index)
        {
            _inFlight = null;
            context.Leader.Decided(position.Term == entry.Term);
        }

        // Only with an entry of its own term applied does a leader know all that was committed before it.
        if (
            !context.Leader.IsLeading
            && context.Raft.Role == RaftRole.Leader
            && entry.Term == context.Raft.Term
            && _inFlight is null
        )
        {
            _leadingTerm = entry.Term;
            context.Leader.Start(context.Loop.Now, $"mon.{context.Name} leads term {entry.Term}");
            context.Log.LogInformation("mon.{Name} leads term {Term}", context.Name, entry.Term);
        }
    }

    private void FollowRole()
    {
        if (context.Leader.IsLeading && (context.Raft.Role != RaftRole.Leader || context.Raft.Term != _leadingTerm))
        {
            context.Leader.Stop(
                new Refusal(RefusalReason.Unavailable, "leadership changed before the change was proposed")
            );
        }
    }

    private void FollowLeader()
    {
        NodeId leader = context.Raft.Leader;
        if (leader == _knownLeader)
        {
            return;
        }

        _knownLeader = leader;
        if (leader.IsNone)
        {
            LeaderlessSince = context.Loop.Now;
        }
        else
        {
            LeaderFound?.Invoke();
        }
    }

    private void CompactLog()
    {
        if (
            AppliedIndex > context.Raft.Snapshot.Index
            && disk.HasRoomForSnapshot
            && (
                AppliedIndex - context.Raft.Snapshot.Index >= (ulong)context.Options.SnapshotEntries
                || context.Raft.Snapshot.Data.Length > LongestPayload
            )
        )
        {
            disk.SaveSnapshot(
                context.Raft.Compact(AppliedIndex, context.State.Encode(), (ulong)context.Options.RetainedEntries)
            );
        }
    }

    private ClusterMap FoundingMap() =>
        context.Options.Founding?.Map
        ?? ClusterMap.Create(
            context.Options.Fsid,
            context.UnixMilliseconds,
            context.Options.Monitors,
            CrushPlan.Initial(),
            context.Options.FoundingSettings,
            context.Options.Level
        );
}
