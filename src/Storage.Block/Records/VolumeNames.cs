using System.Globalization;
using System.Text;
using Storage.Client;
using Storage.Cluster;

namespace Storage.Block;

/// <summary>Finds volumes' names by their ids; reads a pool's directory once.</summary>
/// <param name="client">The client.</param>
internal sealed class VolumeNames(IObjectClient client)
{
    private readonly Dictionary<long, Dictionary<string, VolumeName>> _pools = [];

    /// <summary>Finds a name.</summary>
    /// <param name="pool">The pool's id.</param>
    /// <param name="id">The volume's id.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The name, or the one that it had: if it is in the trash, or was removed and clones need it. Null if
    /// there is none.</returns>
    public async ValueTask<VolumeName?> FindAsync(long pool, string id, CancellationToken cancellation)
    {
        if (!_pools.TryGetValue(pool, out Dictionary<string, VolumeName>? names))
        {
            _pools[pool] = names = await ReadAsync(pool, cancellation);
        }

        return names.GetValueOrDefault(id);
    }

    private async ValueTask<Dictionary<string, VolumeName>> ReadAsync(long pool, CancellationToken cancellation)
    {
        ClusterMap map = await client.WaitForMapAsync(Epoch.None, cancellation);
        string poolName = map.FindPool(pool)?.Name ?? pool.ToString(CultureInfo.InvariantCulture);
        var names = new Dictionary<string, VolumeName>(StringComparer.Ordinal);
        foreach (
            (string key, byte[] value) in await client.ReadOmapAsync(
                pool,
                VolumeStore.Directory,
                $"list the volumes of pool {poolName}",
                cancellation
            )
        )
        {
            if (key.StartsWith(VolumeClones.KeptKeys, StringComparison.Ordinal))
            {
                names[key[VolumeClones.KeptKeys.Length..]] = new VolumeName(
                    poolName,
                    Encoding.UTF8.GetString(value.AsSpan(1))
                );
            }
            else if (TrashedVolume.Decode(new VolumeName(poolName, key), value) is { } trashed)
            {
                names[trashed.Id] = trashed.Name;
            }
            else if (!key.StartsWith('.'))
            {
                var name = new VolumeName(poolName, key);
                names[VolumeStore.DecodeEntry(name, value)] = name;
            }
        }

        return names;
    }
}
