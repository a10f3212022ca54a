using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;

namespace Storage.S3.Health;

/// <summary>Finds out whether a gateway can serve. Anybody may read the faults that it returns, so they name nothing
/// of the cluster. Safe for concurrent use.</summary>
internal sealed class Readiness
{
    private const string NoOsd = "the gateway gets no answer from the OSDs";
    private const string NoMonitor = "the gateway gets no answer from the monitors";
    private const int MostReads = 8;
    private static readonly TimeSpan s_nextRead = TimeSpan.FromMilliseconds(250);

    private readonly Pool _index;
    private readonly S3Options _options;
    private readonly SharedProbe _osds;
    private readonly SharedProbe _reads;
    private readonly SharedProbe _writes;
    private volatile bool _isDraining;

    internal Readiness(Pool index, S3Options options, TimeProvider time)
    {
        (_index, _options) = (index, options);
        _osds = new(CheckOsdsAsync, NoOsd, time);
        _reads = new(cancellation => CheckPoolsAsync(forWrites: false, cancellation), NoMonitor, time);
        _writes = new(cancellation => CheckPoolsAsync(forWrites: true, cancellation), NoMonitor, time);
    }

    /// <summary>Whether the gateway is about to stop.</summary>
    internal bool IsDraining => _isDraining;

    internal void BeginDrain() => _isDraining = true;

    /// <summary>Why a load balancer should choose another gateway, or null.</summary>
    internal async Task<string?> FindFaultAsync() =>
        IsDraining ? "the gateway is stopping" : await _osds.FindFaultAsync();

    /// <summary>The same, or else why some objects cannot be read or written through any gateway.</summary>
    internal async Task<string?> FindClusterFaultAsync(bool forWrites) =>
        await FindFaultAsync() ?? await (forWrites ? _writes : _reads).FindFaultAsync();

    // One answer is enough. A PG that is down is so for all gateways, and a load balancer that dropped them all would
    // make a whole outage of a partial one.
    private async Task<string?> CheckOsdsAsync(CancellationToken cancellation)
    {
        if (!await _index.ExistsAsync(cancellation))
        {
            return "the pool of the index does not exist";
        }

        var reads = new List<Task<PoolResult>>();
        while (true)
        {
            if (reads.Count < MostReads)
            {
                ObjectOperation read = new ObjectOperation().Add(OperationCode.Stat);
                reads.Add(_index.ExecuteAsync($"health.{reads.Count}", read, cancellation).AsTask());
            }

            Task<Task<PoolResult>> first = Task.WhenAny(reads);
            if (await Task.WhenAny(first, Task.Delay(s_nextRead, _index.Time, cancellation)) == first)
            {
                PoolResult result = await await first;
                return result.Code is ResultCode.Ok or ResultCode.NotFound ? null : "the OSDs refuse this gateway";
            }

            cancellation.ThrowIfCancellationRequested();
        }
    }

    private async Task<string?> CheckPoolsAsync(bool forWrites, CancellationToken cancellation)
    {
        ClusterMap map = await _index.Client.ConfirmMapAsync(cancellation);
        PoolInfo[] pools =
        [
            .. map.VisiblePools.Where(pool =>
                ProtectedPools.IsOfS3(pool) || pool.Name == _options.IndexPool || pool.Name == _options.DataPool
            ),
        ];
        if (forWrites && (map.Flags.HasFlag(ClusterFlags.Full) || pools.Any(pool => pool.IsFull)))
        {
            return "a pool is full";
        }

        foreach (PoolInfo tier in pools.SelectMany(map.TiersOf))
        {
            for (uint seed = 0; seed < tier.PgCount; seed++)
            {
                OsdId[] members = Array.FindAll(map.Locate(new PgId(tier.Id, seed)).Acting, map.IsUp);
                if (!map.AreEnough(tier, members) || (forWrites && members.Length < tier.MinSize))
                {
                    return "too few OSDs are up";
                }
            }
        }

        return null;
    }
}
