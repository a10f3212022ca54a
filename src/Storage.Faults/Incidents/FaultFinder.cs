using Storage.Hosting.Flight;
using Storage.Hosting.Incidents;
using Storage.Osd;

namespace Storage.Faults.Incidents;

/// <summary>What has befallen a daemon or a pool, as far as the records tell.</summary>
internal enum FoundKind
{
    /// <summary>A daemon's life has ended without a stop in order.</summary>
    Crash,

    /// <summary>An OSD has ended because its disk failed.</summary>
    DiskFailure,

    /// <summary>A daemon has stopped in order.</summary>
    Stop,

    /// <summary>A daemon has stood still.</summary>
    Pause,

    /// <summary>An OSD that was running was not heard by another one.</summary>
    Silence,

    /// <summary>A daemon that was running reached neither its peers nor the monitors.</summary>
    Isolation,

    /// <summary>An OSD was marked down for none of the reasons above.</summary>
    MarkDown,

    Out,
    Reweight,
    SlowDisk,
    FullDisk,
    Damage,
    PoolSize,
    PoolMinSize,
    PoolSplit,
}

/// <summary>A fault of an incident, from <paramref name="Start"/> to <paramref name="End"/> in Unix microseconds.
/// <paramref name="Peer"/> is the OSD that did not hear the subject.</summary>
internal sealed record FoundFault(FoundKind Kind, string Subject, long Start, long End, string Peer = "")
{
    /// <summary>Until when it explains other symptoms. A restarted OSD is silent until it is up.</summary>
    public long Explains { get; init; } = End;
}

/// <summary>Infers faults from their symptoms. Daemons do not know what has hit them, so this is a best guess.
/// </summary>
internal sealed class FaultFinder
{
    private const long Second = Incident.Second;
    private const long LongestStart = 300 * Second;
    private const long SlowCommitMicroseconds = 50_000;

    private static readonly uint s_noSpace = new NameCodes<RarePath>()[(int)RarePath.NoSpace];

    private readonly Dictionary<string, List<FlightRecord>> _records;
    private readonly Dictionary<string, List<FoundFault>> _found = [];
    private readonly List<(string Daemon, FlightRecord Record)> _changes;
    private readonly Dictionary<string, long[]> _ups;
    private readonly int _monitorsOfMap;
    private readonly long _end;

    private FaultFinder(Incident incident)
    {
        _records = incident.Recorded.ToDictionary(daemon => daemon.Name, Incident.RecordsOf);
        _changes = incident.MapChanges();
        _ups = _changes
            .Where(change => change.Record.Kind == FlightKind.OsdUp)
            .GroupBy(change => $"osd.{change.Record.A}", change => change.Record.UnixMicroseconds)
            .ToDictionary(times => times.Key, times => times.ToArray());
        _monitorsOfMap = incident.Header.Map?.Monitors.Count ?? 0;
        _end = incident.Header.SavedUnixUs;
    }

    /// <summary>The faults of an incident, in the order of their starts.</summary>
    public static List<FoundFault> Find(Incident incident)
    {
        // The order matters: a symptom is put down to the network only if no dead or paused daemon explains it.
        var finder = new FaultFinder(incident);
        foreach (DaemonEvidence daemon in incident.Recorded)
        {
            finder.FindEnds(daemon);
        }

        finder.FindSilences();
        finder.FindLonelyMonitors();
        finder.FindMapFaults();
        finder.FindDiskFaults();

        // One slow second is usual when an OSD starts or its PGs peer.
        return
        [
            .. finder
                ._found.Values.SelectMany(some => some)
                .Where(fault => fault.Kind != FoundKind.SlowDisk || fault.End - fault.Start > Second)
                .OrderBy(fault => fault.Start),
        ];
    }

    /// <summary>The indexes of the records after which a daemon has died without a word.</summary>
    public static IEnumerable<int> SuddenEnds(DaemonEvidence daemon, List<FlightRecord> records, long saved) =>
        Enumerable
            .Range(0, records.Count)
            .Where(i =>
                records[i].Kind is not (FlightKind.Stopped or FlightKind.Failed)
                && (
                    i + 1 < records.Count
                        ? records[i + 1].Kind == FlightKind.Started
                        : !daemon.Answered && records[i].UnixMicroseconds < saved
                )
            );

    private static long Milliseconds(long value) => Math.Clamp(value, 0, int.MaxValue) * 1000;

