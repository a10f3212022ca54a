using Storage.Block;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// The snapshot that a clone was made of: it shows what the clone has not written to. Attribute <c>parent</c> of the
/// clone's header object: version u8, pool i64, volume's id (string), snapshot u64, overlap i64.
/// </summary>
/// <param name="PoolId">The parent's pool.</param>
/// <param name="VolumeId">The parent volume's id.</param>
/// <param name="SnapshotId">Its snapshot; 0 for a volume without a name that never changes, the clone's own copy of
/// what its parent was.</param>
/// <param name="Overlap">Bytes from the clone's beginning that the parent shows. Never grows, but by a rollback: what
/// was cut off once comes back as zeroes.</param>
public sealed record VolumeParent(long PoolId, string VolumeId, ulong SnapshotId, long Overlap)
{
    internal const string Attribute = "parent";

    /// <summary>Attribute with a parent that a clone has left, and that does not know it yet.</summary>
    internal const string FormerAttribute = "former_parent";

    private const byte FormatVersion = 1;

    /// <summary>It belongs to the clone alone: nobody else's snapshot is needed.</summary>
    public bool IsOwnCopy => SnapshotId == 0;

    internal static byte[] Encode(VolumeParent? parent)
    {
        if (parent is null)
        {
            return [];
        }

        var writer = new WireWriter(64);
        writer.WriteByte(FormatVersion);
        writer.WriteInt64(parent.PoolId);
        writer.WriteString(parent.VolumeId);
        writer.WriteUInt64(parent.SnapshotId);
        writer.WriteInt64(parent.Overlap);
        return writer.ToArray();
    }

    internal static VolumeParent? Decode(VolumeName volume, ReadOnlySpan<byte> packed)
    {
        if (packed.IsEmpty)
        {
            return null;
        }

        var reader = new WireReader(packed);
        reader.ReadVersion(FormatVersion, $"parent of volume {volume}");
        var parent = new VolumeParent(reader.ReadInt64(), reader.ReadString(), reader.ReadUInt64(), reader.ReadInt64());
        reader.ExpectEnd();
        return parent.Overlap is >= 0 and <= VolumeInfo.LargestSize
            ? parent
            : throw new MalformedDataException($"volume {volume} has {parent}");
    }
}
