using Storage.Block;
using Storage.Cluster;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// Checks headers that a tenant could write. An OSD judges each attribute alone, so whether they fit together shows
/// only when they are read. A change compares the header with what was read and encoded again, and is retried until
/// that holds. A header in any other form would keep a gateway at it for ever, so it counts as damaged.
/// </summary>
internal static class TenantHeaders
{
    /// <summary>Checks a header that was just decoded. Volumes without a namespace's tag cost nothing.</summary>
    /// <exception cref="MalformedDataException">No release writes such a header.</exception>
    public static void Check(VolumeInfo info, Dictionary<string, byte[]> attributes, ClusterMap? map)
    {
        if (!VolumeObjects.TryParseId(info.Id, out ulong id) || map?.Tenants.OriginOf(info.PoolId, id) is null)
        {
            return;
        }

        IReadOnlyList<VolumeSnapshot> snapshots = info.Snapshots.All;
        if (
            !info.EncodeHeader().AsSpan().SequenceEqual(attributes[VolumeInfo.HeaderAttribute])
            || !info.Snapshots.Encode().AsSpan().SequenceEqual(attributes[VolumeSnapshots.Attribute])
            || snapshots.DistinctBy(snapshot => snapshot.Name).Count() != snapshots.Count
        )
        {
            throw new MalformedDataException(
                $"the header of volume {info.Name} has features or snapshots that no release writes"
            );
        }
    }
}
