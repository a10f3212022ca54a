namespace Storage.Dashboard.Tenants;

/// <summary>A tenant has to wait before it starts more work.</summary>
internal sealed class TenantLimitException(string message) : IOException(message);

/// <summary>Shares a monitor's slots for one kind of work among tenants. Half of the slots go only to tenants that hold
/// none, so a few busy tenants cannot shut the others out. Safe for concurrent use.</summary>
/// <param name="what">The work, in the plural.</param>
/// <param name="each">The most slots of one tenant.</param>
/// <param name="all">The most slots of all tenants together.</param>
/// <param name="perMinute">How often one tenant may take a slot in a minute.</param>
/// <param name="time">The clock.</param>
internal sealed class TenantLimit(string what, int each, int all, int perMinute, TimeProvider time)
{
    private readonly Lock _lock = new();
    private readonly List<Slot> _taken = [];
    private readonly Dictionary<string, int> _started = [];
    private long _minuteBegan = time.GetTimestamp();

    /// <summary>Takes a slot until the result is disposed of.</summary>
    /// <exception cref="TenantLimitException">There is none for this tenant now.</exception>
    public IDisposable Enter(string tenant)
    {
        lock (_lock)
        {
            if (time.GetElapsedTime(_minuteBegan) >= TimeSpan.FromMinutes(1))
            {
                _minuteBegan = time.GetTimestamp();
                _started.Clear();
            }

            int started = _started.GetValueOrDefault(tenant);
            if (started >= perMinute)
            {
                throw new TenantLimitException($"you may start {perMinute} {what} a minute. Wait, and try again.");
            }

            int held = _taken.Count(one => one.Tenant == tenant);
            if (held >= each || _taken.Count >= (held == 0 ? all : all / 2))
            {
                throw new TenantLimitException($"too many {what} are running. Try again when one has ended.");
            }

            _started[tenant] = started + 1;
            _taken.Add(new Slot(this, tenant));
            return _taken[^1];
        }
    }

    private sealed class Slot(TenantLimit limit, string tenant) : IDisposable
    {
        public string Tenant => tenant;

        public void Dispose()
        {
            lock (limit._lock)
            {
                limit._taken.Remove(this);
            }
        }
    }
}
