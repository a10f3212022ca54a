using Microsoft.Extensions.Logging;
using Storage.Block;
using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Csi.Controllers;

/// <summary>A pool, or a namespace in it.</summary>
internal sealed record Place(string Pool, string? Namespace)
{
    /// <summary>What the names of its volumes begin with in the pool.</summary>
    public string Prefix => Namespace is null ? "" : Namespace + "/";

    public VolumeName Name(string name) => new(Pool, Prefix + name);
}

/// <summary>What one call of the controller works with; used on the services' loop.</summary>
internal sealed record ControllerCall(
    ClusterServices Services,
    CsiOptions Options,
    ILogger Log,
    CancellationToken Cancellation
)
{
    public VolumeStore Store => Services.Context.Store;

    /// <summary>The driver itself, whose identity the OSDs and monitors judge.</summary>
    public Caller Caller => Caller.Self with { Warn = warning => Log.LogWarning("{Warning}", warning) };

    /// <summary>Finds a volume in any state, also a deleted one that only keeps its snapshots.</summary>
    /// <returns>Null if there is none, or if it is in the trash.</returns>
    public async Task<VolumeInfo?> FindAsync(VolumeId id) =>
        await Store.Lookup.FindAsync(id.Uuid, Cancellation) is { IsInTrash: false } found ? found.Info : null;

    /// <summary>Finds a volume that has not been deleted.</summary>
    /// <exception cref="RpcException">There is none.</exception>
    public async Task<VolumeInfo> GetAsync(VolumeId id) =>
        await FindAsync(id) is { } volume && !StoredNames.IsDeleted(volume)
            ? volume
            : throw CsiErrors.NotFound($"there is no volume {id}");

    /// <summary>Finds a volume as one of its snapshots shows it; null unless that snapshot is ready.</summary>
    public async Task<VolumeInfo?> FindAsync(SnapshotId id) =>
        await FindAsync(id.Volume) is { IsRemoving: false } volume
        && volume.Snapshots.Find(id.Name) is { State: SnapshotState.Ready }
            ? SnapshotViews.AtSnapshot(volume, id.Name)
            : null;

    /// <summary>The same for a request's text.</summary>
    /// <exception cref="RpcException">The text is empty, or there is no such snapshot.</exception>
    public async Task<VolumeInfo> GetSnapshotAsync(string text, string field = "snapshot_id") =>
        (SnapshotId.TryParse(text, field) is { } id ? await FindAsync(id) : null)
        ?? throw CsiErrors.NotFound($"there is no snapshot {CsiErrors.Quote(text)}");

    /// <summary>Where the driver's identity may write volumes, in the order of their names. A whole pool stands for
    /// its namespaces too.</summary>
    public async Task<List<Place>> ListPlacesAsync()
    {
        ClusterMap map = await Store.Client.WaitForMapAsync(Epoch.None, Cancellation);
        Capabilities? rights = Own.RightsIn(map);
        IEnumerable<string?> namespaces = rights?.Items.Select(item => item.Namespace).Distinct() ?? [];
        IEnumerable<Place> places =
            from pool in map.VisiblePools
            where VolumeName.IsListed(pool)
            from inside in rights?.OnVolumes(pool, null) == Access.All ? [null] : namespaces
            where rights?.OnVolumes(pool, inside) == Access.All
            select new Place(pool.Name, inside);
        return [.. places.OrderBy(place => $"{place.Pool} {place.Prefix}", StringComparer.Ordinal)];
    }

    /// <summary>Where the driver keeps its groups: in its default place, or else in the first pool that it may write.
    /// </summary>
    /// <returns>Null for an identity with namespaces only, which the cluster allows no groups.</returns>
    public async Task<Place?> FindHomeAsync()
    {
        List<Place> pools = (await ListPlacesAsync()).FindAll(place => place.Namespace is null);
        return pools.Exists(place => place.Pool == Options.Pool)
            ? new Place(Options.Pool, Options.Namespace)
            : pools.FirstOrDefault();
    }

    /// <summary>Refuses unless the driver's identity may write a place.</summary>
    public ValueTask RequireAsync(Place place) =>
        Services.Context.Rights.RequireAsync(new Caller(Own), place.Pool, place.Namespace, Access.All, Cancellation);

    /// <summary>Refuses a pool that holds something else than volumes, which only rights would keep the driver from.
    /// </summary>
    public async Task RequirePoolOfVolumesAsync(string name)
    {
        ClusterMap map = await Store.Client.WaitForMapAsync(Epoch.None, Cancellation);
        if (map.FindPool(name) is { } pool && !ProtectedPools.TakesVolumes(pool))
        {
            throw ClassParameters.Wrong("pool", name, "it is not for volumes; name a pool with the application block");
        }
    }

    /// <summary>Gives a snapshot's refusal the code for a limit, if it came because a volume has no room for another
    /// one. The services call that request invalid.</summary>
    public async Task RefuseAtSnapshotLimitAsync(Exception refusal, IEnumerable<VolumeId> volumes)
    {
        foreach (VolumeId id in CsiErrors.CodeOf(refusal) == StatusCode.InvalidArgument ? volumes : [])
        {
            if (await FindAsync(id) is { } volume && VolumeGuards.IsAtSnapshotLimit(volume))
            {
                throw CsiErrors.Of(StatusCode.ResourceExhausted, refusal.Message);
            }
        }
    }

    private Principal Own => Store.Client.Identity ?? Caller.Self.Principal;
}
