namespace Storage.Files;

/// <summary>Checks that each block of a share is either free or used once. Its memory grows with the zones that are
/// partly used, and by a number for each zone that several runs have filled.</summary>
internal sealed class BlockCheck(FileSystemParts parts, ProblemList problems)
{
    private readonly ShareLayout _layout = parts.Store.Layout;
    private readonly List<(long First, long End)> _freeZones = [];
    private readonly Dictionary<long, ZoneMap> _stored = [];
    private readonly Dictionary<long, ZoneMap> _partlyUsed = [];
    private readonly HashSet<long> _full = [];
    private long _usedBlocks;

    /// <summary>Takes an entry of the tree if it is about blocks.</summary>
    /// <exception cref="ShareDamagedException">The entry is malformed.</exception>
    public bool TryAdd(TreeEntry entry)
    {
        switch (TreeKeys.OwnerOf(entry.Key) == TreeKeys.Share ? TreeKeys.KindOf(entry.Key) : default)
        {
            case KeyKind.FreeZones:
                (long First, long End) zones = parts.Allocator.DecodeFreeZones(entry);
                problems.Expect(_freeZones is not [.., var last] || last.End < zones.First, () =>
                    $"two runs of free zones meet at zone {zones.First}"
                );
                _freeZones.Add(zones);
                return true;
            case KeyKind.SharedZone or KeyKind.PrivateZone:
                ZoneMap map = parts.Allocator.DecodeMap(entry);
                problems.Expect(_stored.TryAdd(map.Zone, map), () => $"zone {map.Zone} has two bitmaps");
                return true;
            case KeyKind.PageRun or KeyKind.Unmapped:
                Use(BlockRun.Decode(entry, _layout, parts.Store.Disk.Size));
                return true;
            case KeyKind.ScatteredPage:
                ScatteredPage.Decode(entry, _layout, parts.Store.Disk.Size).Runs.ToList().ForEach(Use);
                return true;
            default:
                return false;
        }
    }

    public void Use(BlockRun run)
    {
        long zone = run.Start / _layout.ZoneBlocks;
        _usedBlocks += run.Count;
        ZoneMap map = _partlyUsed.GetValueOrDefault(zone)
            ?? new(zone, KeyKind.SharedZone, new byte[_layout.ZoneBlocks / 8]);
        if (_full.Contains(zone) || !map.TrySet((int)(run.Start % _layout.ZoneBlocks), run.Count, isTaken: true))
        {
            problems.Add($"a block between {run.Start} and {run.End} is used twice");
        }
        else if (map.IsFull)
        {
            _partlyUsed.Remove(zone);
            _full.Add(zone);
        }
        else
        {
            _partlyUsed[zone] = map;
        }
    }

    /// <summary>Compares what is used with what the allocator says.</summary>
    /// <returns>The number of used blocks.</returns>
    public long Finish(ShareTotals? totals)
    {
        foreach (long zone in _stored.Keys.Union(_partlyUsed.Keys).Order())
        {
            problems.Expect(
                _stored.TryGetValue(zone, out ZoneMap? stored)
                    && _partlyUsed.TryGetValue(zone, out ZoneMap? used)
                    && stored.Bits.AsSpan().SequenceEqual(used.Bits),
                () => $"the bitmap of zone {zone} does not say which blocks are used"
            );
        }

        foreach (long zone in _full.Concat(_partlyUsed.Keys).Where(IsFree).Order())
        {
            problems.Add($"zone {zone} is both used and free");
        }

        if (totals is { Zones: var end, FreeBlocks: var free })
        {
            long zones = end - _layout.FirstZone;
            long known = _freeZones.Sum(run => run.End - run.First) + _full.Count + _partlyUsed.Count;
            problems.Expect(known == zones, () => $"it has {zones} zones, and {known} are used or free");
            long left = (zones * _layout.ZoneBlocks) - _usedBlocks;
            problems.Expect(free == left, () => $"it counts {free} free blocks, and has {left}");
            problems.Expect(end <= parts.Store.Disk.Size / _layout.ZoneBytes, () =>
                "its volume is shorter than it was"
            );
        }

        return _usedBlocks;
    }

    private bool IsFree(long zone) =>
        ~_freeZones.BinarySearch((zone, long.MaxValue)) - 1 is >= 0 and var index && zone < _freeZones[index].End;
}
