using Grpc.Core;
using Storage.Client;
using Storage.Cluster;
using Storage.Coding;
using Storage.Contracts;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Reactor;

namespace Storage.Services;

/// <summary>Single objects of a pool, below volumes and buckets. Only operators may call it. Streams and callbacks are
/// used off the loop, so they may block.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class ObjectService(ServiceContext context)
{
    /// <summary>The most bytes of one operation.</summary>
    public const int PieceBytes = 4 << 20;

    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(30);

    private IObjectClient Shared => context.SharedClient;

    /// <summary>Stores a stream as an object. A call that is cut off leaves a shorter object.</summary>
    public async Task PutAsync(string pool, string name, Stream content, Caller caller, CancellationToken cancellation)
    {
        long id = await RequirePoolAsync(pool, caller, cancellation);
        if (name.Length == 0)
        {
            throw new ServiceException(ErrorCode.Invalid, "an object needs a name.");
        }

        await Task.Run(CopyAsync, cancellation);

        async Task CopyAsync()
        {
            byte[] piece = new byte[PieceBytes];
            for (long offset = 0, length = PieceBytes; length == PieceBytes; offset += length)
            {
                length = await content.ReadAtLeastAsync(piece, PieceBytes, throwOnEndOfStream: false, cancellation);
                if (length == 0 && offset > 0)
                {
                    return;
                }

                ObjectOperation operation = new ObjectOperation().AddData(
                    offset == 0 ? OperationCode.WriteFull : OperationCode.Write,
                    offset,
                    piece.AsSpan(0, (int)length)
                );
                try
                {
                    using OperationResult result = await Shared.ExecuteAsync(id, name, operation, cancellation);
                    result.ThrowIfFailed($"write {name}");
                }
                finally
                {
                    operation.Clear();
                }
            }
        }
    }

    /// <summary>Copies an object into a stream.</summary>
    /// <exception cref="ServiceException">There is no such object.</exception>
    public async Task GetAsync(string pool, string name, Stream output, Caller caller, CancellationToken cancellation)
    {
        long id = await RequirePoolAsync(pool, caller, cancellation);
        await Task.Run(CopyAsync, cancellation);

        async Task CopyAsync()
        {
            for (long offset = 0, length = PieceBytes; length == PieceBytes; offset += length)
            {
                ObjectOperation operation = new ObjectOperation().Add(OperationCode.Read, offset, PieceBytes);
                using OperationResult result = await Shared.ExecuteAsync(id, name, operation, cancellation);
                ThrowIfFailed(result, "read", name, pool);
                BufferSegment data = result.DataOf(0);
                await output.WriteAsync(data.Memory, cancellation);
                length = data.Length;
            }
        }
    }

    /// <summary>Removes objects one by one, also from a full pool.</summary>
    /// <exception cref="ServiceException">One does not exist. Those after it stay.</exception>
    public async Task RemoveAsync(string pool, IEnumerable<string> names, Caller caller, CancellationToken cancellation)
    {
        long id = await RequirePoolAsync(pool, caller, cancellation);
        foreach (string name in names)
        {
            using OperationResult result = await context.Client.ExecuteAsync(
                id,
                name,
                new ObjectOperation().Add(OperationCode.Remove),
                new OperationContext(EvenIfFull: true),
                cancellation
            );
            ThrowIfFailed(result, "remove", name, pool);
        }
    }

    /// <summary>Hands the name of each object of a pool to a callback.</summary>
    public async Task ListAsync(string pool, Action<string> take, Caller caller, CancellationToken cancellation)
    {
        long id = await RequirePoolAsync(pool, caller, cancellation);
        await Task.Run(EnumerateAsync, cancellation);

        async Task EnumerateAsync()
        {
            await foreach (ObjectId found in Shared.EnumerateObjectsAsync(id, cancellation))
            {
                take(found.Name);
            }
        }
    }

    /// <summary>Tells an object's size, version and place.</summary>
    /// <exception cref="ServiceException">There is no such object.</exception>
    public async Task<ObjectDescription> StatAsync(
        string pool,
        string name,
        Caller caller,
        CancellationToken cancellation
    )
    {
        long id = await RequirePoolAsync(pool, caller, cancellation);
        ObjectOperation operation = new ObjectOperation().Add(OperationCode.Stat);
        using OperationResult result = await context.Client.ExecuteAsync(id, name, operation, cancellation);
        ThrowIfFailed(result, "look up", name, pool);
        ObjectStat stat = result.StatOf(0);
        (ClusterMap map, PoolInfo tier) = await FindTierAsync(id, name, cancellation);
        PgId group = ClusterMap.GroupOf(tier, Placement.HashName(name));
        PgMapping mapping = map.Locate(group);
        var description = new ObjectDescription
        {
            Name = name,
            Size = stat.Size,
            Version = stat.Version.ToString(),
            Pgid = group.ToString(),
            Primary = mapping.Primary.Value,
        };
        description.Acting.Add(mapping.Acting.Select(osd => osd.Value));
        if (tier.Tiering is { HasSeveral: true } tiering)
        {
            description.Tier = tiering.NameOf(tier.Id);
        }

        if (tier.Layout is not null)
        {
            Dictionary<int, int> shards = await FindShardsAsync(pool, description, cancellation);
            description.Shards.Add(description.Acting.Select(osd => shards.GetValueOrDefault(osd, -1)));
        }

        return description;
    }

    // Asks the tiers in turn. The directory stands for an object that has moved past the question.
    private async Task<(ClusterMap Map, PoolInfo Tier)> FindTierAsync(
        long id,
        string name,
        CancellationToken cancellation
    )
    {
        ClusterMap map = context.Client.Map!;
        PoolInfo pool = map.FindPool(id)!;
        ObjectId wanted = Placement.ObjectOf(name);
        var query = new StoredQuery(wanted, wanted.SortHash, name, 1, Measure: true);
        foreach (PoolInfo tier in pool.Tiering is { HasSeveral: true } ? map.TiersOf(pool) : [])
        {
            StoredPage? page = await context.Client.TryListTierAsync(tier.Id, query, cancellation);
            if (page?.Objects is [{ IsElsewhere: false } found] && found.Id == wanted)
            {
                return (map, tier);
            }
        }

        return (map, map.DirectoryOf(pool));
    }

    // The map does not say which OSD has which shard. The OSDs report that to the monitors.
    private async Task<Dictionary<int, int>> FindShardsAsync(
        string pool,
        ObjectDescription place,
        CancellationToken cancellation
    )
    {
        try
        {
            var request = new Rpc.Admin.PgListRequest { Pool = pool, Primary = place.Primary };
            Rpc.Admin.PgListReply led = await context.Admin().PgListAsync(request, cancellationToken: cancellation);
            return led.Pgs.Where(pg => pg.Pgid == place.Pgid).SelectMany(pg => pg.Acting.Zip(pg.Shards)).ToDictionary();
        }
        catch (RpcException refusal) when (refusal.StatusCode == StatusCode.PermissionDenied)
        {
            return []; // an identity may read a pool's objects without the right to see the cluster's state
        }
    }

    /// <summary>Measures a pool with objects of its own, and removes them. <see cref="Caller.Warn"/> hears of each
    /// stage.</summary>
    /// <exception cref="ServiceException">A number of the load is out of range.</exception>
    public async Task<ObjectBenchResult> BenchAsync(
        string pool,
        ObjectBenchLoad load,
        Caller caller,
        CancellationToken cancellation
    )
    {
        long id = await RequirePoolAsync(pool, caller, cancellation);
        load.Check();
        var bench = new ObjectBench(context.Client, id, load, cancellation);
        await bench.RunAsync(stage => caller.Warn($"{stage} …"));
        LatencyHistogram latencies = bench.Latencies;
        double rate = latencies.Count / bench.Elapsed.TotalSeconds;
        return new ObjectBenchResult
        {
            Operations = latencies.Count,
            Iops = Math.Round(rate, 3),
            MbS = Math.Round(rate * load.BlockSize / 1e6, 3),
            MeanMs = Math.Round(latencies.Mean.TotalMilliseconds, 3),
            P99Ms = Math.Round(latencies.Percentile(0.99).TotalMilliseconds, 3),
            P999Ms = Math.Round(latencies.Percentile(0.999).TotalMilliseconds, 3),
            MaxMs = Math.Round(latencies.Longest.TotalMilliseconds, 3),
            ClientCpuUsPerOp = Math.Round(bench.ClientCpu.TotalMicroseconds / Math.Max(1, latencies.Count), 3),
        };
    }

    private static void ThrowIfFailed(OperationResult result, string verb, string name, string pool)
    {
        if (result.Result == ResultCode.NotFound)
        {
            throw new ServiceException(ErrorCode.NotFound, $"there is no object '{name}' in pool '{pool}'.");
        }

        result.ThrowIfFailed($"{verb} {name}");
    }

    // Returns the pool's id.
    private async Task<long> RequirePoolAsync(string name, Caller caller, CancellationToken cancellation)
    {
        await context.Rights.RequireOperatorAsync(caller, cancellation);
        if (context.Client.Map!.FindPool(name) is { } pool)
        {
            return pool.Id;
        }

        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(s_patience);
        ClusterMap map;
        try
        {
            map = await context.Client.ConfirmMapAsync(patience.Token);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new ServiceException(
                ErrorCode.Unavailable,
                $"the map knows no pool '{name}', but the monitors have no quorum to tell whether that map is the "
                    + "newest; see 'storage mon status'."
            );
        }

        string hint = NearestName.Hint(name, map.VisiblePools.Select(known => known.Name));
        return map.FindPool(name)?.Id
            ?? throw new ServiceException(
                ErrorCode.NotFound,
                $"no pool '{name}'{(hint.Length > 0 ? hint : "; if it was renamed, 'storage pool ls' shows it.")}"
            );
    }
}
