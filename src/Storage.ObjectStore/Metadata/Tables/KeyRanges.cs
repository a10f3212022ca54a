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
internal sealed class KeyRanges
{
    private const int HeadBytes = 16;
    private readonly UInt128[] _heads;
    private readonly byte[] _keys; // one behind the other, so that the garbage collector has few objects to pass
    private readonly int[] _starts;

    /// <param name="lastKeys">The highest key of each range, in ascending order.</param>
    public KeyRanges(byte[][] lastKeys)
    {
        _heads = Array.ConvertAll(lastKeys, static key => HeadOf(key));
        _keys = new byte[lastKeys.Sum(static key => key.Length)];
        _starts = new int[lastKeys.Length + 1];
        for (int i = 0; i < lastKeys.Length; i++)
        {
            lastKeys[i].CopyTo(_keys, _starts[i]);
            _starts[i + 1] = _starts[i] + lastKeys[i].Length;
        }
    }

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
                    ? key.Bytes.SequenceCompareTo(_keys.AsSpan(_starts[middle].._starts[middle + 1])) > 0
                    : heads[middle] < key.Head;
            (low, high) = isBelow ? (middle + 1, high) : (low, middle);
        }

        return low < heads.Length ? low : -1;
    }
}
