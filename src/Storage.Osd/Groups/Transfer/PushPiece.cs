using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>A range that is not sent: the receiver clones it from the same place of a version that it has.</summary>
internal readonly record struct KeptRange(HeldVersion Base, DataExtent Extent);

/// <summary>
/// The body of an <see cref="OsdMessageType.Push"/>. A refusal and a removal end behind the flags.
/// <code>
/// object, version, flags u8, sending u64, number i32
/// with the flag Based: an older version of the same object, count i32, (offset i64, length i64) each
/// size i64; attributes, omap entries and (offset i64, length i64) of the data, each list behind its count i32
/// from level 6 on: compared i32, count i32, (snapshot u64, version, offset i64, length i64) each
/// </code>
/// </summary>
/// <param name="Object">A live object or a clone.</param>
/// <param name="Version">Its version; Zero in a removal.</param>
/// <param name="Flags">See <see cref="PushFlags"/>.</param>
internal sealed record PushPiece(ObjectId Object, PgVersion Version, byte Flags)
{
    /// <summary>The most kept ranges of a piece. Each becomes a step of the receiver's transaction.</summary>
    public const int MostKept = 512;

    private const int ExtentBytes = 16;

    /// <summary>The sender's number for this attempt to send the object.</summary>
    public ulong Sending { get; init; }

    /// <summary>Counts the pieces of that attempt from 0.</summary>
    public int Number { get; init; }

    /// <summary>The length of the whole copy or shard.</summary>
    public long Size { get; init; }

    public IReadOnlyList<KeyValuePair<string, ReadOnlyMemory<byte>>> Attributes { get; init; } = [];

    public List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>> Omap { get; init; } = [];

    /// <summary>Where the message's data goes.</summary>
    public List<DataExtent> Extents { get; init; } = [];

    public List<KeptRange> Kept { get; init; } = [];

    /// <inheritdoc cref="TransferPlan.Compared"/>
    public int Compared { get; init; }

    /// <summary>Whether the receiver has all of the object after this piece, or has removed it.</summary>
    public bool IsLast => Has(PushFlags.Last | PushFlags.Remove);

    public bool HasContent => !Has(PushFlags.Refused | PushFlags.Remove);

    public bool Has(byte anyFlag) => (Flags & anyFlag) != 0;

    /// <summary>Reads and checks a piece. It refers to none of the message's memory afterwards.</summary>
    /// <exception cref="MalformedDataException">It is cut short, or names bytes that no object has.</exception>
    public static PushPiece Decode(ref WireReader reader, int dataBytes)
    {
        var piece = new PushPiece(ObjectId.Decode(ref reader), reader.ReadPgVersion(), reader.ReadByte());
        if (!piece.HasContent)
        {
            return piece;
        }

        (ulong sending, int number) = (reader.ReadUInt64(), reader.ReadInt32());
        if (piece.Has(PushFlags.Based))
        {
            var older = new HeldVersion(piece.Object.Snapshot, reader.ReadPgVersion());
            piece.Kept.AddRange(ReadExtents(ref reader).Select(extent => new KeptRange(older, extent)));
        }

        long size = Checked(0, reader.ReadInt64()).Length;
        var attributes = new List<KeyValuePair<string, ReadOnlyMemory<byte>>>();
        for (int i = reader.ReadCount(8); i > 0; i--)
        {
            attributes.Add(new(reader.ReadString(), reader.ReadBytes().ToArray()));
        }

        for (int i = reader.ReadCount(8); i > 0; i--)
        {
            piece.Omap.Add(new(reader.ReadBytes().ToArray(), reader.ReadBytes().ToArray()));
        }

        piece.Extents.AddRange(ReadExtents(ref reader));
        (int compared, int kept) =
            reader.Remaining > 0
                ? (reader.ReadInt32(), reader.ReadCount(HeldVersion.PackedBytes + ExtentBytes))
                : (0, 0);
        long bytes = piece.Extents.Sum(extent => extent.Length);
        if (bytes > dataBytes || kept > MostKept)
        {
            throw new MalformedDataException(
                $"a piece of {piece.Object} names {bytes} bytes and {kept} kept ranges, and has {dataBytes} bytes"
            );
        }

        for (; kept > 0; kept--)
        {
            piece.Kept.Add(new KeptRange(HeldVersion.Decode(ref reader), ReadExtent(ref reader)));
        }

        return piece with
        {
            Sending = sending,
            Number = number,
            Size = size,
            Attributes = attributes,
            Compared = compared,
        };
    }

    /// <summary>Writes the piece as OSDs of a format level read it.</summary>
    public void Encode(WireWriter writer, byte level)
    {
        bool isBased = level < FormatLevel.SharedHistories && Kept.Count > 0;
        Object.Encode(writer);
        writer.WriteVersion(Version);
        writer.WriteByte((byte)(Flags | (isBased ? PushFlags.Based : 0)));
        if (!HasContent)
        {
            return;
        }

        writer.WriteUInt64(Sending);
        writer.WriteInt32(Number);
        if (isBased)
        {
            Invariant.Holds(Number == 0 && Kept.TrueForAll(kept => kept.Base.Snapshot == Object.Snapshot));
            writer.WriteVersion(Kept[0].Base.Version);
            writer.WriteInt32(Kept.Count);
            Kept.ForEach(kept => WriteExtent(writer, kept.Extent));
        }

        writer.WriteInt64(Size);
        WriteMetadata(writer);
        writer.WriteInt32(Extents.Count);
        Extents.ForEach(extent => WriteExtent(writer, extent));
        if (level >= FormatLevel.SharedHistories)
        {
            writer.WriteInt32(Compared);
            writer.WriteInt32(Kept.Count);
            foreach ((HeldVersion held, DataExtent extent) in Kept)
            {
                held.Encode(writer);
                WriteExtent(writer, extent);
            }
        }
    }

    private void WriteMetadata(WireWriter writer)
    {
        writer.WriteInt32(Attributes.Count);
        foreach ((string name, ReadOnlyMemory<byte> value) in Attributes)
        {
            writer.WriteString(name);
            writer.WriteBytes(value.Span);
        }

        writer.WriteInt32(Omap.Count);
        foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in Omap)
        {
            writer.WriteBytes(key.Span);
            writer.WriteBytes(value.Span);
        }
    }

    private static void WriteExtent(WireWriter writer, DataExtent extent)
    {
        writer.WriteInt64(extent.Offset);
        writer.WriteInt64(extent.Length);
    }

    private static List<DataExtent> ReadExtents(ref WireReader reader)
    {
        var extents = new List<DataExtent>();
        for (int i = reader.ReadCount(ExtentBytes); i > 0; i--)
        {
            extents.Add(ReadExtent(ref reader));
        }

        return extents;
    }

    private static DataExtent ReadExtent(ref WireReader reader) => Checked(reader.ReadInt64(), reader.ReadInt64());

    private static DataExtent Checked(long offset, long length) =>
        offset >= 0 && length >= 0 && offset <= StoreLimits.LargestObject - length
            ? new DataExtent(offset, length)
            : throw new MalformedDataException($"a copy of an object has {length} bytes at {offset}");
}
