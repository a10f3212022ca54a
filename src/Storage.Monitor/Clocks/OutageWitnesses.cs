using Storage.Cluster;

namespace Storage.Monitor.Clocks;

/// <summary>
/// Asks the OSDs' clocks for how long a lone monitor was off. That monitor cannot tell an outage from a clock that was
/// set ahead meanwhile, and has no other monitor to outvote it. All lengths of time are by the monotonic clock.
/// </summary>
/// <param name="recorded">The time in the monitor's record. A clock that shows an earlier one is wrong.</param>
/// <param name="began">When the monitor went on from that record.</param>
internal sealed class OutageWitnesses(DateTimeOffset recorded, TimeSpan began)
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(30);

    // An OSD's question may have been under way for that long.
    private static readonly TimeSpan s_slack = TimeSpan.FromSeconds(5);

    // What each OSD's clock showed at the beginning, by its first question.
    private readonly Dictionary<ulong, (string Host, DateTimeOffset Shown)> _heard = [];

    /// <summary>Takes what an OSD's wall clock shows.</summary>
    public void Note(ulong osd, string host, DateTimeOffset shown, TimeSpan now) =>
        _heard.TryAdd(osd, (host, shown - (now - began)));

    /// <summary>Whether it is too early to trust the monitor's clock.</summary>
    public bool AreAwaited(ClusterMap map, TimeSpan now) => now - began < s_patience && !HaveAllSpoken(map);

    /// <summary>Whether no further OSD is listened to.</summary>
    public bool AreDone(ClusterMap map, TimeSpan now) => now - began > TimeReading.LongestOutage || HaveAllSpoken(map);

    /// <summary>Returns the kept time, or an earlier one if at least half of the hosts show that.</summary>
    public DateTimeOffset Correct(DateTimeOffset kept, TimeSpan now)
    {
        DateTimeOffset[] votes =
        [
            .. _heard
                .Values.Where(clock => clock.Shown >= recorded - s_slack)
                .GroupBy(clock => clock.Host, (_, clocks) => clocks.Max(clock => clock.Shown) + (now - began))
                .Order(),
        ];
        return votes.Length > 0 && votes[(votes.Length - 1) / 2] is var shown && shown < kept - s_slack ? shown : kept;
    }

    private bool HaveAllSpoken(ClusterMap map) =>
        map.Osds.All(osd => !osd.IsIn || _heard.ContainsKey((ulong)osd.Id.Value));
}
