namespace Storage.ObjectStore.Disk;

/// <summary>Units that lie one behind the other.</summary>
/// <param name="Start">The first one.</param>
/// <param name="Count">How many; at least 1.</param>
internal readonly record struct UnitRun(long Start, long Count) : IComparable<UnitRun>
{
    /// <summary>The first unit behind the run.</summary>
    public long End => Start + Count;

    /// <summary>Orders runs by their place on the disk.</summary>
    public int CompareTo(UnitRun other) => Start.CompareTo(other.Start);

    /// <summary>Adds units to a list; they lengthen its last run if they follow it.</summary>
    public static void Append(List<UnitRun> runs, long start, long count)
    {
        if (runs.Count > 0 && runs[^1].End == start)
        {
            runs[^1] = new UnitRun(runs[^1].Start, runs[^1].Count + count);
        }
        else
        {
            runs.Add(new UnitRun(start, count));
        }
    }
}

/// <summary>Goes through a run of units by the stretches of 64 that it touches.</summary>
/// <param name="start">The first unit.</param>
/// <param name="count">How many.</param>
internal struct StretchWalk(long start, long count)
{
    private readonly long _end = start + count;
    private long _next = start;

    /// <summary>The page of the current stretch.</summary>
    public int Page { get; private set; }

    /// <summary>The current stretch within its page.</summary>
    public int Stretch { get; private set; }

    /// <summary>A bit for each unit of the stretch that belongs to the run.</summary>
    public ulong Mask { get; private set; }

    /// <summary>Goes to the next stretch; false behind the last one.</summary>
    public bool MoveNext()
    {
        if (_next >= _end)
        {
            return false;
        }

        int first = (int)(_next & (SpacePage.StretchUnits - 1));
        int length = (int)Math.Min(SpacePage.StretchUnits - first, _end - _next);
        Page = SpacePage.PageOf(_next);
        Stretch = SpacePage.StretchOf(_next);
        Mask = ulong.MaxValue >> (SpacePage.StretchUnits - length) << first;
        _next += length;
        return true;
    }
}
