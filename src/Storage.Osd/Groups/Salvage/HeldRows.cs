using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>What one OSD can read of some rows of an object, in whatever version it has.</summary>
/// <param name="Osd">The OSD.</param>
/// <param name="Version">Of what it has; Zero if nothing can be concluded from that.</param>
/// <param name="Shard">Which shard that is; 0 for a whole copy.</param>
/// <param name="Sound">A bit for each row that it could read, the lowest for the first.</param>
/// <param name="Data">All rows; empty if none is sound or guessed.</param>
internal sealed record HeldRows(OsdId Osd, PgVersion Version, int Shard, ulong Sound, BufferSegment Data)
{
    /// <summary>The most rows of one request.</summary>
    public const int MostRows = 64;

    /// <summary>The answer to a request for no rows, if the OSD has any version of the object.</summary>
    public ObjectDescription? Description { get; init; }

    /// <summary>A bit for each row that it could not read, and of which <see cref="Data"/> has a guess.</summary>
    public ulong Guessed { get; init; }

    /// <exception cref="MalformedDataException">It is no answer for these rows.</exception>
    public static HeldRows Decode(
        OsdId from,
        ref WireReader reader,
        BufferSegment data,
        RowRange rows,
        StripeLayout? layout
    )
    {
        var held = new HeldRows(from, reader.ReadPgVersion(), reader.ReadByte(), reader.ReadUInt64(), data)
        {
            Description = reader.ReadBoolean() ? ObjectDescription.Decode(ref reader, layout) : null,
            Guessed = reader.Remaining > 0 ? reader.ReadUInt64() : 0,
        };
        return held.Shard < (layout?.Shards ?? 1) && data.Length == ((held.Sound | held.Guessed) == 0 ? 0 : rows.Bytes)
            ? held
            : throw new MalformedDataException($"{data.Length} bytes of shard {held.Shard} for {rows.Count} rows");
    }

    public void Encode(WireWriter writer)
    {
        writer.WriteVersion(Version);
        writer.WriteByte((byte)Shard);
        writer.WriteUInt64(Sound);
        writer.WriteBoolean(Description is not null);
        Description?.Encode(writer);
        if (Guessed != 0)
        {
            writer.WriteUInt64(Guessed);
        }
    }

    /// <summary>Whether it could read a row, counted from the first one that was asked for.</summary>
    public bool IsSound(int index) => (Sound >> index & 1) != 0;

    public BufferSegment BlockAt(int index) => Data.Slice(index * StripeLayout.BlockBytes, StripeLayout.BlockBytes);
}
