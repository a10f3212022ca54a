using System.Threading.Tasks.Sources;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Client;

/// <summary>An operation on its way; pooled. Completes on the loop, and its awaiter continues there inline.</summary>
internal sealed class PendingOperation(ObjectClient client)
    : IValueTaskSource<OperationResult>,
        ILinked<PendingOperation>
{
    // Against a monitor's: each clock may be 5 % off.
    private const double SlowestClock = 0.9;

    private ManualResetValueTaskSourceCore<OperationResult> _core;

    /// <summary>Number in the client's order of issue; 0 while the object lies in the pool.</summary>
    public ulong Sequence { get; set; }

    /// <summary>The latest sending; answers to earlier ones do not count.</summary>
    public ushort Attempt { get; set; }

    /// <summary>A write that was sent, or a read that was sent to another member and not yet to the primary.</summary>
    public bool IsCounted { get; set; }

    public bool IsDirect => IsCounted && !Operation!.IsWrite;

    /// <summary>When a write was first sent to its present tier; by the loop's clock.</summary>
    public TimeSpan FirstSentAt { get; set; }

    /// <summary>The map of that sending.</summary>
    public Epoch FirstSentBy { get; set; }

    /// <summary>For a direct read; by the loop's clock.</summary>
    public TimeSpan SentDirectlyAt { get; set; }

    public long Pool { get; set; }

    public uint Hash { get; set; }

    public byte[] NameBuffer { get; set; } = [];

    public int NameLength { get; set; }

    public ObjectOperation? Operation { get; set; }

    public OperationContext Context { get; set; }

    /// <summary>Bytes it counts for in the client's budget.</summary>
    public long Cost { get; set; }

    /// <summary>By the loop's clock.</summary>
    public TimeSpan IssuedAt { get; set; }

    /// <summary>Null unless it is traced.</summary>
    public TracedCall? Trace { get; set; }

    /// <summary>Whether the client chooses its tier: it is neither a listing nor a mover's.</summary>
    public bool IsRouted => NameLength > 0 && Context.MoverPlace is null;

    /// <summary>Null unless its pool has several tiers.</summary>
    public ObjectRoute? Route { get; set; }

    /// <summary>Its last refusal named <see cref="ObjectPlace.Missing"/>.</summary>
    public bool WasFoundMissing { get; set; }

    /// <summary>Where its route has sent it; null while it waits there. A write that is not answered keeps its place,
    /// because only that tier's log can tell whether it was done.</summary>
    public ObjectPlace? Place { get; set; }

    /// <summary>Its PG; null until it is admitted and a map is there.</summary>
    public GroupLane? Lane { get; set; }

    /// <summary>The question for the newest map that was asked because its pool is not in ours; 0 for none.</summary>
    public ulong Question { get; set; }

    /// <summary>Within the budget, so it may be sent.</summary>
    public bool Admitted { get; set; }

    /// <summary>The session it was sent on last, while that send still counts; null if it must be sent
    /// (again).</summary>
    public OsdSession? SentOn { get; set; }

    /// <summary>The map it was sent by.</summary>
    public Epoch SentEpoch { get; set; }

    public CancellationToken Cancellation { get; set; }

    public CancellationTokenRegistration Registration { get; set; }

    // Order of issue.
    public PendingOperation? Previous { get; set; }

    public PendingOperation? Next { get; set; }

    public ValueTask<OperationResult> Task => new(this, _core.Version);

    /// <summary>Whether a write must end without an outcome now that its tier is gone.</summary>
    /// <remarks>The tier carries the write out, and the answer is lost. The object moves on, another client overwrites
    /// it, and the tier is removed with its log. The new tier would take a repetition for a new write, and so undo the
    /// other client's. But a tier is empty for its whole grace, and so has not carried out what was first sent within
    /// that time.</remarks>
    public bool IsInDoubt(ClusterMap map) =>
        IsCounted
        && Operation!.IsWrite
        && !Context.IsRepeatable
        && client.Loop.Now - FirstSentAt >= TierTime.GraceIn(map) * SlowestClock;

    public void Complete(OperationResult result) => _core.SetResult(result);

    public void Fail(Exception exception) => _core.SetException(exception);

    /// <summary>Called by the token, on whatever thread cancels it. The registration is disposed of before this object
    /// is used again, and disposing waits for this call; so the sequence read here is the right one.</summary>
    public void CancelFromAnyThread()
    {
        if (client.Loop.IsCurrent)
        {
            client.Cancel(this, Sequence);
        }
        else
        {
            client.Loop.Post(static c => ((Cancellable)c!).Run(), new Cancellable(this, Sequence));
        }
    }

    public OperationResult GetResult(short token)
    {
        try
        {
            return _core.GetResult(token);
        }
        finally
        {
            _core.Reset();
            client.Recycle(this);
        }
    }

    public ValueTaskSourceStatus GetStatus(short token) => _core.GetStatus(token);

    // It always completes on the loop, so the awaiter needs no post to get back there.
    public void OnCompleted(
        Action<object?> continuation,
        object? state,
        short token,
        ValueTaskSourceOnCompletedFlags flags
    ) => _core.OnCompleted(continuation, state, token, flags & ~ValueTaskSourceOnCompletedFlags.UseSchedulingContext);

    private sealed record Cancellable(PendingOperation Operation, ulong Sequence)
    {
        public void Run() => Operation.Cancel(Sequence);
    }

    private void Cancel(ulong sequence) => client.Cancel(this, sequence);
}
