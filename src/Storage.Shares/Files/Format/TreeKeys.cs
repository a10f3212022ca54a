using System.Buffers.Binary;

namespace Storage.Files;

/// <summary>What an entry of the tree holds. The numbers are stored.</summary>
internal enum KeyKind : byte
{
    // These belong to the whole share.

    /// <summary>No suffix: the <see cref="ShareTotals"/>.</summary>
    Totals = 1,

    /// <summary>The zone behind a run of free zones: the run's first zone, i64.</summary>
    FreeZones = 2,

    /// <summary>A partly used zone for small files: a bit for each block, set if the block is taken.</summary>
    SharedZone = 3,

    /// <summary>The same for a zone that one large file is expected to fill.</summary>
    PrivateZone = 4,

    /// <summary>The first of some blocks that hold the tree's pages: their number, i64.</summary>
    PageRun = 5,

    /// <summary>The first of some blocks that are taken, but in no file yet or any more: their number, i64.</summary>
    Unmapped = 6,

    /// <summary>A file that was removed or cut, and still has something to be freed: no value.</summary>
    Orphan = 7,

    /// <summary>The name of a client that may reclaim its state: one byte of marks, and a note.</summary>
    Client = 8,

    /// <summary>A ring and a slot: one of the <see cref="CallReceipts"/>. Since format level 7.</summary>
    Receipt = 9,

    /// <summary>The first block of a <see cref="Files.ScatteredPage"/>: its other blocks, i64 each. Only in a
    /// redundant share.</summary>
    ScatteredPage = 10,

    // These belong to a file.

    /// <summary>No suffix: the <see cref="Files.Inode"/>.</summary>
    Inode = 16,

    /// <summary>No suffix: the beginning of a file whose first block has no extent, or a link's target. Of the owner
    /// <see cref="TreeKeys.Apart"/>, the suffix is the file's number.</summary>
    Inline = 17,

    /// <summary>An extended attribute's name, a zero, and the number of a part, u8: that part of the value.</summary>
    Attribute = 18,

    /// <summary>The block of the file behind a <see cref="FileExtent"/>: that extent.</summary>
    Extent = 19,

    /// <summary>A name in a directory: the file's number u64, and the entry's cookie u64.</summary>
    Name = 20,

    /// <summary>An entry's cookie: the file's number u64, and the name.</summary>
    Cookie = 21,
}

/// <summary>
/// The keys of a share's tree: the owner's number u64, the <see cref="KeyKind"/> u8, and a number u64 or a name.
/// Numbers in keys are big-endian, so that they sort; those in values are little-endian.
/// </summary>
internal static class TreeKeys
{
    /// <summary>The owner of what belongs to the whole share.</summary>
    public const ulong Share = 0;

    /// <summary>The owner of long inline data, which listings would have to read if it lay between the files' records.
    /// </summary>
    public const ulong Apart = ulong.MaxValue;

    /// <summary>The bytes of owner and kind.</summary>
    public const int PrefixBytes = 9;

    public static byte[] Of(ulong owner, KeyKind kind) => Of(owner, kind, []);

    public static byte[] Of(ulong owner, KeyKind kind, ulong number)
    {
        Span<byte> suffix = stackalloc byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64BigEndian(suffix, number);
        return Of(owner, kind, suffix);
    }

    public static byte[] Of(ulong owner, KeyKind kind, ReadOnlySpan<byte> suffix)
    {
        var key = new byte[PrefixBytes + suffix.Length];
        BinaryPrimitives.WriteUInt64BigEndian(key, owner);
        key[PrefixBytes - 1] = (byte)kind;
        suffix.CopyTo(key.AsSpan(PrefixBytes));
        return key;
    }

    public static byte[] OfShare(KeyKind kind, long number) => Of(Share, kind, (ulong)number);

    /// <summary>Whether a key, or the bound of a page, lies among the data of small files.</summary>
    public static bool IsApart(ReadOnlySpan<byte> key) => key.Length >= sizeof(ulong) && OwnerOf(key) == Apart;

    public static ulong OwnerOf(ReadOnlySpan<byte> key) => BinaryPrimitives.ReadUInt64BigEndian(key);

    public static KeyKind KindOf(ReadOnlySpan<byte> key) => (KeyKind)key[PrefixBytes - 1];

    public static ReadOnlySpan<byte> SuffixOf(ReadOnlySpan<byte> key) => key[PrefixBytes..];

    /// <summary>The number that ends a key. It is not negative, and can be counted on from.</summary>
    /// <exception cref="ShareDamagedException">The key has no such number.</exception>
    public static long NumberOf(ReadOnlySpan<byte> key) =>
        key.Length == PrefixBytes + sizeof(long)
        && BinaryPrimitives.ReadInt64BigEndian(SuffixOf(key)) is >= 0 and < long.MaxValue and var number
            ? number
            : throw Malformed(key);

    /// <summary>A value that is one number.</summary>
    public static byte[] Pack(long number)
    {
        var value = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(value, number);
        return value;
    }

    /// <summary>Reads what <see cref="Pack"/> wrote.</summary>
    /// <exception cref="ShareDamagedException">The value has another length.</exception>
    public static long Unpack(TreeEntry entry) =>
        entry.Value.Length == sizeof(long)
            ? BinaryPrimitives.ReadInt64LittleEndian(entry.Value)
            : throw Malformed(entry.Key);

    public static ShareDamagedException Malformed(ReadOnlySpan<byte> key) =>
        new(
            OwnerOf(key) is Share or Apart
                ? $"an entry of the kind {KindOf(key)} is malformed"
                : $"an entry of the kind {KindOf(key)} of file {OwnerOf(key)} is malformed"
        );
}
