using Storage.Block;
using Storage.Cluster;
using Storage.Coding;
using Storage.Rpc.Admin;
using PoolFigures = Storage.Rpc.Admin.PoolInfo;

namespace Storage.Services;

/// <summary>Decides whether a benchmark may run, and gives it scratch data. It works under the identity of its own
/// process.</summary>
public sealed class BenchService
{
    // Idle gateways and monitors look for work a few times a second.
    private const double QuietOperationsPerSecond = 50;
    private const double QuietBytesPerSecond = 1 << 20;
    private const int SecondsOfRates = 6;

    private readonly ClusterServices _services;
    private readonly S3Context _s3;

    internal BenchService(ClusterServices services, S3Context s3) => (_services, _s3) = (services, s3);

    /// <summary>Finds and removes what killed runs have left.</summary>
    public BenchLeftovers Leftovers => field ??= new(_services, _s3);

    private ServiceContext Context => _services.Context;

    /// <summary>Requires all rights that a benchmark uses, and the pool of its volumes.</summary>
    /// <exception cref="ServiceException">Some are missing; the message names them all.</exception>
    public async Task RequireAsync(BenchSettings settings, CancellationToken cancellation)
    {
        ClusterMap map = await Context.Client.WaitForMapAsync(Epoch.None, cancellation);
        if (Context.Identity is { } who && who.RightsIn(map) is { } rights)
        {
            List<string> missing = [];
            if (rights.Cluster == Access.None)
            {
                missing.Add("'cluster r' for the daemons' figures");
            }

            if (settings.HasVolumes && map.FindPool(settings.Pool) is { } pool && rights.In(pool) != Access.All)
            {
                missing.Add($"'{new Capability(CapabilityKind.Volumes, Access.All, pool.Name)}' unless --only bucket");
            }

            if (settings.HasBucket && !rights.IsOperator && rights.Items.All(item => item.Kind != CapabilityKind.S3))
            {
                missing.Add("'s3 rw' unless --only volume");
            }

            if (missing.Count > 0)
            {
                throw new ServiceException(
                    ErrorCode.NotPermitted,
                    $"this needs {string.Join(", and ", missing)}. {who.Name} has '{rights}' (storage auth caps "
                        + "changes that)"
                );
            }
        }

        if (settings.HasVolumes)
        {
            Cluster.PoolInfo pool = await Context.Store.Directory.FindPoolAsync(
                new VolumeName(settings.Pool, ""),
                cancellation
            );
            if (ProtectedPools.IsReserved(map, pool.Name, pool.Application))
            {
                throw new ServiceException(
                    ErrorCode.Invalid,
                    $"pool {pool.Name} is not for volumes. Give --pool one that is; --bucket-pool takes one of buckets."
                );
            }
        }
    }

    /// <summary>Fits a benchmark to the cluster, and looks for those whom it would disturb.</summary>
    /// <param name="settings">What is asked for.</param>
    /// <param name="cores">The cores that this process may use.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="ServiceException">A pool is missing, takes no writes, or has too little room.</exception>
    public async Task<BenchPlan> PlanAsync(BenchSettings settings, int cores, CancellationToken cancellation)
    {
        StatusReply status = await Context.Admin().StatusAsync(new(), cancellationToken: cancellation);

        // The rates still show a run that has just ended.
        for (int waits = 0; waits < SecondsOfRates && HasTraffic(status); waits++)
        {
            await Task.Delay(TimeSpan.FromSeconds(1), Context.Time, cancellation);
            status = await Context.Admin().StatusAsync(new(), cancellationToken: cancellation);
        }

        PoolListReply listed = await Context.Admin().PoolListAsync(new(), cancellationToken: cancellation);
        RefuseNearlyFull(status);
        List<PoolFigures> pools = [];
        if (settings.HasVolumes)
        {
            pools.Add(Writable(listed, settings.Pool));
        }

        if (settings.HasBucket)
        {
            Writable(listed, _s3.Options.IndexPool);
            pools.Add(Writable(listed, settings.BucketPool ?? _s3.Buckets.DefaultPool));
        }

        // The volumes are removed before the bucket is filled, so the pools may share their disks.
        PoolFigures tightest = pools.MinBy(RoomOf)!;
        int jobs = settings.JobsFor(cores, Context.Client.Map!.Osds.Count(osd => osd.IsUp));
        long size = settings.SizeFor(jobs, tightest.Name, RoomOf(tightest));
        Outage open = await Outage.FindAsync(FindOpenVolumesAsync, Context.Time, cancellation);
        string[] doubt = open.Doubt is null ? [] : [$"it is not known whether volumes are open: {open.Doubt}"];
        return new BenchPlan(jobs, size, pools, [.. open.Effects, .. doubt, .. UsesOf(status)]);
    }

