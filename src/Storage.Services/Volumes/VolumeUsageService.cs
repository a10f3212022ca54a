using System.Runtime.CompilerServices;
using Google.Protobuf.Collections;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Measures the space and the traffic of volumes.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class VolumeUsageService(ServiceContext context)
{
    private const int MostNamed = 10_000;

    private VolumeStore Store => context.Store;

    /// <summary>Streams what the named volumes take, or all of a pool that the caller may read. This is a stream and no
    /// paged list, because one query of all PGs answers for any number of volumes.</summary>
    /// <exception cref="VolumeException">There is no such pool or volume.</exception>
    public async IAsyncEnumerable<VolumeSpace> MeasureAsync(
        MeasureVolumesRequest request,
        Caller caller,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        string pool = ReadableVolumes.PoolOf(request.Pool);
        foreach (
            VolumeUsage usage in request.Volumes.Count == 0
                ? await MeasurePoolAsync(pool, caller, cancellation)
                : await MeasureNamedAsync(pool, request.Volumes, caller, cancellation)
        )
        {
            yield return Describe(usage);
        }
    }

    /// <summary>Says how much room a pool or a namespace has left.</summary>
    /// <exception cref="VolumeException">There is no such pool or namespace.</exception>
    public async Task<VolumeCapacity> GetCapacityAsync(
        GetCapacityRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        (string pool, string? inside) = (
            ReadableVolumes.PoolOf(request.Pool),
            ReadableVolumes.NamespaceOf(request.Namespace)
        );
        await context.Rights.RequireAsync(caller, pool, inside, Access.Read, cancellation);
        long id = (await Store.Directory.FindPoolAsync(new VolumeName(pool, ""), cancellation)).Id;
        var capacity = new VolumeCapacity { LargestSize = VolumeInfo.LargestSize };
        bool readsPool = (await ReadableVolumes.OfAsync(context, caller, cancellation)).Contains(pool, null);
        if (inside is not null)
        {
            VolumeNamespace limits = await Store.Namespaces.GetNamespaceAsync(pool, inside, cancellation);
            if (!readsPool || limits is not { MostBytes: null, MostVolumes: null })
            {
                await AddLimitsAsync(capacity, limits, cancellation);
            }
        }

        Rpc.Admin.PoolListReply pools = await context
            .Admin()
            .PoolListAsync(new Rpc.Admin.PoolListRequest(), cancellationToken: cancellation);
        Rpc.Admin.PoolInfo? found = pools.Pools.FirstOrDefault(one => one.Id == id);
        capacity.AvailableBytes = (long)(found?.AvailableBytes ?? 0);
        if (readsPool)
        {
            capacity.StoredBytes = (long)(found?.StoredBytes ?? 0);
        }

        return capacity;
    }

    /// <summary>Lists the volumes in use that the caller may read, the busiest first.</summary>
    /// <exception cref="VolumeException">There is no such pool.</exception>
    public async Task<VolumeTrafficList> ListTrafficAsync(
        ListVolumeTrafficRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        string pool = ReadableVolumes.PoolOf(request.Pool);
        ReadableVolumes readable = await ReadableVolumes.RequireAnyAsync(context, caller, pool, cancellation);
        return new VolumeTrafficList
        {
            Volumes = { await VolumeTrafficReader.ReadAsync(context.Store, pool, IsReadable, cancellation) },
        };

        bool IsReadable(VolumeActivity entry) =>
            readable.Contains(pool, entry.Volume.Split('/') is [_, string inside, _] ? inside : null);
    }

    /// <summary>The traffic in all pools that answer. Only operators may call it.</summary>
    public async Task<List<VolumeTraffic>> ListAllTrafficAsync(Caller caller, CancellationToken cancellation)
    {
        await context.Rights.RequireOperatorAsync(caller, cancellation);
        using var round = new PoolRound(context.Store);
        List<IEnumerable<VolumeTraffic>> pools = await round.EachAsync<IEnumerable<VolumeTraffic>>(
            context.Client.Map!.Pools.Where(VolumeName.IsListed),
            async pool => await VolumeTrafficReader.ReadAsync(round.Store, pool.Name, static _ => true, cancellation)
        );
        return [.. pools.SelectMany(pool => pool)];
    }

    private static VolumeSpace Describe(VolumeUsage usage)
    {
        var space = new VolumeSpace
        {
            Id = usage.Id,
            Objects = usage.Objects,
            Data = usage.Bytes,
            Snapshots = { usage.Snapshots.Select(Describe) },
            RemovedSnapshots = usage.RemovedBytes,
            Total = usage.TotalBytes,
            Incomplete = usage.IsIncomplete,
            Tenant = (usage.Volume?.Name ?? usage.Owner!.Volume).Tenant,
        };
        if (usage.Owner is { } owner)
        {
            space.HeldAs = owner.Word;
            if (owner.HeldAs != HeldAs.Leftover)
            {
                space.HeldFor = owner.Volume.ToString();
            }
        }

        if (usage.Volume is { Name: var name } volume)
        {
            (space.Name, space.Pool, space.FullName) = (name.ShortName, name.Pool, name.ToString());
            (space.Size, space.Removing) = (volume.Size, volume.IsRemoving);
            if (name.Namespace is { } inside)
            {
                space.Namespace = inside;
            }
        }

        return space;
    }

    private static SnapshotSpace Describe(SnapshotUsage usage) =>
        new()
        {
            Name = usage.Snapshot.Name,
            Id = usage.Snapshot.Id,
            Data = usage.Bytes,
            Size = usage.Snapshot.Size,
            State = VolumeMessages.Describe(usage.Snapshot).State,
        };

    private async Task<IReadOnlyList<VolumeUsage>> MeasurePoolAsync(
        string pool,
        Caller caller,
        CancellationToken cancellation
    )
    {
        ReadableVolumes readable = await ReadableVolumes.RequireAnyAsync(context, caller, pool, cancellation);
        return await new SpaceOwners(Store).MeasureAsync(pool, readable.PrefixesIn(pool), cancellation);
    }

    private async Task<IReadOnlyList<VolumeUsage>> MeasureNamedAsync(
        string pool,
        RepeatedField<string> texts,
        Caller caller,
        CancellationToken cancellation
    )
    {
        if (texts.Count > MostNamed)
        {
            throw new ServiceException(ErrorCode.Invalid, $"{texts.Count} volumes are named; {MostNamed} are allowed");
        }

        var names = new List<VolumeName>();
        foreach (string text in texts)
        {
            string whole =
                text.Contains('/', StringComparison.Ordinal) || CallerRights.IsIdentifier(text)
                    ? text
                    : $"{pool}/{text}";
            VolumeName name = await context.Rights.RequireAsync(caller, whole, Access.Read, cancellation);
            names.Add(
                name.Snapshot is null
                    ? name
                    : throw new ServiceException(
                        ErrorCode.Invalid,
                        $"{name} names a snapshot: 'storage volume du {name with { Snapshot = null }}' shows what each "
                            + "snapshot of the volume takes."
                    )
            );
        }

        var usages = new List<VolumeUsage>();
        foreach (IGrouping<string, VolumeName> group in names.Distinct().GroupBy(name => name.Pool))
        {
            usages.AddRange(await Store.Usage.MeasureAsync(group.Key, [.. group], cancellation));
        }

        return usages;
    }

    private async Task AddLimitsAsync(VolumeCapacity capacity, VolumeNamespace limits, CancellationToken cancellation)
    {
        VolumeInfo[] members = await ReadHeadersAsync(limits.Pool, limits.Name + "/", cancellation);
        capacity.SizeUsed = long.CreateSaturating(
            members.Aggregate(Int128.Zero, (sum, one) => sum + Math.Max(one.Size, one.GrowingTo) - one.DataOffset)
        );
        if (limits.MostBytes is { } bytes)
        {
            long excess = await new SpaceOwners(Store).MeasureExcessAsync(limits, null, cancellation);
            capacity.SizeLeft = Math.Max(0, Math.Max(0, bytes - capacity.SizeUsed) - excess);
            capacity.LargestSize = Math.Min(capacity.LargestSize, capacity.SizeLeft);
        }

        if (limits.MostVolumes is { } count)
        {
            capacity.VolumesLeft = Math.Max(0, count - members.Length);
            capacity.LargestSize = capacity.VolumesLeft == 0 ? 0 : capacity.LargestSize;
        }
    }

    private async Task<VolumeInfo[]> ReadHeadersAsync(string pool, string prefix, CancellationToken cancellation) =>
        [.. (await Store.Listing.ReadAsync(pool, prefix, cancellation)).Select(one => one.Info).OfType<VolumeInfo>()];
}
