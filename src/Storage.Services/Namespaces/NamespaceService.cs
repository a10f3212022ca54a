using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Namespaces and their quotas. Every change needs the right to write the whole pool, because a tenant must
/// not set its own quota.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class NamespaceService(ServiceContext context)
{
    /// <summary>The value of a quota's field that stands for no limit.</summary>
    public const long NoLimit = -1;

    private VolumeNamespaces Namespaces => context.Store.Namespaces;

    /// <summary>Makes a namespace, or returns the one that has this name and this quota.</summary>
    /// <exception cref="VolumeException">There is no such pool, or the namespace has another quota.</exception>
    public async Task<Namespace> CreateAsync(
        CreateNamespaceRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        (string pool, string name) = await RequirePoolAsync(request.Namespace, caller, cancellation);
        var wanted = new VolumeNamespace(
            pool,
            name,
            request.HasMaxSize ? LimitOf(request.MaxSize, "max_size") : null,
            request.HasMaxVolumes ? LimitOf(request.MaxVolumes, "max_volumes") : null
        );
        try
        {
            // Release 1.4 removed namespaces whose trash was not empty.
            if (await Namespaces.GetNamespaceAsync(pool, name, cancellation).OrNullAsync() is null)
            {
                PlannedChange change = await PlanAsync(ChangeKind.CreateNamespace, pool, name, cancellation);
                await context.Dependents.SettleAsync(change, caller, cancellation);
            }

            await Namespaces.CreateNamespaceAsync(wanted, cancellation);
            return await DescribeAsync(wanted, cancellation); // it has volumes already if its record was lost
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.Exists && !request.Exclusive)
        {
            VolumeNamespace there = await Namespaces.GetNamespaceAsync(pool, name, cancellation);
            return (there.MostBytes, there.MostVolumes) == (wanted.MostBytes, wanted.MostVolumes)
                ? await DescribeAsync(there, cancellation)
                : throw new VolumeException(VolumeProblem.Exists, $"namespace {there} exists with another quota");
        }
    }

    /// <summary>Describes a namespace. Its tenant may ask this too.</summary>
    /// <exception cref="VolumeException">There is no such namespace.</exception>
    public async Task<Namespace> GetAsync(GetNamespaceRequest request, Caller caller, CancellationToken cancellation)
    {
        (string pool, string name) = NamespaceNames.Parse(request.Namespace);
        await context.Rights.RequireAsync(caller, pool, name, Access.Read, cancellation);
        return await DescribeAsync(await Namespaces.GetNamespaceAsync(pool, name, cancellation), cancellation);
    }

    /// <summary>Lists a page of a pool's namespaces.</summary>
    /// <exception cref="VolumeException">There is no such pool.</exception>
    public async Task<ListNamespacesReply> ListAsync(
        ListNamespacesRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        string pool = ReadableVolumes.PoolOf(request.Pool);
        await context.Rights.RequireAsync(caller, pool, null, Access.Read, cancellation);
        (List<KeyValuePair<string, byte[]>> entries, string next) = await DirectoryPages.ReadAsync(
            context.Store,
            pool,
            VolumeNamespace.Keys,
            request.PageSize,
            request.PageToken,
            cancellation
        );
        VolumeNamespace[] page = [.. entries.Select(entry => VolumeNamespace.Decode(pool, entry.Key, entry.Value))];
        return new ListNamespacesReply
        {
            NextPageToken = next,
            Namespaces = { await DescribeAsync(pool, page, cancellation) },
        };
    }

    /// <summary>Changes a namespace's quota. Volumes that are beyond it stay.</summary>
    /// <exception cref="VolumeException">There is no such namespace.</exception>
    public async Task<Namespace> SetAsync(SetNamespaceRequest request, Caller caller, CancellationToken cancellation)
    {
        (string pool, string name) = await RequirePoolAsync(request.Namespace, caller, cancellation);
        await caller.AnnounceAsync(context.Time, FindExcessAsync, cancellation);
        VolumeNamespace after = await Namespaces.ChangeNamespaceAsync(
            pool,
            name,
            before =>
                before with
                {
                    MostBytes = request.HasMaxSize ? LimitOf(request.MaxSize, "max_size") : before.MostBytes,
                    MostVolumes = request.HasMaxVolumes
                        ? LimitOf(request.MaxVolumes, "max_volumes")
                        : before.MostVolumes,
                },
            cancellation
        );
        return await DescribeAsync(after, cancellation);

        async Task<string?> FindExcessAsync(CancellationToken patience)
        {
            Namespace now = await GetAsync(new() { Namespace = request.Namespace }, caller, patience);
            return
                (request is { HasMaxSize: true, MaxSize: >= 0 } && now.Size > request.MaxSize)
                || (request is { HasMaxVolumes: true, MaxVolumes: >= 0 } && now.Volumes > request.MaxVolumes)
                ? $"namespace {pool}/{name} would be above its quota, so no volume could be created or grown in it"
                : null;
        }
    }

    /// <summary>Removes a namespace.</summary>
    /// <exception cref="VolumeException">It has volumes.</exception>
    public async Task<RemoveNamespaceReply> RemoveAsync(
        RemoveNamespaceRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        (string pool, string name) = await RequirePoolAsync(request.Namespace, caller, cancellation);
        try
        {
            PlannedChange change = await PlanAsync(ChangeKind.RemoveNamespace, pool, name, cancellation) with
            {
                Waiver = request.SkipUnreadable ? Waiver.Unreadable : Waiver.None,
            };
            await Namespaces.RemoveNamespaceAsync(
                pool,
                name,
                () => context.Dependents.SettleAsync(change, caller, cancellation),
                cancellation
            );
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.NotFound && !request.MustExist)
        {
            // It is gone, as the caller wants.
        }

        return new RemoveNamespaceReply();
    }

    private static long? LimitOf(long value, string field) =>
        value switch
        {
            NoLimit => null,
            >= 0 => value,
            _ => throw new ServiceException(ErrorCode.Invalid, $"{field} is 0 or more, or -1 for no limit"),
        };

    private static Namespace Describe(NamespaceUsage usage) =>
        new()
        {
            Name = usage.Namespace.Name,
            Pool = usage.Namespace.Pool,
            Volumes = usage.Volumes,
            Size = usage.Bytes,
            MaxVolumes = usage.Namespace.MostVolumes,
            MaxSize = usage.Namespace.MostBytes,
        };

    private async Task<Namespace> DescribeAsync(VolumeNamespace found, CancellationToken cancellation) =>
        (await DescribeAsync(found.Pool, [found], cancellation))[0];

    // The trash is the whole pool's, so it is read once for all.
    private async Task<List<Namespace>> DescribeAsync(
        string pool,
        VolumeNamespace[] all,
        CancellationToken cancellation
    )
    {
        HashSet<string> names = [.. all.Select(one => one.Name)];
        ILookup<(string?, HeldAs), long> removed = (
            await new SpaceOwners(context.Store).MeasureRemovedAsync(pool, names, cancellation)
        ).ToLookup(usage => (usage.Owner!.Volume.Namespace, usage.Owner.HeldAs), usage => usage.BilledBytes);
        var described = new List<Namespace>();
        foreach (VolumeNamespace found in all)
        {
            Namespace one = await DescribeVolumesAsync(found, cancellation);
            IEnumerable<long> trash = removed[(found.Name, HeldAs.Trash)];
            IEnumerable<long> parents = removed[(found.Name, HeldAs.RemovedParent)];
            (one.TrashVolumes, one.TrashBytes) = (trash.Count(), trash.Sum());
            (one.RemovedParents, one.RemovedParentBytes) = (parents.Count(), parents.Sum());
            described.Add(one);
        }

        return described;
    }

    private async Task<Namespace> DescribeVolumesAsync(VolumeNamespace found, CancellationToken cancellation)
    {
        Namespace described = Describe(await Namespaces.MeasureAsync(found, cancellation));
        ClusterMap map = context.Client.Map!;
        var subject = new WishSubject(WishKind.Namespace, map.FindPool(found.Pool)?.Id ?? 0, found.Name);
        if (map.TierWishes.Of(subject) is not TierWish.Auto and var wish)
        {
            described.TierWish = TierWishes.Text(wish);
        }

        return described;
    }

    private async Task<PlannedChange> PlanAsync(
        ChangeKind kind,
        string pool,
        string name,
        CancellationToken cancellation
    ) => new(kind, name, await context.Store.Directory.FindPoolAsync(new VolumeName(pool, ""), cancellation));

    private async Task<(string Pool, string Name)> RequirePoolAsync(
        string text,
        Caller caller,
        CancellationToken cancellation
    )
    {
        (string pool, string name) = NamespaceNames.Parse(text);
        await context.Rights.RequireAsync(caller, pool, null, Access.All, cancellation);
        return (pool, name);
    }
}
