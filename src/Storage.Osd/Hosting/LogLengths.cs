namespace Storage.Osd;

/// <summary>How long the logs of PGs may grow. An OSD that was away is brought up to date by log for as long as the log
/// reaches back to it, and gets only what was written; so busy PGs keep more than their least, within what all logs of
/// this OSD may take together.</summary>
internal sealed class LogLengths(OsdState state, HostedGroups groups)
{
    private const int MostTimesLeast = 10;

    /// <summary>Entries that a PG's log keeps, now.</summary>
    public int Entries { get; private set; } = state.Options.LogEntries;

    /// <summary>Finds the largest length with which all logs together stay within their bound.</summary>
    public void Tick()
    {
        int low = state.Options.LogEntries,
            high = Math.Max(low, (int)Math.Min(state.Options.LogEntriesInAll, (long)low * MostTimesLeast));

        // As a rule the largest fits, so that is tried first.
        for (int middle = high; low < high; middle = high - ((high - low) / 2))
        {
            long all = 0;
            foreach (PlacementGroup group in groups.All)
            {
                all += Math.Min(group.LogLength, middle);
            }

            (low, high) = all <= state.Options.LogEntriesInAll ? (middle, high) : (low, middle - 1);
        }

        Entries = Math.Min(low, state.Options.MostLogEntries);
    }
}
