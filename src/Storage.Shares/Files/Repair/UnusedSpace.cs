using Storage.Reactor;

namespace Storage.Files;

/// <summary>Ends the loss of bytes that a share does not need: free blocks and pages, the dead part of the log, and one
/// copy of a page or of the superblock. No client can write those bytes, and they fail every copy and backup of the
/// volume.</summary>
public sealed class UnusedSpace
{
    private const int BlockBytes = FileLimits.BlockBytes;

    private readonly MetadataStore _store;
    private readonly List<(long First, long End)> _freeZones = [];
    private readonly Dictionary<long, ZoneMap> _maps = [];
    private readonly List<(PagePointer Pointer, int Level)> _copied = [];
    private HashSet<long> _ofFreePages = [];
    private long _zones = long.MaxValue;

    private UnusedSpace(MetadataStore store) => _store = store;

    /// <summary>Says whether <see cref="RepairAsync"/> would do anything. The share may be served meanwhile.</summary>
    /// <inheritdoc cref="RepairAsync"/>
    public static async Task<bool> HasLossAsync(
        ShareDisk disk,
        TimeProvider time,
        IEnumerable<(long From, long To)> lost
    )
    {
        using ShareFileSystem mounted = await MountAsync(disk, time);
        return mounted.Parts.Store.Superblocks.LacksCopy
            || await FindAsync(mounted.Parts, lost) is not { Unused: [], Copies: [] };
    }

    /// <summary>Discards the unused blocks among the lost ones, and writes a lost copy of a page or of the
    /// superblock again. Nobody else may write to the volume meanwhile.</summary>
    /// <param name="disk">The volume.</param>
    /// <param name="time">The loop's clock.</param>
    /// <param name="lost">Bytes of the volume.</param>
    /// <exception cref="ShareDamagedException">It is not certain which blocks are unused. Nothing was changed.
    /// </exception>
    /// <exception cref="ShareStoppedException">The volume is gone, or may no longer be used.</exception>
    public static async Task RepairAsync(ShareDisk disk, TimeProvider time, IEnumerable<(long From, long To)> lost)
    {
        using ShareFileSystem mounted = await MountAsync(disk, time);
        (List<BlockRun> unused, List<(long Place, byte[] Page)> copies) = await FindAsync(mounted.Parts, lost);

        // An older superblock would lead to pages and batches that count as unused here.
        if (mounted.Parts.Store.Superblocks is { AreAlike: false, Current.Generation: > 0 } superblocks)
        {
            await superblocks.WriteAsync(superblocks.Current);
        }

        foreach (BlockRun[] some in unused.Chunk(16))
        {
            await Task.WhenAll(some.Select(disk.DiscardAsync));
        }

        foreach ((long place, byte[] bytes) in copies)
        {
            BufferSegment page = ShareDisk.Rent(TreePage.Bytes);
            try
            {
                bytes.CopyTo(page.Span);
                await mounted.Parts.Store.Space.WriteAsync(disk, place, page);
            }
            finally
            {
                page.Buffer!.Release();
            }
        }
    }

    private static ValueTask<ShareFileSystem> MountAsync(ShareDisk disk, TimeProvider time) =>
        ShareFileSystem.MountAsync(disk, new(time, new Random(0), new PageCache()) { IsReadOnly = true });

    private static async Task<(List<BlockRun> Unused, List<(long Place, byte[] Page)> Copies)> FindAsync(
        FileSystemParts parts,
        IEnumerable<(long From, long To)> lost
    )
    {
        var space = new UnusedSpace(parts.Store);
        await space.LoadAsync(parts.Allocator);
        var runs = new List<BlockRun>();
        var used = new HashSet<long>();
        foreach ((long from, long to) in lost)
        {
            for (long block = from / BlockBytes; block * BlockBytes < Math.Min(to, parts.Store.Disk.Size); block++)
            {
                if (!space.IsUnused(block))
                {
                    used.Add(block);
                    continue;
                }

                if (runs is [.., var last] && last.End == block && block % parts.Store.Layout.ZoneBlocks != 0)
                {
                    runs[^1] = last with { Count = last.Count + 1 };
                }
                else
                {
                    runs.Add(new(block, 1));
                }
            }
        }

        return (runs, await space.FindCopiesAsync(used));
    }

    private async Task<List<(long Place, byte[] Page)>> FindCopiesAsync(HashSet<long> lost)
    {
        var copies = new List<(long Place, byte[] Page)>();
        foreach ((PagePointer pointer, int level) in _copied)
        {
            if (
                _store.Space.BlocksOf(pointer.Block).Concat(_store.Space.BlocksOf(pointer.Copy)).Any(lost.Contains)
                && await _store.Loader.CompareCopiesAsync(pointer, level) is { } copy
            )
            {
                copies.Add(copy);
            }
        }

        return copies;
    }

    private async Task LoadAsync(ZoneAllocator allocator)
    {
        await _store.LoadSpaceAsync((pointer, level, _) => _copied.Add((pointer, level)));
        _copied.RemoveAll(page => page.Pointer.Copy == 0);
        _ofFreePages = [.. _store.Space.FreeBlocks()];
        await foreach ((byte[] key, byte[]? value) in _store.ScanAsync(TreeKeys.Of(TreeKeys.Share, default)[..^1]))
        {
            if (TreeKeys.KindOf(key) == KeyKind.FreeZones)
            {
                _freeZones.Add(allocator.DecodeFreeZones(new(key, value)));
            }
            else if (TreeKeys.KindOf(key) is KeyKind.SharedZone or KeyKind.PrivateZone)
            {
                ZoneMap map = allocator.DecodeMap(new(key, value));
                _maps[map.Zone] = map;
            }
            else if (TreeKeys.KindOf(key) == KeyKind.Totals)
            {
                _zones = ShareTotals.Decode(value).Zones;
            }
        }
    }

    private bool IsUnused(long block)
    {
        ShareLayout layout = _store.Layout;
        (long zone, long within) = Math.DivRem(block, layout.ZoneBlocks);
        if (zone < layout.FirstZone)
        {
            long inRing = (block * BlockBytes) - ShareLayout.Ring;
            long start = _store.Superblocks.Current.Log.Position;
            return inRing >= 0 && inRing < layout.RingBytes
                ? (inRing - (start % layout.RingBytes) + layout.RingBytes) % layout.RingBytes >= _store.LogEnd - start
                : block * BlockBytes is not (ShareLayout.FirstSuperblock or ShareLayout.SecondSuperblock);
        }

        return zone >= _zones
            || (~_freeZones.BinarySearch((zone, long.MaxValue)) - 1 is >= 0 and var at && zone < _freeZones[at].End)
            || _maps.GetValueOrDefault(zone)?.IsTaken((int)within) == false
            || _ofFreePages.Contains(block);
    }
}
