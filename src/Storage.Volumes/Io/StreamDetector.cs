namespace Storage.Volumes;

/// <summary>
/// Tells which of a guest's requests continue a long sequential run, also while random requests and other runs go on
/// beside it. Runs are found by the offset at which they end, so a request costs a few looks into a small table.
/// </summary>
/// <param name="longBytes">A run is long once it has this many bytes.</param>
/// <param name="longRequests">It is also long once it has this many requests.</param>
internal sealed class StreamDetector(long longBytes, int longRequests)
{
    private const int SlotBits = 7;

    // A run of several requests keeps its slot against single requests, until the guest has sent this many others.
    private const uint KeptForRequests = 4096;

    // Queues reorder requests, and file systems skip their own blocks. So a request may miss the end of a run by some
    // times its own length. Each miss has to be earned by a request that hits the end exactly: random requests in a
    // small hot range would otherwise add up to a run.
    private const int NearLengths = 16;
    private const int MostMisses = 8;

    private readonly Run[] _runs = new Run[1 << SlotBits];
    private readonly long[] _recentEnds = [-1, -1, -1, -1]; // of the runs that were continued last, newest first
    private uint _clock; // counts requests

    /// <summary>A detector for reads. Many small requests in a row are a scan even before they cover much.</summary>
    public static StreamDetector ForReads() => new(8 << 20, 64);

    /// <summary>A detector for writes.</summary>
    public static StreamDetector ForWrites() => new(16 << 20, int.MaxValue);

    /// <summary>Notes a request.</summary>
    /// <returns>Whether it continues a run that was long before it.</returns>
    public bool Add(long offset, long length)
    {
        _clock++;
        long end = offset + length;
        long continued = IsRunEnd(offset) ? offset : FindNearEnd(offset, length);
        if (continued < 0)
        {
            // A run whose end is asked for a second time was no stream.
            ref Run slot = ref SlotOf(end);
            if (slot.Requests <= 1 || slot.End == end || _clock - slot.SeenAt > KeptForRequests)
            {
                slot = new Run(end, length, Requests: 1, MissesLeft: 0, _clock);
            }

            return false;
        }

        Run run = SlotOf(continued);
        SlotOf(continued) = default;
        bool isLong = run.Bytes >= longBytes || run.Requests >= longRequests;
        bool grows = !isLong && continued == offset;
        end = Math.Max(end, continued);
        SlotOf(end) = new Run(
            end,
            grows ? run.Bytes + length : run.Bytes,
            grows ? run.Requests + 1 : run.Requests,
            continued == offset ? Math.Min(MostMisses, run.MissesLeft + 1) : run.MissesLeft - 1,
            _clock
        );
        int place = Array.IndexOf(_recentEnds, continued);
        Array.Copy(_recentEnds, 0, _recentEnds, 1, place < 0 ? _recentEnds.Length - 1 : place);
        _recentEnds[0] = end;
        return isLong;
    }

    private bool IsRunEnd(long offset) =>
        SlotOf(offset) is { Requests: > 0 } run && run.End == offset && _clock - run.SeenAt <= KeptForRequests;

    // Returns -1 if no run may take the request.
    private long FindNearEnd(long offset, long length)
    {
        foreach (long end in _recentEnds)
        {
            if (Math.Abs(offset - end) / NearLengths < length && IsRunEnd(end) && SlotOf(end).MissesLeft > 0)
            {
                return end;
            }
        }

        return -1;
    }

    // Fibonacci hashing: offsets are multiples of large powers of two.
    private ref Run SlotOf(long end) => ref _runs[unchecked((ulong)end * 0x9E3779B97F4A7C15) >> (64 - SlotBits)];

    private readonly record struct Run(long End, long Bytes, int Requests, int MissesLeft, uint SeenAt);
}