    /// <summary>Begins a run. Nothing is made yet.</summary>
    /// <param name="warn">Told if the run cannot show that it is alive.</param>
    public BenchScratch NewScratch(Action<string> warn) => new(_services, _s3, warn);

    internal static IEnumerable<string> UsesOf(StatusReply status)
    {
        if (HasTraffic(status))
        {
            (double operations, double bytes) = TrafficOf(status);
            yield return $"clients make {Amount.Count(operations)} requests a second, with {Amount.Bytes(bytes)}/s";
        }

        if (status.Osds is { } osds && osds.In > osds.Up)
        {
            yield return $"only {osds.Up} of its {osds.Total} OSDs are up";
        }

        if (
            status.Recovery is { } recovery
            && recovery.DegradedObjects + recovery.MisplacedObjects is > 0 and var count
        )
        {
            yield return $"{Amount.Count(count)} copies of objects have yet to be recovered or moved";
        }
    }

    internal static void RefuseNearlyFull(StatusReply status)
    {
        HealthCode[] codes =
        [
            HealthCodes.OsdNearFull,
            HealthCodes.OsdBackfillFull,
            HealthCodes.OsdFull,
            HealthCodes.OsdDatabaseFull,
        ];
        if (status.Checks.FirstOrDefault(check => codes.Any(code => code.Name == check.Code)) is { } full)
        {
            throw new ServiceException(
                ErrorCode.Full,
                $"the cluster is too full for a benchmark: {full.Summary} ({full.Code}). See 'storage osd df'."
            );
        }
    }

    private static bool HasTraffic(StatusReply status) =>
        TrafficOf(status) is { Operations: > QuietOperationsPerSecond } or { Bytes: > QuietBytesPerSecond };

    private static (double Operations, double Bytes) TrafficOf(StatusReply status) =>
        status.ClientIo is { } io
            ? (io.ReadOpsPerSecond + io.WriteOpsPerSecond, io.ReadBytesPerSecond + io.WriteBytesPerSecond)
            : default;

    private static PoolFigures Writable(PoolListReply listed, string name) =>
        listed.Pools.FirstOrDefault(pool => pool.Name == name) switch
        {
            null => throw new ServiceException(ErrorCode.NotFound, $"there is no pool {name}; see 'storage pool ls'."),
            { Health: "full" or "read-only" or "unavailable" } pool => throw new ServiceException(
                ErrorCode.Unavailable,
                $"pool {name} is {pool.Health}; see 'storage health --detail'."
            ),
            var pool => pool,
        };

    private static long RoomOf(PoolFigures pool) =>
        pool.QuotaBytes == 0
            ? (long)pool.AvailableBytes
            : Math.Clamp((long)pool.QuotaBytes - (long)pool.StoredBytes, 0, (long)pool.AvailableBytes);

    private async Task FindOpenVolumesAsync(Action<string> found, CancellationToken patience)
    {
        ClusterMap map = Context.Client.Map!;
        Capabilities rights = Context.Identity?.RightsIn(map) ?? Capabilities.Everything;
        var pools = map.VisiblePools.Where(pool => rights.In(pool).HasFlag(Access.Read));
        if (await OpenVolumes.NameAsync(Context.Store, pools, static (_, _) => true, patience) is { } open)
        {
            found(open);
        }
    }
}
