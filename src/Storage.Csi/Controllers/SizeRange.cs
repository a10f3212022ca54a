using Storage.Block;

namespace Storage.Csi.Controllers;

/// <summary>The sizes in bytes that a caller accepts.</summary>
/// <param name="Required">The least; 0 if the caller names none.</param>
/// <param name="Limit">The most.</param>
internal readonly record struct SizeRange(long Required, long Limit)
{
    /// <summary>Leaves room for the header of an encrypted volume.</summary>
    public const long Largest = VolumeInfo.LargestSize - Usual;

    private const long Block = 4096;
    private const long MiB = 1 << 20;
    private const long Usual = 1 << 30;

    /// <exception cref="RpcException">A bound is negative, or the bounds contradict each other.</exception>
    public static SizeRange Of(CapacityRange? range) =>
        range switch
        {
            null => new(0, long.MaxValue),
            { RequiredBytes: < 0 } or { LimitBytes: < 0 } => throw CsiErrors.Invalid("a capacity cannot be negative"),
            { LimitBytes: 0 } => new(range.RequiredBytes, long.MaxValue),
            _ when range.LimitBytes < range.RequiredBytes => throw CsiErrors.Invalid(
                "limit_bytes is below required_bytes"
            ),
            _ => new(range.RequiredBytes, range.LimitBytes),
        };

    /// <summary>The least size of an empty volume: mkfs.xfs refuses less, and ext4 would have no journal.</summary>
    public static long SmallestFor(IEnumerable<VolumeAccess> uses, string? classFileSystem) =>
        uses.Select(use =>
                use.IsBlock ? Block
                : use.NeedsShare ? Volumes.ShareCreation.SmallestSize
                : (use.FileSystem ?? classFileSystem) == VolumeAccess.Xfs ? 300 * MiB
                : 16 * MiB
            )
            .Append(Block)
            .Max();

    public bool Contains(long size) => size >= Required && size <= Limit;

    /// <summary>The size of an empty volume; 1 GiB if the caller leaves the choice.</summary>
    public long ChooseNew(long smallest) =>
        Choose(Required > 0 ? smallest : Math.Max(smallest, Math.Min(Usual, Limit / Block * Block)));

    /// <summary>The smallest size in the range that is not below another: that one, or whole MiB, or whole blocks.
    /// </summary>
    /// <exception cref="RpcException">There is none.</exception>
    public long Choose(long least)
    {
        if (Required > Largest)
        {
            throw CsiErrors.OutOfRange($"a volume has at most {Largest} bytes, not {Required}");
        }

        long size = least >= Required ? least : RoundUp(RoundUp(MiB) <= Limit ? MiB : Block);
        return size <= Limit
            ? size
            : throw CsiErrors.OutOfRange($"this volume needs {size} bytes, but limit_bytes is {Limit}");
    }

    private long RoundUp(long unit) => (Required + unit - 1) / unit * unit;
}
