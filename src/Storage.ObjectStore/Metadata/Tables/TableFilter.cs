using Storage.Wire;

namespace Storage.ObjectStore.Metadata;

/// <summary>A Bloom filter in a table file: <c>{ line(64) } 255 0 probes(1) 0 0</c>. The lower half of a key's hash
/// chooses the line, and the upper half the bits in it.</summary>
internal static unsafe class TableFilter
{
    private const int LineBytes = 64;
    private const int Trailer = 5;
    private const int BitShift = 32 - 9; // a line has 2^9 bits
    private const uint NextProbe = 0x9E3779B9;

    /// <summary>The hash of a key, which is the same for all filters.</summary>
    public static ulong HashOf(ReadOnlySpan<byte> key)
    {
        fixed (byte* bytes = key)
        {
            return RocksLibrary.Hash64(bytes, (nuint)key.Length);
        }
    }

    /// <summary>False if the filter's keys surely do not include that of a hash.</summary>
    /// <exception cref="MalformedDataException">It is another kind of filter.</exception>
    public static bool MayContain(ReadOnlySpan<byte> filter, ulong hash)
    {
        TableBlock.Expect(filter is [_, .., 255, 0, >= 1 and <= 30, 0, 0] && filter.Length % LineBytes == Trailer);
        int index = (int)((uint)hash * (ulong)(filter.Length / LineBytes) >> 32);
        ReadOnlySpan<byte> line = filter.Slice(index * LineBytes, LineBytes);
        uint probe = (uint)(hash >> 32);
        for (int left = filter[^3]; left > 0; left--, probe *= NextProbe)
        {
            int bit = (int)(probe >> BitShift);
            if ((line[bit / 8] >> (bit % 8) & 1) == 0)
            {
                return false;
            }
        }

        return true;
    }
}
