using System.Numerics;
using Storage.Invariants;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Which 4 KiB units of the data region are in use, and how many references each has. The counts lie in pages, which
/// checkpoints write to the database and <see cref="SpacePages"/> caches. Only a summary of each page is always in
/// memory. A call that needs a page which is not cached blocks for it; <see cref="NeedsPage"/> tells beforehand. Loop
/// only.
/// </summary>
internal sealed class SpaceMap
{
    /// <summary>The most units that a map can have: 512 TiB.</summary>
    public const long MostUnits = (1L << 37) - (1 << 16);

    private readonly SpaceSummary _summary;
    private readonly SpacePages _pages;
    private readonly SpaceChanges _changes;
    private readonly FreeSpaceCursor _large;
    private readonly FreeSpaceCursor _small;

    /// <summary>A map whose units are numbered from 1. <see cref="Resume"/> has to follow.</summary>
    /// <param name="units">How many.</param>
    /// <param name="first">Where to begin to give them out.</param>
    /// <param name="summary">Of all pages.</param>
    /// <param name="pages">Their cache.</param>
    /// <param name="fetcher">Reads the pages that are to be filled next.</param>
    /// <param name="changes">Is told of a page before it changes.</param>
    public SpaceMap(
        long units,
        long first,
        SpaceSummary summary,
        SpacePages pages,
        SpacePageFetcher fetcher,
        SpaceChanges changes
    )
    {
        (Units, _summary, _pages, _changes) = (units, summary, pages, changes);
        _large = new FreeSpaceCursor(summary, pages, fetcher, first);
        _small = new FreeSpaceCursor(summary, pages, fetcher, first);
    }

    public long Units { get; }

    public long Allocated { get; private set; }

    /// <summary>Units taken for data that is not in its object's map yet.</summary>
    public long Unplaced { get; private set; }

    /// <summary>True while somewhere 64 units in a row are free, from a multiple of 64 on.</summary>
    public bool HasFreeStretches => _summary.BestGrade <= SpaceSummary.LastWithStretches;

    /// <summary>The share of the free units, 0 to 1, that lie in pages which are free as a whole.</summary>
    public double UnbrokenShare =>
        (double)_summary.CountOf(SpaceSummary.Empty) * SpacePage.Units / Math.Max(1, Units - Allocated);

    /// <summary>Numbers whose lower 32 bits are 0 are never given to data: block maps keep these bits apart, where 0
    /// stands for a hole.</summary>
    public static bool IsReserved(long unit) => (uint)unit == 0;

    /// <summary>The pages of a map with so many units.</summary>
    public static int PagesOf(long units) => SpacePage.PageOf(units) + 1;

    /// <summary>The numbers that pages count as taken though they are no units: the reserved ones, and those behind
    /// the last unit.</summary>
    public static IEnumerable<UnitRun> Unusable(long units)
    {
        for (long unit = 0; unit <= units; unit += 1L << 32)
        {
            yield return new UnitRun(unit, 1);
        }

        long behind = ((long)PagesOf(units) * SpacePage.Units) - units - 1;
        if (behind > 0)
        {
            yield return new UnitRun(units + 1, behind);
        }
    }

    /// <summary>At a mount, once the summary is read: goes on from the last checkpoint's pages.</summary>
    /// <param name="units">The units that the disk had then; it may have grown since.</param>
    /// <param name="allocated">Those that were in use.</param>
    public void Resume(long units, long allocated)
    {
        if (units != Units)
        {
            foreach (UnitRun run in Unusable(units))
            {
                Clear(run.Start, run.Count);
            }

            AddUnusable();
        }

        Allocated = allocated;
    }

    /// <summary>Takes the numbers that are <see cref="Unusable"/>, in a map that does not have them yet.</summary>
    public void AddUnusable()
    {
        foreach (UnitRun run in Unusable(Units))
        {
            Add(run.Start, run.Count);
        }
    }

    /// <summary>So many units were taken before their object's map refers to them.</summary>
    public void CountUnplaced(long units) => Unplaced += units;

    /// <summary>So many units are in their object's map now, or free again.</summary>
    public void CountPlaced(long units) => Unplaced -= units;

