using Storage.Block;
using Storage.Client;
using Storage.Cluster;

namespace Storage.Gateway;

/// <summary>Holds clients' capabilities against volumes, by the newest cluster map.</summary>
/// <param name="client">Follows the map.</param>
internal sealed class VolumeRights(IObjectClient client)
{
    /// <summary>The map that decides. Rights can change only when this becomes another object.</summary>
    public ClusterMap? Map => client.Map;

    /// <summary>The refusal for a client without the right. It does not tell whether the volume exists.</summary>
    public static NotAllowedException Refusal(Principal who, string volume) =>
        new($"{who.Name} may not use volume {volume}; see 'storage auth ls'");

    /// <summary>What an identity may do with a volume of this name, whether one exists or not.</summary>
    public Access AccessOf(Principal who, VolumeName volume) => AccessOf(who, Map?.FindPool(volume.Pool), volume);

    /// <summary>What an identity may do with a volume that was found. Its pool may have another name by now.</summary>
    public Access AccessOf(Principal who, VolumeInfo volume) =>
        AccessOf(who, Map?.FindPool(volume.PoolId), volume.Name);

    /// <summary>Whether a name may be looked up for an identity. A pool that this map does not know may be a new one.
    /// </summary>
    public bool MayLookUp(Principal who, VolumeName volume) =>
        who == Principal.Inside
        || (
            Map is { } map
            && (
                map.FindPool(volume.Pool) is null ? who.RightsIn(map) is not null : AccessOf(who, volume) != Access.None
            )
        );

    private Access AccessOf(Principal who, PoolInfo? pool, VolumeName volume) =>
        who == Principal.Inside ? Access.All
        : pool is null ? Access.None
        : who.RightsIn(Map!)?.OnVolumes(pool, volume.Namespace) ?? Access.None;
}
