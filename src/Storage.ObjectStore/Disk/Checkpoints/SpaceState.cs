using Storage.ObjectStore.Metadata;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// The sums of the space map as a checkpoint stores them: <c>version(1) store state(4 + n) units(8) allocated(8)
/// unreferenced records(4) overlaid records(4) pools(4) { pool(8) original bytes(8) stored bytes(8) }</c>.
/// </summary>
/// <param name="Checkpoint">The value of the <see cref="StoreState"/> that was written with it. Releases up to 1.3
/// pass over the space map and write another store state, which shows that the map is out of date.</param>
/// <param name="Units">Of the disk.</param>
/// <param name="Allocated">Units that the pages count as taken, the unreferenced ones among them.</param>
/// <param name="UnreferencedRecords">How many records of <see cref="SpaceRecord.Unreferenced"/> there are.</param>
/// <param name="OverlaidRecords">How many records of <see cref="SpaceRecord.Overlaid"/> there are.</param>
/// <param name="Compressed">What is compressed, by pool.</param>
internal sealed record SpaceState(
    byte[] Checkpoint,
    long Units,
    long Allocated,
    int UnreferencedRecords,
    int OverlaidRecords,
    IReadOnlyDictionary<long, CompressionFigures> Compressed
)
{
    /// <summary>What an operator can do about a damaged space map.</summary>
    public const string Remedy = "'storage store fsck --repair' counts the space anew";

    private const byte Version = 1;

    /// <summary>Reads the one that belongs to the last checkpoint.</summary>
    /// <param name="at">A view of the database; is moved.</param>
    /// <returns>Null if there is none, or an earlier release has made a checkpoint since.</returns>
    /// <exception cref="MalformedDataException">It is damaged.</exception>
    public static SpaceState? Find(MetadataIterator at)
    {
        SpaceState? state = at.TrySeek(MetadataKeys.SpaceState) ? Read(at.Value) : null;
        return at.TrySeek(MetadataKeys.State) && at.Value.SequenceEqual(state?.Checkpoint) ? state : null;
    }

    public static SpaceState Read(ReadOnlySpan<byte> value)
    {
        var reader = new WireReader(value);
        reader.ReadVersion(Version, "state of the space map");
        var compressed = new Dictionary<long, CompressionFigures>();
        var state = new SpaceState(
            reader.ReadBytes().ToArray(),
            reader.ReadInt64(),
            reader.ReadInt64(),
            reader.ReadInt32(),
            reader.ReadInt32(),
            compressed
        );
        for (int left = reader.ReadCount(3 * sizeof(long)); left > 0; left--)
        {
            compressed[reader.ReadInt64()] = new CompressionFigures(reader.ReadInt64(), reader.ReadInt64());
        }

        reader.ExpectEnd();
        return state;
    }

    public void Write(WireWriter writer)
    {
        writer.Clear();
        writer.WriteByte(Version);
        writer.WriteBytes(Checkpoint);
        writer.WriteInt64(Units);
        writer.WriteInt64(Allocated);
        writer.WriteInt32(UnreferencedRecords);
        writer.WriteInt32(OverlaidRecords);
        writer.WriteInt32(Compressed.Count);
        foreach ((long pool, CompressionFigures figures) in Compressed)
        {
            writer.WriteInt64(pool);
            writer.WriteInt64(figures.OriginalBytes);
            writer.WriteInt64(figures.StoredBytes);
        }
    }
}
