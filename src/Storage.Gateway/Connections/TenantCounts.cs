namespace Storage.Gateway;

/// <summary>Counts the sessions of each tenant, on all loops of a gateway together.</summary>
public sealed class TenantCounts
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, int> _counts = [];

    /// <summary>Counts one more session, unless the tenant has <paramref name="most"/> already.</summary>
    public bool TryAdd(string tenant, int most)
    {
        lock (_lock)
        {
            int count = _counts.GetValueOrDefault(tenant);
            if (count < most)
            {
                _counts[tenant] = count + 1;
            }

            return count < most;
        }
    }

    /// <summary>A session that was counted has ended.</summary>
    public void Remove(string tenant)
    {
        lock (_lock)
        {
            if (--_counts[tenant] == 0)
            {
                _counts.Remove(tenant);
            }
        }
    }
}
