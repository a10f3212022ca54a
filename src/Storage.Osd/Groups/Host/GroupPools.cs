using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What a group needs only for one operation, shared by all groups of an OSD. The next operation is another group's as
/// a rule: what was used last is still in the processor's cache then, and a group's own would not be.
/// </summary>
internal sealed class GroupPools
{
    private readonly Spares<Transaction> _transactions = new();
    private readonly Spares<OperationWait> _waits = new();
    private OperationWait? _idleWait;

    public Spares<InFlightWrite> Writes { get; } = new();

    public Spares<ClientRead> Reads { get; } = new();

    public PendingReads PendingReads { get; } = new();

    public ShardPools Shards => field ??= new ShardPools();

    /// <summary>A record of a log, until it is submitted.</summary>
    public WireWriter Record { get; } = new(512);

    /// <summary>What a write's steps answer, until it is committed or refused.</summary>
    public WireWriter Outcomes { get; } = new(512);

    /// <summary>The steps of an acknowledgement, until it is sent.</summary>
    public WireWriter Acknowledgement { get; } = new(64);

    /// <summary>The data of a write, until it is sent to all members.</summary>
    public List<BufferSegment> Pieces { get; } = [];

    /// <summary>Counts the fetches of the next operation, which as a rule needs none.</summary>
    public OperationWait IdleWait => _idleWait ??= _waits.Take() ?? new OperationWait(_waits);

    /// <summary>Takes <see cref="IdleWait"/> for an operation that has to wait.</summary>
    public OperationWait TakeIdleWait()
    {
        OperationWait wait = IdleWait;
        _idleWait = null;
        return wait;
    }

    /// <summary>An empty one.</summary>
    public Transaction TakeTransaction()
    {
        Transaction transaction = _transactions.Take() ?? new Transaction();
        Invariant.Holds(transaction.Count == 0, "a transaction got steps after it was given back");
        return transaction;
    }

    /// <summary>Clears it, for whoever needs one next.</summary>
    public void Return(Transaction transaction)
    {
        transaction.Clear();
        _transactions.Return(transaction);
    }
}
