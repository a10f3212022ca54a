namespace Storage.Files;

/// <summary>
/// Takes and frees blocks, within transactions. A zone is in a run of free zones, or has a bitmap, or else is full. So
/// the entries grow with the gaps, and not with the share's size. Small files share zones. Each further zone of a large
/// file gets a zone of its own with every block at its natural offset, so that its extents merge in whatever order it
/// is written.
/// </summary>
internal sealed class ZoneAllocator(ShareLayout layout, ShareDisk disk)
{
    private const int ZonesForAGoodFit = 8;
    private const int ZonesForAnyFit = 64;

    private readonly int _zoneBlocks = layout.ZoneBlocks;
    private long _lastShared; // only a hint, so a transaction that runs again may have moved it

    /// <summary>Takes blocks for a file: as many as follow each other, and none only if the share is full.</summary>
    /// <param name="transaction">The transaction.</param>
    /// <param name="wanted">The most blocks. With a natural offset, they must end within the zone.</param>
    /// <param name="goal">The block that would be best; 0 for none.</param>
    /// <param name="naturalOffset">The offset in a zone of the file's own; -1 for a small file.</param>
    public BlockRun Take(TreeTransaction transaction, int wanted, long goal, int naturalOffset)
    {
        BlockRun run =
            goal != 0 ? TakeAt(transaction, goal, wanted)
            : naturalOffset >= 0 ? TakeFreeZone(transaction, KeyKind.PrivateZone, naturalOffset, wanted)
            : default;
        run = run.IsEmpty ? TakeGap(transaction, KeyKind.SharedZone, wanted, wanted, ZonesForAGoodFit) : run;
        run = run.IsEmpty ? TakeFreeZone(transaction, KeyKind.SharedZone, 0, wanted) : run;
        return run.IsEmpty ? TakeAnyGap(transaction, wanted, unit: 1) : run;
    }

    /// <summary>Takes blocks for the tree's pages: as many as are wanted if a zone is free, and else a gap that
    /// holds a page. It looks for that only in some zones.</summary>
    public BlockRun TakeForPages(TreeTransaction transaction, int wanted)
    {
        BlockRun run =
            wanted < _zoneBlocks ? TakeGap(transaction, KeyKind.SharedZone, wanted, wanted, ZonesForAGoodFit) : default;
        run = run.IsEmpty ? TakeFreeZone(transaction, KeyKind.SharedZone, 0, wanted) : run;
        return run.IsEmpty ? TakeAnyGap(transaction, wanted, TreePage.Blocks) : run;
    }

    /// <summary>Takes so many blocks from any gaps.</summary>
    /// <exception cref="ShareDamagedException">The zones that are partly used have fewer.</exception>
    public List<long> TakeSingles(TreeTransaction transaction, int count)
    {
        var blocks = new List<long>();
        while (blocks.Count < count)
        {
            BlockRun run = TakeAnyGap(transaction, count - blocks.Count, unit: 1);
            blocks.AddRange(
                run.IsEmpty
                    ? throw new ShareDamagedException("it counts free blocks that it does not have")
                    : Enumerable.Sequence(run.Start, run.End - 1, 1)
            );
        }

        return blocks;
    }

    /// <exception cref="ShareDamagedException">One of the blocks is free already.</exception>
    public void Free(TreeTransaction transaction, BlockRun run)
    {
        long zone = run.Start / _zoneBlocks;
        ZoneMap map = Find(transaction, zone) ?? ZoneMap.Full(zone, _zoneBlocks);
        if (
            (TryFindFreeZones(transaction, zone, out long first, out _) && first <= zone)
            || zone >= ShareTotals.Read(transaction).Zones
            || !map.TrySet((int)(run.Start % _zoneBlocks), run.Count, isTaken: false)
        )
        {
            throw new ShareDamagedException($"block {run.Start} is both used and free");
        }

        map.Save(transaction);
        if (map.IsEmpty)
        {
            AddFreeZones(transaction, zone, zone + 1);
        }

        CountFree(transaction, run.Count);
    }

    /// <summary>Adds the zones that the volume has gained.</summary>
    /// <exception cref="ShareDamagedException">The volume has lost zones.</exception>
    public void Grow(TreeTransaction transaction)
    {
        ShareTotals totals = ShareTotals.Read(transaction);
        long zones = disk.Size / layout.ZoneBytes;
        if (zones < totals.Zones || totals.Zones < layout.FirstZone)
        {
            throw new ShareDamagedException($"it has {totals.Zones} zones, and its volume has room for {zones}");
        }

        if (zones > totals.Zones)
        {
            (totals with { Zones = zones }).Write(transaction);
            AddFreeZones(transaction, totals.Zones, zones);
            CountFree(transaction, (zones - totals.Zones) * _zoneBlocks);
        }
    }

    /// <summary>Reads an entry of the kind <see cref="KeyKind.FreeZones"/>.</summary>
    /// <exception cref="ShareDamagedException">The zones do not lie in the volume.</exception>
    public (long First, long End) DecodeFreeZones(TreeEntry entry) =>
        (TreeKeys.Unpack(entry), TreeKeys.NumberOf(entry.Key)) is var (first, end)
        && first >= layout.FirstZone
        && first < end
        && end <= disk.Size / layout.ZoneBytes
            ? (first, end)
            : throw TreeKeys.Malformed(entry.Key);

