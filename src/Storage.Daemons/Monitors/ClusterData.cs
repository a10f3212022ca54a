using System.Diagnostics;
using Microsoft.Extensions.Logging;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting;
using Storage.Observability;
using Storage.S3.Sts;
using Storage.S3.Users;
using Storage.Services;
using Storage.Volumes;

namespace Storage.Daemons.Monitors;

/// <summary>A monitor's view of volumes and buckets, as a client of its own cluster. Safe for concurrent use.</summary>
public sealed class ClusterData(IObjectClient client, ILogger log)
{
    private const int RestPerWork = 100;
    private static readonly TimeSpan s_shortestRest = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_poolPatience = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan s_closingPatience = TimeSpan.FromMinutes(10);

    private TimeSpan _rest;

    /// <summary>The buckets of all S3 users, as an operator sees them.</summary>
    public OperatorBuckets Buckets { get; } = new(client, TimeProvider.System, log);

    /// <summary>Checks and issues the S3 keys of the dashboard's visitors.</summary>
    public AccountLogins Accounts => field ??= new(client, new Storage.S3.S3Options(), TimeProvider.System);

    internal Census? LastCensus { get; private set; }

    private TimeProvider Time { get; } = client.TimeOn(TimeProvider.System);

    /// <summary>Adds up the records of usage of a month, as <c>storage usage</c> does.</summary>
    /// <exception cref="SilentPoolException">A pool for volumes does not answer.</exception>
    public Task<List<Contracts.BillRow>> MakeBillAsync(
        DateOnly month,
        BillGrouping by,
        CancellationToken cancellation
    ) =>
        UsageBill.MakeAsync(
            client,
            month,
            by,
            static _ => { },
            cancellation,
            pool => throw new SilentPoolException(pool)
        );

    /// <summary>Writes the records of the hours that are over. The space of a pool that stays silent is not billed for
    /// them: hours that are made up later would have the sizes of that later time, in every pool.</summary>
    /// <exception cref="OperatorException">The time is in doubt. The ledgers keep their counts meanwhile.</exception>
    internal async Task CloseHoursAsync(TimeSpan lateBy, CancellationToken cancellation)
    {
        (DateTimeOffset now, string? doubt) = Time.Judge();
        if (doubt is not null)
        {
            throw new OperatorException($"no hour of usage is closed, because {doubt}.");
        }

        VolumeStore volumes = NewStore();
        using var round = new PoolRound(volumes, s_closingPatience) { LimitsListings = true };
        var pools = new BilledPools(volumes, round, Warn);

        // The last census may be a day old, and would bill what was removed since.
        var archive = new UsageArchive(client, Buckets, token => CountAnewAsync(pools, token)) { Pools = pools };
        await archive.CloseAsync(now - lateBy, cancellation);
        foreach (string pool in round.Unread)
        {
            Warn($"pool {pool} does not answer, so its space is not billed for the last hour");
        }

        void Warn(string text) => log.LogWarning("records of usage: {Problem}", text);
    }

    /// <summary>Reads in all pools what health reports of jobs and schedules. A pool that does not answer is left
    /// out: health reports its PGs.</summary>
    internal Task<OverdueWork[]> FindOverdueAsync(TimeSpan grace, CancellationToken cancellation) =>
        Task.WhenAll(
            client.Map!.VisiblePools.Select(async pool =>
            {
                using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
                patience.CancelAfter(s_poolPatience);
                try
                {
                    return await OverdueWork.FindAsync(client, pool, Time.GetUtcNow(), grace, patience.Token);
                }
                catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
                {
                    return new OverdueWork([], []);
                }
            })
        );

    /// <summary>Counts the volumes of each pool that answers, by their names alone.</summary>
    internal async Task<Dictionary<long, int>> CountVolumesAsync(CancellationToken cancellation)
    {
        using var round = new PoolRound(NewStore());
        List<Tuple<long, int>> counts = await round.EachAsync<Tuple<long, int>>(
            client.Map!.VisiblePools.Where(VolumeName.IsListed),
            async pool => new(pool.Id, (await round.Store.ListAsync(pool.Name, cancellation)).Count)
        );
        return counts.ToDictionary(count => count.Item1, count => count.Item2);
    }

    /// <summary>The last census, or a new one if so much time has passed that counting takes a hundredth of
    /// it.</summary>
    internal async Task<Census> CountAsync(CancellationToken cancellation)
    {
        if (LastCensus is { } last && (Time.GetUtcNow() - last.Time).Duration() < _rest)
        {
            return last;
        }

        VolumeStore volumes = NewStore();
        using var round = new PoolRound(volumes) { LimitsListings = true };
        return await CountAnewAsync(new BilledPools(volumes, round), cancellation);
    }

    private VolumeStore NewStore() => new(client, TimeProvider.System, ClientSession.NewRandom());

    private async Task<Census> CountAnewAsync(BilledPools pools, CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        LastCensus = await Census.TakeAsync(NewStore(), Buckets, cancellation, pools);

        // At most a day: it may have waited for a PG.
        _rest = new TimeSpan(Math.Clamp(watch.Elapsed.Ticks * RestPerWork, s_shortestRest.Ticks, TimeSpan.TicksPerDay));
        return LastCensus;
    }
}
