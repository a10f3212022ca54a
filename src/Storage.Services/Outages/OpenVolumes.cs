using Storage.Block;
using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Names clients that have volumes open, for the warning before a change.</summary>
internal static class OpenVolumes
{
    private const int MostNamed = 3;
    private const int PageSize = 512;

    /// <summary>Names the first few in some pools, and reads no further then.</summary>
    /// <param name="store">The volumes.</param>
    /// <param name="pools">The pools.</param>
    /// <param name="isHit">Chooses among the gateways that have a volume open.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="remark">What is said of each use of a volume or snapshot; null for nothing.</param>
    /// <returns>Null if there are none.</returns>
    public static async Task<string?> NameAsync(
        VolumeStore store,
        IEnumerable<PoolInfo> pools,
        Func<VolumeInfo, VolumeOpener, bool> isHit,
        CancellationToken cancellation,
        Func<VolumeUse, VolumeName, string>? remark = null
    )
    {
        var found = new List<string>();
        foreach (
            PoolInfo pool in pools.Where(pool =>
                !ProtectedPools.IsReserved(store.Client.Map!, pool.Name, pool.Application)
            )
        )
        {
            for (string? after = ""; after is not null && found.Count <= MostNamed; )
            {
                (IReadOnlyList<ListedVolume> volumes, after) = await store.Listing.ReadPageAsync(
                    pool.Name,
                    "",
                    after,
                    PageSize,
                    cancellation
                );
                found.AddRange(
                    volumes
                        .Select(one => one.Info)
                        .OfType<VolumeInfo>()
                        .SelectMany(one => Of(one, opener => isHit(one, opener), remark))
                );
            }
        }

        return Join(found);
    }

    /// <summary>The same for one volume.</summary>
    public static string? Name(VolumeInfo volume, Func<VolumeOpener, bool> isHit) => Join([.. Of(volume, isHit, null)]);

    /// <summary>Joins the first few names; null if there are none.</summary>
    public static string? Join(IReadOnlyList<string> names) =>
        names.Count == 0
            ? null
            : string.Join("; ", names.Take(MostNamed)) + (names.Count > MostNamed ? "; and more" : "");

    private static IEnumerable<string> Of(
        VolumeInfo volume,
        Func<VolumeOpener, bool> isHit,
        Func<VolumeUse, VolumeName, string>? remark
    ) =>
        from opener in volume.Openers.All.Where(isHit)
        let name = volume.Name with
        {
            Snapshot = volume.Snapshots.All.FirstOrDefault(one => one.Id == opener.Snapshot)?.Name,
        }
        let said = VolumeUse.Join(VolumeUse.Of(volume, [opener]), use => remark?.Invoke(use, name))
        select $"volume {volume.Name} is open by {opener.Describe()}{(said is null ? "" : $" ({said})")}";
}
