using Storage.Block;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>
/// The memory that the requests of all connections share, beyond what each connection has for itself. One tenant may
/// borrow half of it and one volume a quarter, so that requests which do not end cannot starve the others. A tenant is
/// a namespace, in whichever pools; the volumes of a pool that have no namespace count as one tenant. Used on the loop.
/// </summary>
/// <param name="limit">Bytes; no single request needs more.</param>
/// <param name="idle">Is told of every request; may be null.</param>
public sealed class RequestMemory(long limit, IdleWatch? idle = null)
{
    /// <summary>The least that a gateway may have: twice the longest request.</summary>
    public const long LeastBytes = 64 << 20;

    /// <summary>What a gateway has unless it is told otherwise.</summary>
    public const long DefaultBytes = 1L << 30;

    private readonly MemoryBudget _whole = new(limit, null);
    private readonly Dictionary<string, MemoryBudget> _shares = []; // of the tenants and volumes that have connections

    /// <summary>The bytes that connections have borrowed.</summary>
    public long Lent => _whole.Lent;

    /// <summary>Whether a connection waits. The cost grows with the number of open volumes.</summary>
    public bool IsShort => _whole.IsShort || _shares.Values.Any(share => share.IsShort);

    /// <summary>The budget of connections that have no volume.</summary>
    internal MemoryBudget Whole => _whole;

    /// <summary>A request has got so many bytes, of its connection's own or borrowed ones.</summary>
    internal void NoteRequest(long bytes) => idle?.Note(bytes);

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
}
