using System.Diagnostics;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Monitor;
using Storage.Monitor.Status;
using Storage.Observability;
using Storage.Services;

namespace Storage.Daemons.Monitors;

/// <summary>Reads in the pools what health needs to say who suffers. The leader counts, and the others copy its counts,
/// because the failure that makes one of them lead may also stop the pools.</summary>
internal sealed class ContentSurvey(ClusterObserver view, MonitorDaemon daemon)
{
    private const int RestPerWork = 50;
    private static readonly TimeSpan s_longestRest = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan s_betweenAudits = TimeSpan.FromSeconds(30);

    private readonly Lock _lock = new();
    private (Epoch Epoch, long At, TimeSpan Took) _audited;
    private long _namedAt;

    public async Task CountVolumesAsync(CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        Dictionary<long, int> counts = view.LastPicture?.Pools.Where(pool => pool.HasVolumes)
            .ToDictionary(pool => pool.Id, pool => (int)pool.Volumes)
            ?? [];
        if (daemon.IsLeader)
        {
            foreach (
                (long pool, int count) in await (await view.OpenDataAsync(cancellation)).CountVolumesAsync(cancellation)
            )
            {
                counts[pool] = count;
            }
        }

        Change(contents => contents with { Volumes = counts });
        await RestAsync(watch, cancellation);
    }

    // The search reads whole indexes of buckets, so it is repeated only when the damage has changed, or seldom.
    public async Task NameDamageAsync(CancellationToken cancellation)
    {
        long objects = daemon.IsLeader ? await CountDamagedAsync(cancellation) : 0;
        if (objects == 0)
        {
            Change(contents => contents with { Damage = null });
            return;
        }

        if (daemon.Contents.Damage?.Objects == objects && Stopwatch.GetElapsedTime(_namedAt) < 12 * s_longestRest)
        {
            return;
        }

        var watch = Stopwatch.StartNew();
        LossList found = await (await view.OpenClientAsync(cancellation)).CallAsync(services =>
            services.Losses.ListStoredAsync("", cancellation)
        );
        var damage = new NamedDamage(objects, Names(loss => loss.Volume.Split('@')[0]), Names(loss => loss.Bucket));
        Change(contents => contents with { Damage = found.IncompletePgs.Count == 0 ? damage : null });
        _namedAt = Stopwatch.GetTimestamp();
        await RestAsync(watch, cancellation);

        string[] Names(Func<Loss, string> of) => [.. found.Losses.Select(of).Where(name => name.Length > 0).Distinct()];
    }

    // A PG loses a shard when OSDs start or are given up, and an operator waits for an accepted loss to leave health.
    // Otherwise the audit takes a fiftieth of the time at most, because it reads each record and each shard.
    public async Task AuditBucketsAsync(CancellationToken cancellation)
    {
        if (!daemon.IsLeader || view.Map.FindPool(new S3.S3Options().IndexPool) is not { } index)
        {
            _audited = default;
            Change(contents => contents with { Buckets = BucketHealth.None });
            return;
        }

        Epoch epoch = view.Map.Osds.SelectMany(osd => (Epoch[])[osd.UpFrom, osd.LostAt]).DefaultIfEmpty().Max();
        bool isUrgent = epoch != _audited.Epoch || daemon.Contents.Buckets.Losses.Count > 0;
        TimeSpan rest = isUrgent ? _audited.Took * 4 : s_betweenAudits + (_audited.Took * RestPerWork);
        if (Stopwatch.GetElapsedTime(_audited.At) < rest)
        {
            return;
        }

        MonitorDataClient client = await view.OpenClientAsync(cancellation);
        long began = Stopwatch.GetTimestamp();
        BucketAudit audit = await client.CallAsync(services => services.Losses.AuditBucketsAsync(cancellation));
        if (audit.Unfinished is not { } unfinished)
        {
            return; // a PG does not serve, which health says; what was found before still holds
        }

        _audited = (epoch, Stopwatch.GetTimestamp(), Stopwatch.GetElapsedTime(began));
        BucketHealth found = daemon.Contents.Buckets.With(
            [
                .. audit.List.Losses.Select(one => new BucketLoss(
                    one.Bucket,
                    index.Id,
                    one.Pg,
                    LossText.SubjectWithoutKeysOf(one)
                )),
            ],
            unfinished.Select(work => ($"the {work.Work} of bucket {work.Bucket}", work.Progress)),
            Stopwatch.GetElapsedTime(0)
        );
        Change(contents => contents with { Buckets = found });
    }

    private static Task RestAsync(Stopwatch work, CancellationToken cancellation) =>
        Task.Delay(new TimeSpan(Math.Min(work.Elapsed.Ticks * RestPerWork, s_longestRest.Ticks)), cancellation);

    private async Task<long> CountDamagedAsync(CancellationToken cancellation)
    {
        if (view.LastPicture?.Status is not { } status)
        {
            return 0;
        }

        if (!status.Checks.Any(check => check.Is(HealthCodes.ObjectOutdated)))
        {
            return (long)(status.Recovery.LostObjects + status.Recovery.UnfoundObjects);
        }

        // The status does not count outdated objects. The list of PGs counts them as lost.
        var all = await view.Admin.PgListAsync(new Rpc.Admin.PgListRequest(), cancellationToken: cancellation);
        return all.Pgs.Sum(pg => (long)(pg.Lost + pg.Unfound));
    }

    private void Change(Func<PoolContents, PoolContents> change)
    {
        lock (_lock)
        {
            daemon.Contents = change(daemon.Contents);
        }
    }
}