    private void FindEnds(DaemonEvidence daemon)
    {
        List<FlightRecord> records = _records[daemon.Name];
        HashSet<int> sudden = [.. SuddenEnds(daemon, records, _end)];
        for (int i = 0; i < records.Count; i++)
        {
            FlightRecord one = records[i];
            long time = one.UnixMicroseconds;
            if (one.Kind == FlightKind.Stalled)
            {
                Add(FoundKind.Pause, daemon.Name, time - Milliseconds(one.A), time);
            }

            FoundKind? end = one switch
            {
                { Kind: FlightKind.Stopped } => FoundKind.Stop,
                { Kind: FlightKind.Failed, A: (long)FailureCause.Disk } => FoundKind.DiskFailure,
                { Kind: FlightKind.Failed } => FoundKind.Crash,
                _ => sudden.Contains(i) ? FoundKind.Crash : null,
            };
            if (end is { } kind)
            {
                long back = Math.Max(time, i + 1 < records.Count ? records[i + 1].UnixMicroseconds : _end);
                long serves = daemon.Name.StartsWith("osd.", StringComparison.Ordinal)
                    ? Math.Min(NextUp(daemon.Name, back - Second) ?? long.MaxValue, back + LongestStart)
                    : back;
                Of(daemon.Name)
                    .Add(new FoundFault(kind, daemon.Name, time, back) { Explains = Math.Max(back, serves) });
            }
        }
    }

    private void FindSilences()
    {
        // A silence ends when its reporter hears the OSD again, or when the OSD is up again.
        IEnumerable<(string Daemon, FlightRecord Record)> events = _records
            .SelectMany(daemon => daemon.Value.Select(one => (Daemon: daemon.Key, Record: one)))
            .Where(e => e.Record is { Kind: FlightKind.PeerReported, B: 0 } or { Kind: FlightKind.PeerHeard })
            .Concat(_changes.Where(change => change.Record.Kind == FlightKind.OsdUp))
            .OrderBy(e => e.Record.UnixMicroseconds);
        Dictionary<long, Dictionary<string, FlightRecord>> open = [];
        foreach ((string daemon, FlightRecord one) in events)
        {
            Dictionary<string, FlightRecord> reports = open.GetValueOrDefault(one.A) ?? (open[one.A] = []);
            if (one.Kind == FlightKind.PeerReported)
            {
                reports.TryAdd(daemon, one);
                continue;
            }

            string[] reporters = one.Kind == FlightKind.OsdUp ? [.. reports.Keys] : [daemon];
            foreach (string reporter in reporters)
            {
                if (reports.Remove(reporter, out FlightRecord report))
                {
                    AddSilence(reporter, report, one.UnixMicroseconds, isHeardAgain: one.Kind == FlightKind.PeerHeard);
                }
            }
        }

        // The OSD that was cut off has reported the others too. It learns of its own fate in the end, and then forgets
        // them without a record.
        foreach ((string reporter, FlightRecord report) in open.Values.SelectMany(reports => reports))
        {
            FoundFault? own = Newest(reporter)
                .LastOrDefault(fault =>
                    fault.Kind is FoundKind.Silence or FoundKind.Isolation && fault.Start < report.UnixMicroseconds
                );
            AddSilence(reporter, report, own is not null && own.End > report.UnixMicroseconds ? own.End : _end);
        }
    }

    private void AddSilence(string reporter, FlightRecord report, long end, bool isHeardAgain = false)
    {
        string silent = $"osd.{report.A}";
        long reported = report.UnixMicroseconds,
            start = reported - Milliseconds(report.C);
        if (IsAway(silent, start, reported) || IsAway(reporter, start, reported))
        {
            return;
        }

        if (!_records.ContainsKey(silent) && !isHeardAgain)
        {
            // Its machine could not be reached for the incident either.
            AddOrExtend(FoundKind.Crash, silent, start, NextUp(silent, reported) ?? _end);
        }
        else if (HasLostMonitors(silent, start, reported))
        {
            AddOrExtend(FoundKind.Isolation, silent, start, end);
        }
        else if (!HasLostMonitors(reporter, start, reported))
        {
            Add(FoundKind.Silence, silent, start, end, reporter);
        }
    }

    // An OSD that only changes to another monitor has one again by the time at which it is reported.
    private bool HasLostMonitors(string osd, long start, long reported)
    {
        List<FlightRecord> records = _records.GetValueOrDefault(osd) ?? [];
        int low = 0,
            high = records.Count;
        while (low < high)
        {
            int middle = (low + high) / 2;
            (low, high) = records[middle].UnixMicroseconds <= reported ? (middle + 1, high) : (low, middle);
        }

        const int MostSearched = 1000;
        int searched = Math.Min(low, MostSearched);
        int last =
            searched == 0 ? -1 : records.FindLastIndex(low - 1, searched, one => one.Kind == FlightKind.MonitorLink);
        return last >= 0 && records[last] is { A: 0 } lost && lost.UnixMicroseconds >= start - Second;
    }

