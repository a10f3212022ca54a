using Storage.Block;
using Storage.Client;
using Storage.Reactor.Metrics;

namespace Storage.Nbd;

/// <summary>A gateway's counts by volume, for scrapers and for bills. Used on its loop.</summary>
internal sealed class VolumeMeters(IObjectClient client, TimeProvider time)
{
    private readonly Dictionary<VolumeName, VolumeMeter> _meters = [];
    private readonly UsageLedger _ledger = new(client, $"{client.ClientId:x}");
    private Task _writing = Task.CompletedTask;

    public LatencyBuckets Reading { get; } = new();

    public LatencyBuckets Writing { get; } = new();

    /// <summary>The meter for one more client of a volume.</summary>
    public VolumeMeter Attach(VolumeInfo volume)
    {
        VolumeName name = volume.Name with { Snapshot = null };
        if (!_meters.TryGetValue(name, out VolumeMeter? meter) || meter.Pool != volume.PoolId)
        {
            _meters[name] = meter = new VolumeMeter(this, volume.PoolId, name);
        }

        meter.Clients++;
        return meter;
    }

    /// <summary>Writes what was counted so far to the pools' ledgers.</summary>
    public Task WriteUsageAsync() => _writing = WriteAfterAsync(_writing);

    public void Write(MetricPage page)
    {
        (string, string) read = ("op", "read"),
            write = ("op", "write");
        page.Histogram("storage_nbd_request_seconds", "From a request's arrival to its answer")
            .Add(Reading, read)
            .Add(Writing, write);
        foreach (VolumeMeter meter in _meters.Values)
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

    public void WriteAsCeph(MetricPage page)
    {
        foreach (VolumeMeter meter in _meters.Values)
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

    private async Task WriteAfterAsync(Task before)
    {
        // Who began that one is told how it ended.
        await before.ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
        );
        long hour = UsageKey.HourOf(time.GetUtcNow());
        foreach (VolumeMeter meter in _meters.Values.ToArray())
        {
            if (meter.Counts != meter.Entered)
            {
                _ledger.Add(
                    meter.Pool,
                    new UsageKey(hour, UsageKey.Volume, meter.Name.Tenant, meter.Name.ToString()),
                    meter.Counts.With(meter.Entered, (now, known) => now - known)
                );
                (meter.Entered, meter.UsedIn) = (meter.Counts, hour);
            }
            else if (meter.Clients == 0 && meter.UsedIn < hour - 1)
            {
                _meters.Remove(meter.Name);
            }
        }

        await _ledger.WriteAsync(default);
    }
}
