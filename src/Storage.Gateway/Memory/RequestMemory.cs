using Storage.Block;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>
/// The memory that the requests of all connections share, beyond what each connection has for itself. One tenant may
/// borrow half of it and one volume a quarter, so that requests which do not end cannot starve the others. A tenant is
/// a namespace, in whichever pools; the volumes of a pool that have no namespace count as one tenant. Each loop
/// of a gateway has its own instance, and all instances share the budgets.
/// </summary>
/// <param name="limit">Bytes; no single request needs more.</param>
/// <param name="idle">Is told of every request; may be null.</param>
public sealed class RequestMemory(long limit, IdleWatch? idle = null)
{
    /// <summary>The least that a gateway may have: twice the longest request.</summary>
    public const long LeastBytes = 64 << 20;

    /// <summary>What a gateway has unless it is told otherwise.</summary>
    public const long DefaultBytes = 1L << 30;

    /// <summary>What a client may have waiting before a volume's limits, because the memory is for all.</summary>
    public const long MostHeldBack = 4 << 20;

    // With several loops, a busy connection borrows in steps of this size, so that few requests need the lock.
    private const long SharedStep = 1 << 20;

    private readonly MemoryBudget _whole = new(limit, null);
    private readonly Dictionary<string, MemoryBudget> _shares = []; // of the tenants and volumes that have connections
    private readonly Lock? _lock; // guards the budgets; null if the gateway has one loop
    private readonly IEventLoop? _loop;

    /// <summary>Creates the instance of one of several loops.</summary>
    /// <param name="limit">Bytes for all loops together.</param>
    /// <param name="idle">Is told of every request on this loop.</param>
    /// <param name="loop">The loop.</param>
    /// <param name="first">The instance of the first loop; null for that loop.</param>
    internal RequestMemory(long limit, IdleWatch? idle, IEventLoop loop, RequestMemory? first)
        : this(limit, idle) =>
        (_loop, _lock, _whole, _shares) = (
            loop,
            first?._lock ?? new(),
            first?._whole ?? _whole,
            first?._shares ?? _shares
        );

    /// <summary>The bytes that connections have borrowed.</summary>
    public long Lent => _whole.Lent;

    /// <summary>Whether a connection waits. The cost grows with the number of open volumes.</summary>
    public bool IsShort
    {
        get
        {
            using Guard guard = Enter();
            return _whole.IsShort || _shares.Values.Any(share => share.IsShort);
        }
    }

    /// <summary>Bytes that a connection may borrow beyond its need while nobody waits.</summary>
    internal long Step => _lock is null ? 0 : SharedStep;

    /// <summary>The budget of connections that have no volume.</summary>
    internal MemoryBudget Whole => _whole;

    /// <summary>The bytes that zeroing or discarding a range counts for. It brings no data, but queues operations
    /// before those of other clients, so a client has only a few long ones under way.</summary>
    /// <param name="length">The range's bytes.</param>
    /// <param name="writesZeroes">The range is written, and not freed.</param>
    public static long CostOfRange(long length, bool writesZeroes) =>
        writesZeroes ? Math.Min(length, LeastBytes / 2) : Math.Min(length / 64, 4 << 20);

    /// <summary>A request has got so many bytes, of its connection's own or borrowed ones.</summary>
    internal void NoteRequest(long bytes) => idle?.Note(bytes);

    /// <summary>Guards the budgets against other loops, until the result is disposed of.</summary>
    internal Guard Enter() => new(_lock);

    /// <summary>Calls a connection of this loop back. Any loop may have freed the memory.</summary>
    internal void Resume(Action resume)
    {
        if (_loop is null)
        {
            resume();
        }
        else
        {
            _loop.Post(static resume => ((Action)resume!)(), resume);
        }
    }

    /// <summary>Counts a connection in the budget of a volume, which its snapshots share.</summary>
    /// <returns>The budget, and what to call once the connection has closed and has given everything back.</returns>
    internal (MemoryBudget Budget, Action Leave) Join(VolumeInfo volume)
    {
        string tenantKey = volume.Name.Namespace is { Length: > 0 } name
            ? $"namespace {name}"
            : $"pool {volume.PoolId}";
        string volumeKey = $"{tenantKey} volume {volume.PoolId}/{volume.Id}";
        MemoryBudget budget = Join(volumeKey, limit / 4, Join(tenantKey, limit / 2, _whole));
        return (budget, LeaveBoth);

        void LeaveBoth()
        {
            Leave(volumeKey);
            Leave(tenantKey);
        }
    }

    /// <summary>Counts a connection in a budget that is as large as a tenant's.</summary>
    internal (MemoryBudget Budget, Action Leave) Join(string purpose) =>
        (Join(purpose, limit / 2, _whole), () => Leave(purpose));

    private MemoryBudget Join(string key, long bytes, MemoryBudget parent)
    {
        if (!_shares.TryGetValue(key, out MemoryBudget? share))
        {
            _shares[key] = share = new MemoryBudget(Math.Max(bytes, Math.Min(limit, LeastBytes)), parent);
        }

        share.Users++;
        return share;
    }

    private void Leave(string key)
    {
        if (--_shares[key].Users == 0)
        {
            _shares.Remove(key);
        }
    }

    /// <summary>Holds the lock, if there is one.</summary>
    internal readonly ref struct Guard
    {
        private readonly Lock? _held;

        public Guard(Lock? held) => (_held = held)?.Enter();

        public void Dispose() => _held?.Exit();
    }
}
