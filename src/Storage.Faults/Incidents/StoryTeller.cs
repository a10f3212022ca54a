using Storage.Hosting.Flight;
using Storage.Hosting.Incidents;

namespace Storage.Faults.Incidents;

/// <summary>Merges the records and logs of an incident into one list in order of time.</summary>
public static class StoryTeller
{
    /// <summary>Tells an incident's story.</summary>
    /// <param name="incident">The incident.</param>
    /// <param name="isComplete">With every record and log line. Without it, routine is left out and PGs are counted.
    /// </param>
    public static IncidentStory Tell(Incident incident, bool isComplete)
    {
        IncidentHeader header = incident.Header;
        IEnumerable<StoryEvent> events = incident
            .Daemons.SelectMany(daemon =>
                EventsOf(daemon, header.SavedUnixUs, isComplete)
                    .Concat(LinesOf(daemon.Name, daemon.Log, daemon.ClockAheadUs, isComplete))
            )
            .Concat(incident.MapChanges().Select(change => EventOf(change.Daemon, change.Record)))
            .Concat(LinesOf("cluster", header.ClusterLog, 0, isComplete));
        return new IncidentStory
        {
            Fsid = header.Fsid,
            Build = header.Build,
            SavedUnixUs = header.SavedUnixUs,
            Daemons = { incident.Daemons.Select(daemon => daemon.Name) },
            Missing = { header.Missing },
            Health = { header.Health },
            Map = header.Map,
            Events = { events.OrderBy(one => one.UnixUs) },
            Faults =
            {
                FaultFinder
                    .Find(incident)
                    .Select(fault => new StoryFault
                    {
                        UnixUs = fault.Start,
                        Seconds = (double)(fault.End - fault.Start) / Incident.Second,
                        Kind = RecordText.NameOf(fault.Kind),
                        Subject = fault.Subject,
                        Peer = fault.Peer,
                    }),
            },
        };
    }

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
                    Kind = "vanished",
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
