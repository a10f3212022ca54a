using System.Text.Json;
using Storage.Cluster;
using Storage.Hosting.Flight;
using Storage.Osd;

namespace Storage.Faults.Incidents;

/// <summary>Puts flight records into words.</summary>
internal static class RecordText
{
    private static readonly NameCodes<RarePath> s_paths = new();
    private static readonly NameCodes<GroupPhase> s_phases = new();

    /// <summary>The name of an enum's member in JSON, as in <c>osd_down</c>.</summary>
    public static string NameOf(Enum member) => JsonNamingPolicy.SnakeCaseLower.ConvertName(member.ToString());

    /// <summary>Whether a record is worth a line in the short story.</summary>
    public static bool IsNotable(FlightRecord one) =>
        one.Kind switch
        {
            FlightKind.Alive or FlightKind.Map or FlightKind.Load => false,
            FlightKind.GroupPhase => s_phases.Find(one.B) != GroupPhase.GetInfo,
            FlightKind.RarePath => s_paths.Find(one.A)
                is RarePath.DivergentRolledBack
                    or RarePath.DuplicateAfterFailover
                    or RarePath.LogGap
                    or RarePath.ObjectUnfound
                    or RarePath.UnfoundGivenUp
                    or RarePath.BackfillStarted
                    or RarePath.BackfillFinished
                    or RarePath.BackfillTooFull
                    or RarePath.NoSpace
                    or RarePath.ScrubErrorFound
                    or RarePath.WronglyMarkedDown
                    or RarePath.WriteUndone,
            _ => true,
        };

    /// <summary>Tells of several PGs that have entered the same phase.</summary>
    public static string OfGroups(IReadOnlyList<FlightRecord> records) =>
        records is [var only]
            ? Of(only)
            : $"{records.Count} PGs: {PhaseOf(records[0])} ({string.Join(", ", records.Take(3).Select(GroupOf))}"
                + $"{(records.Count > 3 ? ", ..." : "")})";

    public static string Of(FlightRecord one) =>
        one.Kind switch
        {
            FlightKind.Started => $"starts as process {one.A}",
            FlightKind.Stopped => "has stopped in order",
            FlightKind.Failed => one.A switch
            {
                (long)FailureCause.Assertion => "ends because an assertion has failed",
                (long)FailureCause.Disk => "ends because a disk or a file has failed",
                _ => "ends because of a failure",
            },
            FlightKind.Alive => "runs",
            FlightKind.Stalled => $"has stood still for {one.A / 1000.0:0.0} s",
            FlightKind.Dropped => $"could not write {one.A} earlier records",
            FlightKind.Map => $"has map {one.Epoch}",
            FlightKind.OsdUp => $"map {one.Epoch}: osd.{one.A} is up",
            FlightKind.OsdDown => $"map {one.Epoch}: osd.{one.A} is down{(one.B == 1 ? " at its own request" : "")}",
            FlightKind.OsdWeight => $"map {one.Epoch}: osd.{one.A} "
                + (one.B == 0 ? "is out" : $"is in with weight {(double)one.B / OsdInfo.FullWeight:0.00}"),
            FlightKind.Flags => $"map {one.Epoch}: the flags are {((ClusterFlags)one.A).ToString().ToLowerInvariant()}",
            FlightKind.PoolSize => $"map {one.Epoch}: the size of pool {one.A} goes from {one.C} to {one.B}",
            FlightKind.PoolMinSize => $"map {one.Epoch}: the min_size of pool {one.A} goes from {one.C} to {one.B}",
            FlightKind.PoolGroups => $"map {one.Epoch}: pool {one.A} goes from {one.C} to {one.B} PGs",
            FlightKind.Leader => one.A == 0 ? "knows no leader"
            : one.C == 1 ? $"leads in term {one.B}"
            : $"follows the leader of term {one.B}",
            FlightKind.Load => $"{one.A} reads and {one.B} writes in a second, commits of {one.C / 1000.0:0.0} ms, "
                + $"{one.D} operations under way",
            FlightKind.GroupPhase => $"pg {GroupOf(one)}: {PhaseOf(one)} in interval {one.Epoch}, with writes up to "
                + $"{one.C}'{one.D}",
            FlightKind.RarePath => $"counts {one.B} x " + (s_paths.Find(one.A) is { } path ? NameOf(path) : "unknown"),
            FlightKind.PeerReported => $"reports osd.{one.A}, "
                + (one.B == 1 ? "whose port refuses connections" : $"which is silent for {one.C / 1000.0:0.0} s"),
            FlightKind.PeerHeard => $"hears osd.{one.A} again",
            FlightKind.MonitorLink => one.A == 1 ? "is connected to a monitor" : "has lost its monitor",
            FlightKind.Damage => $"finds {one.A} objects damaged on its disk",
            FlightKind.ClientWait => $"an operation has waited {one.A / 1000.0:0.0} s for an OSD; {one.B} wait now",
            _ => $"a record of kind {(int)one.Kind}, which this release does not know",
        };

    private static PgId GroupOf(FlightRecord one) => new(one.A, (uint)(one.B >>> 32));

    private static string PhaseOf(FlightRecord one) =>
        s_phases.Find(one.B) switch
        {
            null => "an unknown phase",
            GroupPhase.GetInfo => "peering",
            { } phase => NameOf(phase),
        };
}
