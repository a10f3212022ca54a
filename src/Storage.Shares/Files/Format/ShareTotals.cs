using System.Runtime.InteropServices;

namespace Storage.Files;

/// <summary>The counters of a share, stored in this order as 64 bits each.</summary>
/// <param name="NextNumber">The number of the next new file.</param>
/// <param name="Files">The files that have a record, directories and orphans included.</param>
/// <param name="Zones">The zone behind the last one that the allocator knows.</param>
/// <param name="FreeBlocks">The blocks that nothing has taken.</param>
/// <param name="Incarnation">The incarnation under which the recorded clients came.</param>
internal readonly record struct ShareTotals(long NextNumber, long Files, long Zones, long FreeBlocks, long Incarnation)
{
    private const int Fields = 5;
    private static readonly byte[] s_key = TreeKeys.Of(TreeKeys.Share, KeyKind.Totals);

    /// <exception cref="ShareDamagedException">The record is missing or malformed.</exception>
    public static ShareTotals Read(TreeTransaction transaction) =>
        transaction.TryGet(s_key, out ReadOnlySpan<byte> value)
            ? Decode(value)
            : throw new ShareDamagedException("the share's counters are missing");

    /// <exception cref="ShareDamagedException">The record is malformed.</exception>
    public static ShareTotals Decode(ReadOnlySpan<byte> value) =>
        value.Length == Fields * sizeof(long)
        && MemoryMarshal.Cast<byte, long>(value) is [var next, var files, var zones, var free, var incarnation]
        && next is >= (long)Inode.FirstNumber and < long.MaxValue - 1
        && zones is >= 0 and <= FileLimits.LargestFile / FileLimits.BlockBytes
        && free is >= 0 and <= FileLimits.LargestFile / FileLimits.BlockBytes
            ? new(next, files, zones, free, incarnation)
            : throw TreeKeys.Malformed(s_key);

    public void Write(TreeTransaction transaction) =>
        transaction.Put(
            s_key,
            MemoryMarshal.AsBytes<long>([NextNumber, Files, Zones, FreeBlocks, Incarnation]).ToArray()
        );
}
