using System.Globalization;

namespace Storage.Cluster;

/// <summary>
/// How an erasure-coded pool lays an object out. The object is cut into units, which go to the data shards in turn; a
/// stripe is one unit of each. A shard keeps its units one behind the other, in blocks of 4 KiB. The blocks with the
/// same number in all shards are a row, and a row's parity blocks are computed from its data blocks.
/// <code>
///             shard 0   shard 1   parity 2          2+1, with units of two blocks
/// row 0       block 0   block 2   f(0, 2)
/// row 1       block 1   block 3   f(1, 3)
/// row 2       block 4   block 6   f(4, 6)
/// </code>
/// </summary>
/// <param name="DataShards">k, from <see cref="FewestDataShards"/> to <see cref="MostDataShards"/>.</param>
/// <param name="ParityShards">m, from 1 to <see cref="MostParityShards"/>.</param>
/// <param name="UnitBytes">A power of two from <see cref="BlockBytes"/> to <see cref="LargestUnitBytes"/>.</param>
public sealed record StripeLayout(int DataShards, int ParityShards, int UnitBytes = StripeLayout.DefaultUnitBytes)
{
    /// <summary>Bytes of a block: the unit of checksums, of holes and of parity.</summary>
    public const int BlockBytes = 4096;

    /// <summary>Small reads and writes meet one data shard, and a MiB is whole stripes for 2, 4, 8 and 16 of
    /// them.</summary>
    public const int DefaultUnitBytes = 64 << 10;

    /// <summary>The largest <see cref="UnitBytes"/>.</summary>
    public const int LargestUnitBytes = 256 << 10;

    /// <summary>The smallest k.</summary>
    public const int FewestDataShards = 2;

    /// <summary>The largest k.</summary>
    public const int MostDataShards = 16;

    /// <summary>The largest m.</summary>
    public const int MostParityShards = 4;

    /// <summary>The largest k + m.</summary>
    public const int MostShards = MostDataShards + MostParityShards;

    /// <summary>The longest object, in bytes. Every shard keeps a map of all of an object's blocks.</summary>
    public const long LargestObjectBytes = 128L << 20;

    /// <summary>k + m. Shards are numbered from 0, the data shards first.</summary>
    public int Shards => DataShards + ParityShards;

    /// <summary>Whether all numbers are within their ranges.</summary>
    public bool IsValid =>
        DataShards is >= FewestDataShards and <= MostDataShards
        && ParityShards is >= 1 and <= MostParityShards
        && UnitBytes is >= BlockBytes and <= LargestUnitBytes
        && int.IsPow2(UnitBytes);

    /// <summary>Blocks of a unit.</summary>
    public int UnitBlocks => UnitBytes / BlockBytes;

    /// <summary>Data blocks of a stripe.</summary>
    public int StripeBlocks => UnitBlocks * DataShards;

    /// <summary>Reads a code as operators write it, for example <c>4+2</c>.</summary>
    /// <returns>Null for a text of another form. The numbers may be out of range (<see cref="IsValid"/>).</returns>
    public static StripeLayout? Parse(string text) =>
        text.Split('+') is [var data, var parity]
        && ushort.TryParse(data, NumberStyles.None, CultureInfo.InvariantCulture, out ushort dataShards)
        && ushort.TryParse(parity, NumberStyles.None, CultureInfo.InvariantCulture, out ushort parityShards)
            ? new StripeLayout(dataShards, parityShards)
            : null;

    /// <summary>How many blocks hold the first bytes of an object.</summary>
    /// <param name="bytes">From 0 to <see cref="LargestObjectBytes"/>.</param>
    public static int BlocksOf(long bytes) => (int)((bytes + BlockBytes - 1) / BlockBytes);

    /// <summary>The data shard that holds a block of an object.</summary>
    public int ShardOf(int block) => block / UnitBlocks % DataShards;

    /// <summary>The row that holds a block of an object.</summary>
    public int RowOf(int block) => (block / StripeBlocks * UnitBlocks) + (block & (UnitBlocks - 1));

    /// <summary>The block of an object that a data shard holds in a row.</summary>
    public int BlockAt(int shard, int row) =>
        (row / UnitBlocks * StripeBlocks) + (shard * UnitBlocks) + (row & (UnitBlocks - 1));

    /// <summary>The shortest range of rows in which a shard has all that depends on some blocks of an object.</summary>
    /// <param name="shard">A data or a parity shard.</param>
    /// <param name="first">The first block.</param>
    /// <param name="end">The block behind the last one.</param>
    public RowRange RowsOf(int shard, int first, int end)
    {
        if (shard < DataShards)
        {
            return new RowRange(RowsBefore(shard, first), RowsBefore(shard, end));
        }

        if (end == first + 1)
        {
            int row = RowOf(first);
            return new RowRange(row, row + 1);
        }

        RowRange all = default;
        for (int data = 0; data < DataShards; data++)
        {
            all = all.Hull(RowsOf(data, first, end));
        }

        return all;
    }

    /// <summary>As operators write it, for example <c>4+2</c>.</summary>
    public override string ToString() => FormattableString.Invariant($"{DataShards}+{ParityShards}");

    private int RowsBefore(int shard, int block) =>
        (block / StripeBlocks * UnitBlocks) + Math.Clamp((block % StripeBlocks) - (shard * UnitBlocks), 0, UnitBlocks);
}

/// <summary>Rows of a <see cref="StripeLayout"/>, half-open.</summary>
/// <param name="First">The first row.</param>
/// <param name="End">The row behind the last one.</param>
public readonly record struct RowRange(int First, int End)
{
    /// <summary>How many rows these are.</summary>
    public int Count => End - First;

    /// <summary>Whether there are none.</summary>
    public bool IsEmpty => End <= First;

    /// <summary>Where they begin in a shard, in bytes.</summary>
    public long Offset => (long)First * StripeLayout.BlockBytes;

    /// <summary>What they take in one shard.</summary>
    public int Bytes => Count * StripeLayout.BlockBytes;

    /// <summary>The shortest range that holds both.</summary>
    public RowRange Hull(RowRange other) =>
        IsEmpty ? other
        : other.IsEmpty ? this
        : new RowRange(Math.Min(First, other.First), Math.Max(End, other.End));

    /// <summary>The rows that both have; may be empty.</summary>
    public RowRange Overlap(RowRange other) => new(Math.Max(First, other.First), Math.Min(End, other.End));

    /// <summary>Whether it has all rows of another range.</summary>
    public bool Covers(RowRange other) => First <= other.First && other.End <= End;
}
