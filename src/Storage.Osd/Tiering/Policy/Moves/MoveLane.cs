using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>A move that waits for its turn.</summary>
/// <param name="Group">The PG that has the object.</param>
/// <param name="Id">The object.</param>
/// <param name="Bytes">Its size.</param>
/// <param name="Targets">Pools of other tiers; the next is tried if one refuses. At least one.</param>
/// <param name="Claim">What they are told.</param>
internal sealed record PlannedMove(LedGroup Group, ObjectId Id, long Bytes, long[] Targets, MoveClaim Claim);

/// <summary>Chooses moves of one kind.</summary>
internal interface IMoveSource
{
    /// <summary>The move that is to begin now; null if there is none.</summary>
    PlannedMove? Take();

    /// <summary>A move has ended.</summary>
    void OnEnded(PlannedMove move, MoveOutcome outcome);
}

/// <summary>How fast moves of one kind go.</summary>
/// <param name="Class">Their share in the scheduler.</param>
/// <param name="AtOnceIdle">Moves at once while no client uses this OSD.</param>
/// <param name="AtOnceBusy">Moves at once beside clients.</param>
/// <param name="PauseFactor">Beside clients, a move is followed by a pause of so many times its duration.</param>
internal sealed record MovePace(WorkClass Class, int AtOnceIdle, int AtOnceBusy, int PauseFactor)
{
    /// <summary>Heat changes over hours, so its moves take a fifth of the time at most.</summary>
    public static MovePace ByHeat { get; } = new(WorkClass.Trim, 2, 1, 4);

    /// <summary>Behind a long queue, clients hardly feel one more request, and the disk needs relief soon. Beside a
    /// short queue, a move may double their latency, so it must meet few of them. Demotions follow at the same
    /// rate.</summary>
    /// <param name="depth">See <see cref="MoveContext.ClientDepth"/>.</param>
    public static MovePace OfPromotions(double depth) =>
        ByHeat with
        {
            PauseFactor = (int)Math.Clamp(40 / Math.Max(1, depth * depth), ByHeat.PauseFactor, 40),
        };

    /// <summary>Somebody waits for the end of a drain or a wish, as for a backfill.</summary>
    public static MovePace Ordered { get; } = new(WorkClass.Backfill, 8, 4, 1);
}

/// <summary>
/// Runs moves of one kind at their pace. The scheduler gives them their turns, but sees only this OSD's disk. The pause
/// after each move also spares the other tier's disks: the slower those answer, the longer it is.
/// </summary>
/// <param name="context">What all lanes share.</param>
/// <param name="source">Chooses the moves.</param>
/// <param name="pace">The pace that holds now.</param>
internal sealed class MoveLane(MoveContext context, IMoveSource source, Func<MovePace> pace)
{
    private static readonly TimeSpan s_longestPause = TimeSpan.FromSeconds(15);

    // A tier that refuses an ordered move makes room by demotions, which takes a moment.
    private static readonly TimeSpan s_pauseAfterRefusal = TimeSpan.FromMilliseconds(500);

    private readonly WorkOwner _owner = new();
    private int _taken; // places, by moves and by their pauses

    private sealed class Turn(MoveLane lane, PlannedMove move) : WorkItem
    {
        public PlannedMove Move => move;

        public TimeSpan Began { get; set; }

        protected internal override bool Run()
        {
            lane.Begin(this);
            return false;
        }
    }

    /// <summary>Begins as many moves as the pace allows.</summary>
    public void Pump()
    {
        while (_taken < (context.AreClientsActive ? pace().AtOnceBusy : pace().AtOnceIdle) && source.Take() is { } move)
        {
            _taken++;
            context.CountsOf(move.Group.State.Pool.Id).OnPlanned(move.Bytes);
            context.Work.Schedule(_owner, new Turn(this, move), pace().Class, (int)Math.Min(move.Bytes, 1 << 30));
        }
    }

    private void Begin(Turn turn)
    {
        turn.Began = context.State.Now;
        Try(turn, 0);
    }

    private void Try(Turn turn, int target)
    {
        PlannedMove move = turn.Move;
        PoolInfo from = move.Group.State.Pool;
        if (!move.Group.MayMove)
        {
            context.State.Loop.Post(_ => End(turn, MoveOutcome.GaveWay), null);
            return;
        }

        bool isUp = from.Tiering!.IndexOf(move.Targets[target]) < from.Tiering.IndexOf(from.Id);
        context.Tiers.Move(from, move.Id, move.Targets[target], move.Claim, OnDone, move.Group.Sweep.EndsDisputes);

        void OnDone(MoveResult result)
        {
            if (result.Outcome == MoveOutcome.Moved)
            {
                context.CountsOf(from.Id).OnMoved(isUp, result.Bytes);
            }

            if (result.Outcome is MoveOutcome.Refused or MoveOutcome.Failed && target + 1 < move.Targets.Length)
            {
                Try(turn, target + 1);
            }
            else
            {
                End(turn, result.Outcome);
            }
        }
    }

    private void End(Turn turn, MoveOutcome outcome)
    {
        context.Work.Finish(turn);
        context.CountsOf(turn.Move.Group.State.Pool.Id).OnEnded(turn.Move.Bytes);
        source.OnEnded(turn.Move, outcome);
        TimeSpan pause = context.AreClientsActive ? (context.State.Now - turn.Began) * pace().PauseFactor : default;
        TimeSpan least = outcome == MoveOutcome.Refused && pace() == MovePace.Ordered ? s_pauseAfterRefusal : default;
        context.State.Loop.Schedule(
            TimeSpan.FromTicks(Math.Clamp(pause.Ticks, least.Ticks, s_longestPause.Ticks)),
            static lane => ((MoveLane)lane!).OnPauseOver(),
            this
        );
    }

    private void OnPauseOver()
    {
        _taken--;
        context.Pump();
    }
}

/// <summary>What this OSD has moved out of one tier.</summary>
internal sealed class MoveCounts
{
    public TierMoves Promoted { get; private set; }

    public TierMoves Demoted { get; private set; }

    public TierMoves Moving { get; private set; }

    public void OnPlanned(long bytes) => Moving = Add(Moving, 1, bytes);

    public void OnEnded(long bytes) => Moving = Add(Moving, -1, -bytes);

    public void OnMoved(bool isUp, long bytes) =>
        (Promoted, Demoted) = isUp ? (Add(Promoted, 1, bytes), Demoted) : (Promoted, Add(Demoted, 1, bytes));

    private static TierMoves Add(TierMoves sum, int objects, long bytes) =>
        new(sum.Objects + objects, sum.Bytes + bytes);
}