    // A monitor that runs and finds no leader for seconds, while most monitors run too.
    private void FindLonelyMonitors()
    {
        const int MostMonitors = 16;
        string[] monitors =
        [
            .. _records.Keys.Where(name => name.StartsWith("mon.", StringComparison.Ordinal)).Take(MostMonitors),
        ];
        int unknown = Math.Max(0, _monitorsOfMap - monitors.Length); // without records, so they may have been away
        foreach (string monitor in monitors)
        {
            long? since = null;
            foreach (FlightRecord one in _records[monitor].Append(new FlightRecord(_end, FlightKind.Stopped)))
            {
                if (one.Kind is not (FlightKind.Leader or FlightKind.Started or FlightKind.Stopped))
                {
                    continue;
                }

                long end = one.UnixMicroseconds;
                if (
                    since is { } start
                    && end - start > 3 * Second
                    && !IsAway(monitor, start, end)
                    && (monitors.Count(other => IsAway(other, start, end)) + unknown) * 2 < monitors.Length + unknown
                )
                {
                    Add(FoundKind.Isolation, monitor, start - Second, end);
                }

                since = one is { Kind: FlightKind.Leader, A: 0 } ? end : null;
            }
        }
    }

    private void FindMapFaults()
    {
        Dictionary<long, FlightRecord> lowered = [];
        foreach ((_, FlightRecord one) in _changes)
        {
            long time = one.UnixMicroseconds;
            string osd = $"osd.{one.A}";
            switch (one.Kind)
            {
                case FlightKind.OsdDown
                    when one.B == 0
                        && !Newest(osd).Any(fault => fault.Start <= time && fault.Explains >= time - (2 * Second)):
                    Add(
                        _records.ContainsKey(osd) ? FoundKind.MarkDown : FoundKind.Crash,
                        osd,
                        time,
                        NextUp(osd, time) ?? _end
                    );
                    break;
                case FlightKind.OsdWeight:
                    if (lowered.Remove(one.A, out FlightRecord before))
                    {
                        AddWeight(before, time);
                    }

                    if (one.B < one.C)
                    {
                        lowered[one.A] = one;
                    }

                    break;
                case FlightKind.PoolSize:
                    Add(FoundKind.PoolSize, $"pool.{one.A}", time, time);
                    break;
                case FlightKind.PoolMinSize:
                    Add(FoundKind.PoolMinSize, $"pool.{one.A}", time, time);
                    break;
                case FlightKind.PoolGroups:
                    Add(FoundKind.PoolSplit, $"pool.{one.A}", time, time);
                    break;
            }
        }

        foreach (FlightRecord one in lowered.Values)
        {
            AddWeight(one, _end);
        }

        void AddWeight(FlightRecord change, long end) =>
            Add(change.B == 0 ? FoundKind.Out : FoundKind.Reweight, $"osd.{change.A}", change.UnixMicroseconds, end);
    }

    private void FindDiskFaults()
    {
        foreach ((string daemon, List<FlightRecord> records) in _records)
        {
            foreach (FlightRecord one in records)
            {
                FoundKind? kind = one switch
                {
                    { Kind: FlightKind.Load, C: >= SlowCommitMicroseconds } => FoundKind.SlowDisk,
                    { Kind: FlightKind.Damage } => FoundKind.Damage,
                    { Kind: FlightKind.RarePath } when one.A == s_noSpace => FoundKind.FullDisk,
                    _ => null,
                };

                // Commits that a pause has held up say nothing about the disk.
                long time = one.UnixMicroseconds;
                if (kind is { } found && !(found == FoundKind.SlowDisk && IsAway(daemon, time - (2 * Second), time)))
                {
                    AddOrExtend(found, daemon, time - Second, time);
                }
            }
        }
    }

    private long? NextUp(string osd, long from)
    {
        long[] times = _ups.GetValueOrDefault(osd) ?? [];
        int found = Array.BinarySearch(times, from),
            next = found < 0 ? ~found : found;
        return next < times.Length ? times[next] : null;
    }

    private List<FoundFault> Of(string subject) => _found.GetValueOrDefault(subject) ?? (_found[subject] = []);

    // Searches go through a bounded number of faults, so that no file makes them take quadratic time.
    private IEnumerable<FoundFault> Newest(string subject) => Of(subject).Skip(Of(subject).Count - 200);

    private bool IsAway(string daemon, long from, long until) =>
        Newest(daemon)
            .Any(fault => fault.Kind <= FoundKind.Pause && fault.Start <= until && fault.Explains >= from + Second);

    private void Add(FoundKind kind, string subject, long start, long end, string peer = "") =>
        Of(subject).Add(new FoundFault(kind, subject, start, Math.Max(start, end), peer));

    private void AddOrExtend(FoundKind kind, string subject, long start, long end)
    {
        List<FoundFault> faults = Of(subject);
        if (faults is [.., var last] && last.Kind == kind && start <= last.End + (2 * Second) && end >= last.Start)
        {
            faults[^1] = new FoundFault(kind, subject, Math.Min(last.Start, start), Math.Max(last.End, end));
        }
        else
        {
            Add(kind, subject, start, end);
        }
    }
}
