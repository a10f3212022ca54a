using Storage.Hosting.Flight;
using Storage.Hosting.Incidents;

namespace Storage.Faults.Incidents;

/// <summary>What a cluster's daemons knew of their last minutes.</summary>
/// <param name="Header">What concerns the whole cluster.</param>
/// <param name="Daemons">What each daemon has left.</param>
public sealed record Incident(IncidentHeader Header, IReadOnlyList<DaemonEvidence> Daemons)
{
    /// <summary>A second, in the unit of all times in an incident.</summary>
    internal const long Second = 1_000_000;

    /// <summary>The daemons whose flight records it has. Of others it may have a log, or only an error.</summary>
    public IEnumerable<DaemonEvidence> Recorded => Daemons.Where(daemon => daemon.Answered || !daemon.Records.IsEmpty);

    /// <summary>A daemon's flight records, with times by the clock of the machine that saved the incident.</summary>
    internal static List<FlightRecord> RecordsOf(DaemonEvidence daemon) =>
        [
            .. FlightFile
                .Decode(daemon.Records.Span, out _)
                .Select(one => one with { UnixMicroseconds = one.UnixMicroseconds - daemon.ClockAheadUs }),
        ];

    /// <summary>The records of changes to the map, each only once. Every monitor has recorded them, and a monitor that
    /// was away has done so late, or for a later epoch.</summary>
    internal List<(string Daemon, FlightRecord Record)> MapChanges()
    {
        Dictionary<(FlightKind, long), (uint Epoch, long Value)> newest = [];
        List<(string, FlightRecord)> changes = [];
        foreach (
            (string daemon, FlightRecord one) in Daemons
                .SelectMany(daemon => RecordsOf(daemon).Select(one => (daemon.Name, Record: one)))
                .Where(pair => IsMapChange(pair.Record.Kind))
                .OrderBy(pair => pair.Record.UnixMicroseconds)
        )
        {
            (long subject, long value) = one.Kind switch
            {
                FlightKind.Flags => (0L, one.A),
                FlightKind.OsdUp or FlightKind.OsdDown => (one.A, (long)one.Epoch),
                _ => (one.A, one.B),
            };
            if (
                !newest.TryGetValue((one.Kind, subject), out var known)
                || (one.Epoch > known.Epoch && value != known.Value)
            )
            {
                newest[(one.Kind, subject)] = (one.Epoch, value);
                changes.Add((daemon, one));
            }
        }

        return changes;
    }

    internal static bool IsMapChange(FlightKind kind) => kind is >= FlightKind.OsdUp and <= FlightKind.PoolGroups;
}
