using System.Numerics;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Finds free units. It goes on behind the last run while that is free, and then to the next page of the best grade
/// that the disk has. While any stretch of 64 units is free as a whole, it passes over smaller holes: whoever fills
/// every hole gets holes only. The cost of a search does not depend on how full or how old the disk is. Loop only.
/// </summary>
/// <remarks>
/// Of the empty pages it takes the lowest, so that space which was freed is used again before space that was never
/// used. Otherwise overwrites of a small volume would wander over the whole disk. A thin device would then have to
/// allocate all of it, and a cache below the device would fill with dead data.
/// </remarks>
/// <param name="summary">Grades the pages.</param>
/// <param name="pages">Has them.</param>
/// <param name="fetcher">Reads those that come next.</param>
/// <param name="first">The unit at which it begins.</param>
internal sealed class FreeSpaceCursor(SpaceSummary summary, SpacePages pages, SpacePageFetcher fetcher, long first)
{
    private const int PagesAhead = 32; // on an old, full disk they have room for 8 writes of 4 MiB
    private const int StretchUnits = SpacePage.StretchUnits;
    private readonly int _firstPage = SpacePage.PageOf(first);
    private long _next = first;
    private int _page = SpacePage.PageOf(first);
    private int _pagesUntilFetch;

    /// <summary>Finds a run, which the caller has to take.</summary>
    /// <param name="wanted">The most units that are needed; at least 1.</param>
    /// <param name="start">The first one.</param>
    /// <returns>Length of the run; 0 if nothing is free.</returns>
    public uint Next(uint wanted, out long start)
    {
        int best = summary.BestGrade;
        start = 0;
        if (best == SpaceSummary.Full)
        {
            return 0;
        }

        while ((start = FindInPage(stretchesOnly: best <= SpaceSummary.LastWithStretches)) < 0)
        {
            _page = summary.Find(best, best == SpaceSummary.Empty ? _firstPage : _page + 1);
            _next = (long)_page * SpacePage.Units;
            FetchAhead(best);
        }

        uint length = MeasureRun(start, wanted);
        _next = start + length;
        _page = SpacePage.PageOf(_next - 1);
        return length;
    }

    private long FindInPage(bool stretchesOnly)
    {
        long pageStart = (long)_page * SpacePage.Units;
        if (_next == pageStart + SpacePage.Units)
        {
            return -1;
        }

        SpacePage page = pages.Get(_page);
        int stretch = SpacePage.StretchOf(_next);
        ulong free = ~page.Used(stretch) & (ulong.MaxValue << (int)(_next % StretchUnits));
        bool goesOn = _next > pageStart && (free >> (int)(_next % StretchUnits) & 1) != 0;
        while (!goesOn && (stretchesOnly ? free != ulong.MaxValue : free == 0))
        {
            if (++stretch == SpacePage.Stretches)
            {
                return -1;
            }

            free = ~page.Used(stretch);
        }

        return pageStart + (stretch * StretchUnits) + BitOperations.TrailingZeroCount(free);
    }

    private bool HasEmptyPageBelow(int page) =>
        summary.Find(SpaceSummary.Empty, _firstPage) is int lowest && lowest >= _firstPage && lowest < page;

    // A run goes on into the next page if that is at hand, and no lower one is empty.
    private uint MeasureRun(long start, uint wanted)
    {
        long end = start;
        while (end - start < wanted)
        {
            int index = SpacePage.PageOf(end);
            if (
                index == summary.Pages.Length
                || !pages.IsAtHand(index)
                || (end > start && end % SpacePage.Units == 0 && HasEmptyPageBelow(_page))
            )
            {
                break;
            }

            int within = (int)(end % StretchUnits);
            ulong used = pages.Get(index).Used(SpacePage.StretchOf(end)) >> within;
            end += Math.Min(BitOperations.TrailingZeroCount(used), StretchUnits - within);
            if (used != 0)
            {
                break;
            }
        }

        return (uint)Math.Min(end - start, wanted);
    }

    private void FetchAhead(int best)
    {
        if (summary.CountOf(0) > PagesAhead || --_pagesUntilFetch > 0)
        {
            return; // empty pages need not be read
        }

        _pagesUntilFetch = PagesAhead / 4;
        int count = 0;
        for (int grade = best; grade < SpaceSummary.Full; grade++)
        {
            int page = _page;
            for (int left = summary.CountOf(grade); left > 0 && count < PagesAhead; left--)
            {
                page = summary.Find(grade, page + 1);
                fetcher.Fetch(page, FetchWait.None);
                count++;
            }
        }
    }
}