    /// <summary>Reads an entry of the kind <see cref="KeyKind.SharedZone"/> or <see cref="KeyKind.PrivateZone"/>.
    /// </summary>
    /// <exception cref="ShareDamagedException">It is no bitmap of one of the volume's zones.</exception>
    public ZoneMap DecodeMap(TreeEntry entry) =>
        TreeKeys.NumberOf(entry.Key) is var zone
        && zone >= layout.FirstZone
        && zone < disk.Size / layout.ZoneBytes
        && entry.Value.Length * 8 == _zoneBlocks
            ? new ZoneMap(zone, TreeKeys.KindOf(entry.Key), entry.Value.ToArray())
            : throw TreeKeys.Malformed(entry.Key);

    private static void CountFree(TreeTransaction transaction, long blocks)
    {
        ShareTotals totals = ShareTotals.Read(transaction);
        (totals with { FreeBlocks = Math.Max(0, totals.FreeBlocks + blocks) }).Write(transaction);
    }

    // Finds the first run of free zones that ends behind a zone.
    private bool TryFindFreeZones(TreeTransaction transaction, long zone, out long first, out long end)
    {
        bool isFound = transaction.TrySeek(TreeKeys.OfShare(KeyKind.FreeZones, zone + 1), out TreeEntry entry);
        (first, end) = isFound ? DecodeFreeZones(entry) : default;
        return isFound;
    }

    private void AddFreeZones(TreeTransaction transaction, long first, long end)
    {
        if (TryFindFreeZones(transaction, first - 1, out long before, out long beforeEnd) && beforeEnd == first)
        {
            transaction.Delete(TreeKeys.OfShare(KeyKind.FreeZones, first));
            first = before;
        }

        end = TryFindFreeZones(transaction, end, out long after, out long afterEnd) && after == end ? afterEnd : end;
        transaction.Put(TreeKeys.OfShare(KeyKind.FreeZones, end), TreeKeys.Pack(first));
    }

    private ZoneMap? Find(TreeTransaction transaction, long zone)
    {
        foreach (KeyKind kind in (ReadOnlySpan<KeyKind>)[KeyKind.SharedZone, KeyKind.PrivateZone])
        {
            byte[] key = TreeKeys.OfShare(kind, zone);
            if (transaction.TryGet(key, out ReadOnlySpan<byte> bits))
            {
                return DecodeMap(new TreeEntry(key, bits));
            }
        }

        return null;
    }

    private BlockRun TakeAt(TreeTransaction transaction, long block, int wanted)
    {
        int offset = (int)(block % _zoneBlocks);
        return Find(transaction, block / _zoneBlocks) is { } map && map.CountFree(offset, wanted) is > 0 and var count
            ? Mark(transaction, map, offset, count)
            : default;
    }

    private BlockRun TakeFreeZone(TreeTransaction transaction, KeyKind kind, int offset, int wanted)
    {
        if (!TryFindFreeZones(transaction, 0, out long zone, out long end))
        {
            return default;
        }

        byte[] key = TreeKeys.OfShare(KeyKind.FreeZones, end);
        if (zone + 1 < end)
        {
            transaction.Put(key, TreeKeys.Pack(zone + 1));
        }
        else
        {
            transaction.Delete(key);
        }

        var map = new ZoneMap(zone, kind, new byte[_zoneBlocks / 8]);
        return Mark(transaction, map, offset, Math.Min(wanted, _zoneBlocks - offset));
    }

    private BlockRun TakeAnyGap(TreeTransaction transaction, int wanted, int unit) =>
        TakeGap(transaction, KeyKind.SharedZone, wanted, unit, ZonesForAnyFit) is { IsEmpty: false } run
            ? run
            : TakeGap(transaction, KeyKind.PrivateZone, wanted, unit, ZonesForAnyFit);

    // Takes a multiple of the unit. The search begins at the zone that was last used, and wraps around once.
    private BlockRun TakeGap(TreeTransaction transaction, KeyKind kind, int wanted, int unit, int zones)
    {
        long start = _lastShared;
        for ((long next, bool hasWrapped) = (start, false); zones > 0; zones--)
        {
            if (!transaction.TrySeek(TreeKeys.OfShare(kind, next), out TreeEntry entry))
            {
                (next, zones, hasWrapped) = (0, hasWrapped ? 0 : zones + 1, true);
                continue;
            }

            ZoneMap map = DecodeMap(entry);
            if (hasWrapped && map.Zone >= start)
            {
                break;
            }

            if (map.FindGap(unit) is >= 0 and var offset)
            {
                return Mark(transaction, map, offset, map.CountFree(offset, wanted) / unit * unit);
            }

            next = map.Zone + 1;
        }

        return default;
    }

    private BlockRun Mark(TreeTransaction transaction, ZoneMap map, int offset, int count)
    {
        map.TrySet(offset, count, isTaken: true);
        map.Save(transaction);
        CountFree(transaction, -count);
        _lastShared = map.Kind == KeyKind.SharedZone ? map.Zone : _lastShared;
        return new BlockRun((map.Zone * _zoneBlocks) + offset, count);
    }
}
