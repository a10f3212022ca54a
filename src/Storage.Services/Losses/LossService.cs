using System.Text.Json.Nodes;
using Grpc.Core;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Rpc.Admin;
using Storage.S3;
using Storage.S3.Buckets;
using Storage.Volumes;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Services;

/// <summary>Names the data that cannot be read, by volume and offset or by bucket and key. Only operators may call
/// it.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class LossService(ServiceContext context)
{
    private const int MostLosses = 10_000;

    // The records that have the names may be unfound themselves, and a read of those waits without end.
    private static readonly TimeSpan s_volumePatience = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan s_bucketPatience = TimeSpan.FromMinutes(10);

    /// <summary>Lists what is lost or unfound. Where a name cannot be found, it names the stored object.</summary>
    public async Task<LossList> ListAsync(LossRequest request, Caller caller, CancellationToken cancellation)
    {
        await context.Rights.RequireOperatorAsync(caller, cancellation);
        var incomplete = new SortedSet<string>(StringComparer.Ordinal);
        List<StoredLoss> stored = await AskGroupsAsync(request.Pg, incomplete, cancellation);
        Func<StoredLoss, VolumeInfo?> volumeOf = await FindVolumesAsync(stored, cancellation);
        ILookup<string, ChunkOwner> owners = await FindKeysAsync(stored, cancellation);
        var losses = new List<Loss>();
        foreach (StoredLoss one in stored)
        {
            if (losses.Count >= MostLosses)
            {
                incomplete.Add(one.Pg);
                continue;
            }

            losses.AddRange(
                volumeOf(one) is { } volume
                    ? one.InVolume(volume)
                    : owners[one.Name].Select(one.InBucket).DefaultIfEmpty(one.AsObject())
            );
        }

        return new LossList
        {
            Losses = { losses.OrderBy(LossText.SubjectOf, StringComparer.Ordinal).ThenBy(loss => loss.Offset) },
            IncompletePgs = { incomplete },
        };
    }

    /// <summary>Ends the losses that are not users' data, and lists the others.</summary>
    public async Task<LossList> RepairAsync(LossRequest request, Caller caller, CancellationToken cancellation)
    {
        await context.Rights.RequireOperatorAsync(caller, cancellation);
        List<StoredLoss> stored = await AskGroupsAsync(request.Pg, [], cancellation);

        // In a pool with tiers, an object that is lost as a whole gives way to a copy in another tier until it is
        // written. A write from here must not take that chance away.
        stored.RemoveAll(one =>
            one
                is not { IsGivenUp: true, IsLive: true }
                    or { From: 0, To: long.MaxValue, Pool.Tiering.HasSeveral: true }
        );
        Func<StoredLoss, VolumeInfo?> volumeOf = await FindVolumesAsync(stored, cancellation);
        foreach (StoredLoss one in stored)
        {
            if (volumeOf(one) is { } volume)
            {
                await new LostRangeRepair(context.Store).RunAsync(volume, one.Name, one.From, one.To, cancellation);
            }
        }

        return await ListAsync(request, caller, cancellation);
    }

    private async Task<List<StoredLoss>> AskGroupsAsync(
        string only,
        SortedSet<string> incomplete,
        CancellationToken cancellation
    )
    {
        PgListReply all = await context.Admin().PgListAsync(new PgListRequest(), cancellationToken: cancellation);
        PgInfo[] groups = [.. all.Pgs.Where(pg => only.Length > 0 ? pg.Pgid == only : pg.Lost + pg.Unfound > 0)];
        if (only.Length > 0 && groups.Length == 0)
        {
            throw new ServiceException(ErrorCode.NotFound, $"there is no pg '{only}': 'storage pg ls' lists them.");
        }

        ClusterMap map = await context.Client.WaitForMapAsync(Epoch.None, cancellation);
        var stored = new List<StoredLoss>();
        foreach (string pg in groups.Select(group => group.Pgid))
        {
            bool isComplete = false;
            if (
                stored.Count < MostLosses
                && PgId.TryParse(pg, out PgId id)
                && map.FindPool(id.Pool) is { } tier
                && await TryAskAsync(pg, cancellation) is { } answer
            )
            {
                stored.AddRange(StoredLoss.Parse(pg, map.FindPool(tier.OwnerId) ?? tier, answer));
                isComplete = (bool?)answer["lost_is_cut"] == false;
            }

            if (!isComplete)
            {
                incomplete.Add(pg);
            }
        }

        return stored;
    }

    private async Task<JsonNode?> TryAskAsync(string pg, CancellationToken cancellation)
    {
        try
        {
            var request = new PgQueryRequest { Pgid = pg };
            return JsonNode.Parse(
                (await context.Admin().PgListInconsistentAsync(request, cancellationToken: cancellation)).Json
            );
        }
        catch (RpcException e) when (e.StatusCode is StatusCode.FailedPrecondition or StatusCode.Unavailable)
        {
            return null; // it has no primary now, which the list says
        }
    }

    private async Task<Func<StoredLoss, VolumeInfo?>> FindVolumesAsync(
        List<StoredLoss> stored,
        CancellationToken cancellation
    )
    {
        var volumes = new Dictionary<(long Pool, string Id), VolumeInfo>();
        foreach (
            PoolInfo pool in stored
                .Where(one => VolumeObjects.TryParse(one.Name, out _))
                .Select(one => one.Pool)
                .DistinctBy(pool => pool.Id)
        )
        {
            IReadOnlyList<ListedVolume> listed = await ReadNamesAsync(
                async limit => await context.Store.Listing.ReadAsync(pool.Name, "", limit),
                s_volumePatience,
                cancellation
            );
            foreach (VolumeInfo volume in listed.Select(one => one.Info).OfType<VolumeInfo>())
            {
                volumes[(pool.Id, volume.Id)] = volume;
            }
        }

        return one =>
            VolumeObjects.TryParse(one.Name, out ulong id)
                ? volumes.GetValueOrDefault((one.Pool.Id, VolumeObjects.IdOf(id)))
                : null;
    }

    private async Task<ILookup<string, ChunkOwner>> FindKeysAsync(
        List<StoredLoss> stored,
        CancellationToken cancellation
    )
    {
        HashSet<string> chunks =
        [
            .. stored
                .Select(one => one.Name)
                .Where(name => name.StartsWith(TierWishes.BucketDataPrefix, StringComparison.Ordinal)),
        ];
        var search = new ChunkOwners(context.SharedClient, new S3Options(), TimeProvider.System);
        IReadOnlyList<ChunkOwner> owners =
            chunks.Count == 0
                ? []
                : await ReadNamesAsync<ChunkOwner>(
                    async limit => await Task.Run(() => search.FindAsync(chunks, limit), limit),
                    s_bucketPatience,
                    cancellation
                );
        return owners.ToLookup(owner => owner.Chunk);
    }

    private async Task<IReadOnlyList<T>> ReadNamesAsync<T>(
        Func<CancellationToken, Task<IReadOnlyList<T>>> read,
        TimeSpan patience,
        CancellationToken cancellation
    )
    {
        using var timeout = new CancellationTokenSource(patience, context.Time);
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellation);
        try
        {
            return await read(limit.Token);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            return []; // the list names the stored objects instead
        }
    }
}
