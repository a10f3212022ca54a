using Storage.Block;
using Storage.Cluster;

namespace Storage.Volumes;

/// <summary>A target's record together with what it exports.</summary>
/// <param name="Volume">The volume with its present name, at the snapshot if one is exported.</param>
/// <param name="Record">The record.</param>
public sealed record StoredTarget(VolumeInfo Volume, TargetRecord Record)
{
    /// <summary>What it exports.</summary>
    public TargetId Id => TargetId.Of(Volume);

    /// <summary>Its IQN or NQN.</summary>
    public string Name => Id.NameFor(Record.Protocol);

    /// <summary>Whether a host is served. One that a tenant has added is not, once that tenant may not write to the
    /// volume any more. Otherwise an identity that was withdrawn would keep the data through its host.</summary>
    public bool Serves(TargetHost host, ClusterMap map) =>
        host.AddedBy is null
        || (
            map.FindPool(Volume.PoolId) is { } pool
            && map.Security.Entities.GetValueOrDefault(host.AddedBy) is var adder
            && host.WasAddedBy(adder)
            && adder.Rights.OnVolumes(pool, Volume.Name.Namespace) == Access.All
        );
}