    /// <summary>Takes a run of free units for a large write, behind the last one if that is free.</summary>
    /// <param name="wanted">The most units that are needed.</param>
    /// <param name="start">The first one.</param>
    /// <returns>Length of the run; 0 if nothing is free.</returns>
    public uint Allocate(uint wanted, out long start) => Allocate(_large, wanted, out start);

    /// <summary>Takes a run of free units for small writes. They lie apart from large ones, since they are soon
    /// overwritten here and there.</summary>
    /// <param name="wanted">The most units that are needed.</param>
    /// <param name="start">The first one.</param>
    /// <returns>Length of the run; 0 if nothing is free.</returns>
    public uint AllocateRoomy(uint wanted, out long start) => Allocate(_small, wanted, out start);

    /// <summary>Adds a reference to each unit of a run, taking those that were free.</summary>
    /// <returns>How many were free.</returns>
    public long AddReferences(long start, long count)
    {
        ExpectUnits(start, count);
        long taken = Add(start, count);
        Allocated += taken;
        return taken;
    }

    /// <summary>Drops a reference.</summary>
    /// <returns>True if it was the last: the unit stays taken until <see cref="Free"/>.</returns>
    public bool DropReference(long unit)
    {
        if (IsExclusive(unit))
        {
            return true;
        }

        SpacePage page = Change(SpacePage.PageOf(unit));
        page.Drop(SpacePage.StretchOf(unit), 1UL << (int)(unit % SpacePage.StretchUnits));
        _summary.Set(page.Index, SpaceSummary.Of(page));
        return false;
    }

    /// <summary>True if a unit in use has one reference only.</summary>
    public bool IsExclusive(long unit)
    {
        int index = SpacePage.PageOf(unit);
        return !_summary.HasShared(index)
            || (_pages.Get(index).Shared(SpacePage.StretchOf(unit)) >> (int)(unit % SpacePage.StretchUnits) & 1) == 0;
    }

    /// <summary>Makes units available whose last reference was dropped.</summary>
    public void Free(long start, long count = 1)
    {
        ExpectUnits(start, count);
        Clear(start, count);
        Allocated -= count;
    }

    public bool IsUsed(long unit)
    {
        int index = SpacePage.PageOf(unit);
        return _summary.Pages[index] != SpaceSummary.Empty && _pages.Get(index).CountOf(unit) > 0;
    }

    /// <summary>True if a change of a unit's references would block for its page.</summary>
    /// <param name="unit">A unit in use.</param>
    /// <param name="adds">A reference is to be added. Dropping one needs no page in which nothing is shared.</param>
    public bool NeedsPage(long unit, bool adds)
    {
        int index = SpacePage.PageOf(unit);
        return (adds || _summary.HasShared(index)) && !_pages.IsAtHand(index);
    }

    private uint Allocate(FreeSpaceCursor cursor, uint wanted, out long start)
    {
        uint length = cursor.Next(wanted, out start);
        Allocated += Add(start, length);
        return length;
    }

    private long Add(long start, long count)
    {
        long taken = 0;
        for (var walk = new StretchWalk(start, count); walk.MoveNext(); )
        {
            SpacePage page = Change(walk.Page);
            int bytes = page.Bytes;
            taken += BitOperations.PopCount(page.Add(walk.Stretch, walk.Mask));
            _pages.CountGrowth(page.Bytes - bytes);
            _summary.Set(walk.Page, SpaceSummary.Of(page));
        }

        return taken;
    }

    private void Clear(long start, long count)
    {
        for (var walk = new StretchWalk(start, count); walk.MoveNext(); )
        {
            SpacePage page = Change(walk.Page);
            page.Free(walk.Stretch, walk.Mask);
            _summary.Set(walk.Page, SpaceSummary.Of(page));
        }
    }

    private SpacePage Change(int index)
    {
        SpacePage page = _pages.Get(index);
        _changes.Mark(page);
        return page;
    }

    private void ExpectUnits(long start, long count) =>
        Invariant.Holds(!IsReserved(start) && start >> 32 == (start + count - 1) >> 32 && start + count - 1 <= Units);
}
