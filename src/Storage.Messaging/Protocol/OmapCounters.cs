using System.Buffers.Binary;

namespace Storage.Messaging;

/// <summary>The values of <see cref="OperationCode.AddToOmap"/>: 1 to 16 numbers, i64 each.</summary>
public static class OmapCounters
{
    private const int MostNumbers = 16;

    /// <summary>Adds numbers to those of an entry, one by one. A sum wraps around at the ends of its range.</summary>
    /// <param name="stored">The entry's value; empty if there is no entry.</param>
    /// <param name="amounts">What to add.</param>
    /// <returns>The new value, which is empty if all sums are zero. Null if the amounts are not 1 to 16 numbers, or the
    /// entry has another length.</returns>
    public static byte[]? Add(ReadOnlySpan<byte> stored, ReadOnlySpan<byte> amounts)
    {
        if (
            amounts.Length is 0 or > MostNumbers * sizeof(long)
            || amounts.Length % sizeof(long) != 0
            || (!stored.IsEmpty && stored.Length != amounts.Length)
        )
        {
            return null;
        }

        byte[] sums = amounts.ToArray();
        for (int at = 0; at < stored.Length; at += sizeof(long))
        {
            long before = BinaryPrimitives.ReadInt64LittleEndian(stored[at..]);
            long amount = BinaryPrimitives.ReadInt64LittleEndian(amounts[at..]);
            BinaryPrimitives.WriteInt64LittleEndian(sums.AsSpan(at), unchecked(before + amount));
        }

        return sums.AsSpan().ContainsAnyExcept((byte)0) ? sums : [];
    }
}
