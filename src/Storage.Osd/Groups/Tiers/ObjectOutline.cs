using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What a tier has of an object, as it tells a mover.
/// <code>version, size i64, snapshot set (bytes), count i32 (-1: unknown), count times (from i64, to i64)</code>
/// </summary>
/// <param name="Version">Of the live object or its tombstone, in the tier's own log; zero if there is neither.</param>
/// <param name="Size">Of the live object, in bytes.</param>
/// <param name="Set">Its clones and its record; a tombstone's if there is no live object.</param>
/// <param name="Written">What was written since the version that the mover named; null if the log does not
/// tell.</param>
internal sealed record ObjectOutline(PgVersion Version, long Size, SnapSet Set, List<TouchedRange>? Written)
{
    public TierRecord Record => Set.Record;

    /// <summary>Whether there is neither a live object nor a clone.</summary>
    public bool IsEmpty => Set.IsEmpty;

    /// <summary>Whether both have the same clones, so that they can differ only in the live object.</summary>
    public bool HasHistoryOf(ObjectOutline other) => Set.Encode().AsSpan().SequenceEqual(other.Set.Encode());

    public void Encode(WireWriter writer)
    {
        writer.WriteVersion(Version);
        writer.WriteInt64(Size);
        writer.WriteBytes(Set.Encode());
        writer.WriteInt32(Written?.Count ?? -1);
        foreach (TouchedRange range in Written ?? [])
        {
            writer.WriteInt64(range.From);
            writer.WriteInt64(range.To);
        }
    }

    public static ObjectOutline Decode(ReadOnlySpan<byte> packed)
    {
        var reader = new WireReader(packed);
        (PgVersion version, long size) = (reader.ReadPgVersion(), reader.ReadInt64());
        SnapSet set = SnapSet.Decode(reader.ReadBytes());
        int count = reader.ReadInt32();
        List<TouchedRange>? written = count < 0 ? null : [];
        for (; count > 0; count--)
        {
            written!.Add(new TouchedRange(reader.ReadInt64(), reader.ReadInt64()));
        }

        return new ObjectOutline(version, size, set, written);
    }
}
