using Storage.Block;
using Storage.Client;
using Storage.Reactor.Metrics;

namespace Storage.Gateway;

/// <summary>A gateway's counts by volume, for scrapers and for bills. Any loop may add a client and count, and the
/// first loop reads the counts.</summary>
/// <param name="client">Writes the ledgers.</param>
/// <param name="time">The loop's clock.</param>
public sealed class VolumeMeters(IObjectClient client, TimeProvider time)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<VolumeName, VolumeMeter> _meters = [];

    // Meters whose names have passed to volumes of another pool or namespace. They are still billed.
    private readonly List<VolumeMeter> _replaced = [];

    // By pool, so that one which does not answer delays no other's bills.
    private readonly Dictionary<long, (UsageLedger Ledger, Task Writing)> _ledgers = [];

    /// <summary>The meter for one more client of a volume.</summary>
    /// <param name="volume">The volume.</param>
    /// <param name="serial">Of its namespace; 0 without one.</param>
    internal VolumeMeter AddClient(VolumeInfo volume, uint serial)
    {
        string tenure = UsageKey.TenureOf(volume.PoolId, serial);
        VolumeName name = volume.Name with { Snapshot = null };
        using Lock.Scope scope = _lock.EnterScope();
        if (!_meters.TryGetValue(name, out VolumeMeter? meter) || meter.Tenure != tenure)
        {
            if (meter is not null)
            {
                _replaced.Add(meter);
            }

            _meters[name] = meter = new VolumeMeter(volume.PoolId, name, tenure);
        }

        meter.AddClients(1);
        return meter;
    }

    /// <summary>Writes what was counted so far to the pools' ledgers.</summary>
    public Task WriteUsageAsync()
    {
        ILookup<long, VolumeMeter> meters;
        lock (_lock)
        {
            meters = _meters.Values.Concat(_replaced).ToLookup(meter => meter.Pool);
        }

        foreach (long pool in _ledgers.Keys.Union(meters.Select(some => some.Key)).ToArray())
        {
            (UsageLedger ledger, Task before) = _ledgers.TryGetValue(pool, out (UsageLedger, Task) known)
                ? known
                : (new UsageLedger(client, $"{client.ClientId:x}"), Task.CompletedTask);
            _ledgers[pool] = (ledger, WriteAfterAsync(before, ledger, meters[pool]));
        }

        return Task.WhenAll(_ledgers.Values.Select(one => one.Writing));
    }

    /// <summary>Adds the counts to a page of metrics.</summary>
    public void Write(MetricPage page)
    {
        (string, string) read = ("op", "read"),
            write = ("op", "write");
        foreach (VolumeMeter meter in All())
        {
            (string, string)[] of = meter.Name.Labels("volume");
            UsageCounts counts = meter.Counts;
            page.Counter("storage_volume_operations_total", "Requests that succeeded")
                .Add(counts.Reads, [.. of, read])
                .Add(counts.Writes, [.. of, write])
                .Add(counts.Deletes, [.. of, ("op", "discard")]);
            page.Counter("storage_volume_bytes_total", "Their data")
                .Add(counts.BytesOut, [.. of, read])
                .Add(counts.BytesIn, [.. of, write]);
            page.Counter("storage_volume_operation_seconds_total", "Their time")
                .Add(meter.ReadTime.TotalSeconds, [.. of, read])
                .Add(meter.WriteTime.TotalSeconds, [.. of, write]);
            page.Counter("storage_volume_errors_total", "Requests that failed").Add(meter.Errors, of);
            page.Gauge("storage_volume_clients", "Connections").Add(meter.Clients, of);
        }
    }

    /// <summary>Adds the counts under the names that Ceph gives them.</summary>
    public void WriteAsCeph(MetricPage page)
    {
        foreach (VolumeMeter meter in All())
        {
            Add(meter, "read", meter.Counts.Reads, meter.Counts.BytesOut, meter.ReadTime);
            Add(meter, "write", meter.Counts.Writes, meter.Counts.BytesIn, meter.WriteTime);
        }

        void Add(VolumeMeter meter, string kind, long requests, long bytes, TimeSpan took)
        {
            (string, string)[] of = meter.Name.Labels("image");
            page.Counter($"ceph_rbd_{kind}_ops", "Requests").Add(requests, of);
            page.Counter($"ceph_rbd_{kind}_bytes", "Their data").Add(bytes, of);
            page.Counter($"ceph_rbd_{kind}_latency_sum", "Their time, in nanoseconds").Add(took.TotalNanoseconds, of);
            page.Counter($"ceph_rbd_{kind}_latency_count", "Requests").Add(requests, of);
        }
    }

    private VolumeMeter[] All()
    {
        lock (_lock)
        {
            return [.. _meters.Values];
        }
    }

    private void ForgetIfUnused(VolumeMeter meter)
    {
        lock (_lock)
        {
            if (
                meter.Clients == 0
                && meter.Counts == meter.Billed
                && !_replaced.Remove(meter)
                && _meters.GetValueOrDefault(meter.Name) == meter
            )
            {
                _meters.Remove(meter.Name);
            }
        }
    }

    private async Task WriteAfterAsync(Task before, UsageLedger ledger, IEnumerable<VolumeMeter> meters)
    {
        // A failure of the earlier write goes to its own caller.
        await before.ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
        );
        long hour = UsageKey.HourOf(time.GetUtcNow());
        foreach (VolumeMeter meter in meters)
        {
            meter.LastUsedHour ??= hour;
            UsageCounts counts = meter.Counts; // once, since another loop may be counting
            if (counts != meter.Billed)
            {
                ledger.Add(
                    meter.Pool,
                    new UsageKey(hour, UsageKey.Volume, meter.Name.Tenant, meter.Name.ToString())
                    {
                        Tenure = meter.Tenure,
                    },
                    counts.With(meter.Billed, (now, known) => now - known)
                );
                (meter.Billed, meter.LastUsedHour) = (counts, hour);
            }
            else if (meter.LastUsedHour < hour - 1)
            {
                ForgetIfUnused(meter);
            }
        }

        await ledger.WriteAsync(default);
    }
}
