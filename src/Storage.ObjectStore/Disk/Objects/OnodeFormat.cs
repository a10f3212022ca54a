using System.Buffers.Binary;
using System.Text;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Database value of an object: <c>version(1) number(8) omap number(8) omap persisted(1) size(8) chunks(4)
/// attributes(4) { name, value }</c>. A small object's value ends with a copy of its only chunk's
/// (<see cref="ChunkFormat"/>), which saves a second lookup.
/// </summary>
/// <remarks>
/// Releases 1.0 and 1.3 ignore the copy. Their checkpoints write an object's value anew, without a copy, whenever one
/// of its chunks changes. Only their repair of a damaged store can leave a stale copy, which fsck names.
/// </remarks>
internal static class OnodeFormat
{
    private const byte Version = 1;
    private const int ChunksAt = 26;
    private const int LargestWithCopy = 64 << 10; // bytes of the object; the copy then takes 20 to 160
    private static readonly string[] s_letters = [.. Enumerable.Range(0, 128).Select(static code => $"{(char)code}")];

    public static void Write(WireWriter writer, Onode onode)
    {
        writer.Clear();
        writer.WriteByte(Version);
        writer.WriteUInt64(onode.Number);
        writer.WriteUInt64(onode.OmapNumber);
        writer.WriteBoolean(onode.OmapPersisted);
        writer.WriteInt64(onode.Size);
        writer.WriteInt32(onode.PersistedChunks);
        writer.WriteInt32(onode.Attributes.All.Length);
        foreach ((string name, byte[] value) in onode.Attributes.All)
        {
            writer.WriteString(name);
            writer.WriteBytes(value);
        }
    }

    /// <summary>The chunk of which a copy should follow the object's value; null for none.</summary>
    public static Chunk? FindChunkToCopy(Onode onode) =>
        onode is { Size: <= LargestWithCopy, PersistedChunks: <= 1, Chunks: [{ OverlayMask: 0 } only] } ? only : null;

    public static ulong ReadNumber(ReadOnlySpan<byte> value) => BinaryPrimitives.ReadUInt64LittleEndian(value[1..]);

    /// <summary>The number that an object's chunks are stored under, and how many have to be looked up there. Zeroes
    /// for a value that is empty or of another version.</summary>
    public static (ulong Number, int Chunks) PeekBlockMap(ReadOnlySpan<byte> value)
    {
        if (value.Length < ChunksAt + (2 * sizeof(int)) || value[0] != Version)
        {
            return default;
        }

        int chunks = BinaryPrimitives.ReadInt32LittleEndian(value[ChunksAt..]);
        return (ReadNumber(value), chunks == 1 && HasCopy(value[(ChunksAt + sizeof(int))..]) ? 0 : chunks);
    }

    private static bool HasCopy(ReadOnlySpan<byte> attributes)
    {
        long fields = 2L * BinaryPrimitives.ReadUInt32LittleEndian(attributes);
        long at = sizeof(int);
        for (; fields > 0 && at + sizeof(int) <= attributes.Length; fields--)
        {
            at += sizeof(int) + (long)BinaryPrimitives.ReadUInt32LittleEndian(attributes[(int)at..]);
        }

        return fields == 0 && at < attributes.Length;
    }

    /// <summary>Fills an empty entry, but for its chunks.</summary>
    /// <returns>The copy of its only chunk's value; empty if there is none.</returns>
    /// <exception cref="MalformedDataException">The value is damaged.</exception>
    public static ReadOnlySpan<byte> Read(ReadOnlySpan<byte> value, Onode onode)
    {
        var reader = new WireReader(value);
        reader.ReadVersion(Version, "object metadata");
        onode.Exists = true;
        onode.Number = reader.ReadUInt64();
        onode.OmapNumber = reader.ReadUInt64();
        onode.OmapPersisted = reader.ReadBoolean();
        onode.Size = reader.ReadInt64();
        onode.PersistedChunks = reader.ReadInt32();
        for (int left = reader.ReadCount(8); left > 0; left--)
        {
            string name = NameOf(reader.ReadBytes());
            if (onode.Attributes.Find(name) is not null)
            {
                throw new MalformedDataException($"object metadata names the attribute '{name}' twice");
            }

            onode.Attributes.Set(name, reader.ReadBytes());
        }

        return reader.Remaining == 0 || onode.PersistedChunks == 1
            ? value[^reader.Remaining..]
            : throw new MalformedDataException($"object metadata has {reader.Remaining} bytes too many");
    }

    // The attributes of nearly all objects have the same few names, each of one letter.
    private static string NameOf(ReadOnlySpan<byte> name) =>
        name is [< 128] ? s_letters[name[0]] : Encoding.UTF8.GetString(name);
}
