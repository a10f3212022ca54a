using System.Buffers.Binary;

namespace Storage.ObjectStore.Metadata;

/// <summary>A key with what every file's search needs of it, worked out once.</summary>
/// <param name="bytes">The key; not empty.</param>
internal readonly ref struct SoughtKey(ReadOnlySpan<byte> bytes)
{
    public ReadOnlySpan<byte> Bytes { get; } = bytes;

    /// <inheritdoc cref="KeyRanges.HeadOf"/>
    public UInt128 Head { get; } = KeyRanges.HeadOf(bytes);

    /// <inheritdoc cref="TableFilter.HashOf"/>
    public ulong Hash { get; } = TableFilter.HashOf(bytes);
}

/// <summary>Finds which of some neighbouring ranges a key lies in. The search runs over the keys' first 16 bytes, which
/// lie side by side in memory and nearly always decide. Immutable.</summary>
/// <param name="lastKeys">The highest key of each range, in ascending order.</param>
internal sealed class KeyRanges(byte[][] lastKeys)
{
    private const int HeadBytes = 16;
    private readonly UInt128[] _heads = Array.ConvertAll(lastKeys, static key => HeadOf(key));

    /// <summary>The first bytes of a key as a number. Of two keys, the one with the lower head is the lower.</summary>
    public static UInt128 HeadOf(ReadOnlySpan<byte> key)
    {
        Span<byte> head = stackalloc byte[HeadBytes];
        head.Clear();
        key[..Math.Min(key.Length, HeadBytes)].CopyTo(head);
        return BinaryPrimitives.ReadUInt128BigEndian(head);
    }

    /// <returns>The first range whose highest key is not below the key; -1 if there is none.</returns>
    public int Find(in SoughtKey key)
    {
        UInt128[] heads = _heads;
        (int low, int high) = (0, heads.Length);
        while (low < high)
        {
            int middle = (low + high) >>> 1;
            bool isBelow =
                heads[middle] == key.Head
                    ? key.Bytes.SequenceCompareTo(lastKeys[middle]) > 0
                    : heads[middle] < key.Head;
            (low, high) = isBelow ? (middle + 1, high) : (low, middle);
        }

        return low < heads.Length ? low : -1;
    }
}
