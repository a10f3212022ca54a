using Storage.Hosting.Flight;
using Storage.Hosting.Incidents;

namespace Storage.Faults.Incidents;

/// <summary>Merges the records and logs of an incident into one list in order of time.</summary>
public static class StoryTeller
{
    /// <summary>The kind of the event and of the fault that tell of a host's power cut.</summary>
    public const string PowerCutKind = "power_cut";

    private const string Vanished = "vanished";

    /// <summary>Tells an incident's story.</summary>
    /// <param name="incident">The incident.</param>
    /// <param name="isComplete">With every record and log line. Without it, routine is left out and PGs are counted.
    /// </param>
    public static IncidentStory Tell(Incident incident, bool isComplete)
    {
        IncidentHeader header = incident.Header;
        List<FoundFault> faults = FaultFinder.Find(incident);
        List<PowerCut> cuts = PowerCut.FindAll(incident, faults);
        HashSet<(string, long)> cutOff =
        [
            .. cuts.SelectMany(cut => cut.Crashes).Select(one => (one.Subject, one.Start)),
        ];
        IEnumerable<StoryEvent> events = incident
            .Daemons.SelectMany(daemon =>
                EventsOf(daemon, header.SavedUnixUs, isComplete)
                    .Concat(LinesOf(daemon.Name, daemon.Log, daemon.ClockAheadUs, isComplete))
            )
            .Where(one => isComplete || one.Kind != Vanished || !cutOff.Contains((one.Daemon, one.UnixUs)))
            .Concat(cuts.Select(EventOf))
            .Concat(incident.MapChanges().Select(change => EventOf(change.Daemon, change.Record)))
            .Concat(LinesOf("cluster", header.ClusterLog, 0, isComplete));
        return new IncidentStory
        {
            Fsid = header.Fsid,
            Build = header.Build,
            SavedUnixUs = header.SavedUnixUs,
            Daemons = { incident.Recorded.Select(daemon => daemon.Name) },
            Missing = { header.Missing },
            Health = { header.Health },
            Map = header.Map,
            Events = { events.OrderBy(one => one.UnixUs) },
            Faults =
            {
                faults
                    .Where(fault => fault.Kind != FoundKind.Crash || !cutOff.Contains((fault.Subject, fault.Start)))
                    .Select(fault => FaultOf(fault, header.SavedUnixUs))
                    .Concat(cuts.SelectMany(cut => FaultsOf(cut, header.SavedUnixUs)))
                    .OrderBy(fault => fault.UnixUs),
            },
        };
    }

    private static StoryFault FaultOf(FoundFault fault, long saved) =>
        new()
        {
            UnixUs = fault.Start,
            Seconds = (double)(fault.End - fault.Start) / Incident.Second,
            Kind = RecordText.NameOf(fault.Kind),
            Subject = fault.Subject,
            Peer = fault.Peer,
            Lasts = fault.End == saved,
        };

    // A daemon that has not come back with its host is a fault of its own.
    private static IEnumerable<StoryFault> FaultsOf(PowerCut cut, long saved)
    {
        StoryFault whole = FaultOf(new FoundFault(FoundKind.Crash, cut.Host, cut.Start, cut.End), saved);
        whole.Kind = PowerCutKind;
        whole.Daemons.Add(cut.Crashes.Select(crash => crash.Subject).Order(StringComparer.Ordinal));
        return
        [
            whole,
            .. cut.Crashes.Where(crash => !whole.Lasts && crash.End == saved).Select(crash => FaultOf(crash, saved)),
        ];
    }

    private static StoryEvent EventOf(PowerCut cut) =>
        new()
        {
            UnixUs = cut.Start,
            Daemon = cut.Host,
            Kind = PowerCutKind,
            Text = cut.HasRecords
                ? $"lost power, or all its {cut.Crashes.Count} daemons were killed at once"
                : "lost power or its network: its OSDs fall silent, and its daemons have given no records",
        };

    private static List<StoryEvent> EventsOf(DaemonEvidence daemon, long saved, bool isComplete)
    {
        List<FlightRecord> records = Incident.RecordsOf(daemon);
        FlightRecord[] told =
        [
            .. records.Where(one => !Incident.IsMapChange(one.Kind) && (isComplete || RecordText.IsNotable(one))),
        ];
        List<StoryEvent> events = [.. told.Where(one => !IsCounted(one)).Select(one => EventOf(daemon.Name, one))];
        foreach (var alike in told.Where(IsCounted).GroupBy(one => (one.Epoch, Phase: unchecked((uint)one.B))))
        {
            StoryEvent first = EventOf(daemon.Name, alike.First());
            first.Text = RecordText.OfGroups([.. alike]);
            events.Add(first);
        }

        events.AddRange(
            FaultFinder
                .SuddenEnds(daemon, records, saved)
                .Select(i => new StoryEvent
                {
                    UnixUs = records[i].UnixMicroseconds,
                    Daemon = daemon.Name,
                    Kind = Vanished,
                    Text =
                        i + 1 < records.Count
                            ? "leaves its last record, and is killed or loses power"
                            : "leaves its last record, and did not answer when the incident was saved",
                })
        );
        return events;

        bool IsCounted(FlightRecord one) => !isComplete && one.Kind == FlightKind.GroupPhase;
    }

    private static StoryEvent EventOf(string daemon, FlightRecord one) =>
        new()
        {
            UnixUs = one.UnixMicroseconds,
            Daemon = daemon,
            Kind = RecordText.NameOf(one.Kind),
            Text = RecordText.Of(one),
        };

    private static IEnumerable<StoryEvent> LinesOf(
        string daemon,
        IEnumerable<LogLine> log,
        long ahead,
        bool isComplete
    ) =>
        from line in log
        where isComplete || line.IsWarning
        select new StoryEvent
        {
            UnixUs = line.UnixUs - ahead,
            Daemon = daemon,
            Kind = "log",
            Text = line.Text,
        };
}
