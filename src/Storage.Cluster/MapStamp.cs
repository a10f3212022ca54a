using Storage.Wire;

namespace Storage.Cluster;

/// <summary>Identifies one map. An epoch alone does not, because monitors that were restored from an older copy give
/// out the same epochs again. <see cref="ClusterMap.Contradicts"/> compares a stamp with a map.</summary>
/// <param name="Epoch">The map's epoch.</param>
/// <param name="ModifiedUnixMilliseconds">When the map was made; 0 if its holder does not say.</param>
/// <param name="Branch">The map's <see cref="MapLineage.Branch"/>.</param>
public readonly record struct MapStamp(Epoch Epoch, long ModifiedUnixMilliseconds, ulong Branch)
{
    /// <summary>Writes the three fields as u32, i64 and u64.</summary>
    public void Encode(WireWriter writer)
    {
        writer.WriteUInt32(Epoch.Value);
        writer.WriteInt64(ModifiedUnixMilliseconds);
        writer.WriteUInt64(Branch);
    }

    /// <summary>Reads what <see cref="Encode"/> has written.</summary>
    public static MapStamp Decode(ref WireReader reader) =>
        new(new Epoch(reader.ReadUInt32()), reader.ReadInt64(), reader.ReadUInt64());

    /// <summary>Whether the stamp is known to be of another map than the one of its epoch that was made at the given
    /// time.</summary>
    public bool WasNotMadeAt(long unixMilliseconds) =>
        ModifiedUnixMilliseconds != 0 && ModifiedUnixMilliseconds != unixMilliseconds;
}
