using Google.Protobuf;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Sessions;
using Storage.Rpc.Admin;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Checking;

/// <summary>
/// Follows what monitors are told of OSDs. Whose process lives is marked down only for a reason that is about this life
/// of it: it was reported, by two others where two could, it said goodbye, it is silent, its database is
/// exhausted, its disk is sick, or an operator wants it.
/// </summary>
internal sealed class DownWatch(SimulatedCluster cluster)
{
    // An order may take effect late: a monitor may have kept it until there was a leader.
    private static readonly TimeSpan s_orderLasts = TimeSpan.FromSeconds(60);

    // The leader does so after 30 s by its own clock.
    private static readonly TimeSpan s_silence = TimeSpan.FromSeconds(25);

    // Who is heard at least so often can report, and is counted on by the leader if that has gone on for so long.
    private static readonly TimeSpan s_fresh = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_steady = TimeSpan.FromSeconds(8);

    private readonly Dictionary<(OsdId Osd, Epoch UpFrom), (HashSet<ulong> Silent, bool IsRefused)> _reports = [];
    private readonly HashSet<(ulong Osd, ulong Instance)> _stopping = [];
    private readonly Dictionary<ulong, HashSet<ulong>> _booted = [];
    private readonly Dictionary<ulong, TimeSpan> _exhausted = [];
    private readonly Dictionary<int, TimeSpan> _ordered = [];
    private readonly Dictionary<(MonitorNode Monitor, ulong Osd), TimeSpan> _heard = [];
    private readonly Dictionary<(MonitorNode Monitor, ulong Osd), (TimeSpan Since, TimeSpan Last)> _streaks = [];

    /// <summary>An operator's command is given.</summary>
    public void OnCommand(string method, IMessage request)
    {
        if (method == "OsdDown" && request is OsdIdsRequest osds)
        {
            foreach (int osd in osds.Osds)
            {
                _ordered[osd] = cluster.Loop.Now;
            }
        }
    }

    /// <summary>A message reaches a monitor.</summary>
    public void OnReceiving(MonitorNode monitor, PeerIdentity peer, MessageType type, ReadOnlySpan<byte> body)
    {
        if (type == MessageType.MonitorForward)
        {
            MonitorForward forwarded = MonitorForward.Decode(body);
            Note(monitor, forwarded.Origin, forwarded.Type, forwarded.Body.Span);
        }
        else
        {
            Note(monitor, peer, type, body);
        }
    }

    private void Note(MonitorNode monitor, PeerIdentity origin, MessageType type, ReadOnlySpan<byte> body)
    {
        TimeSpan now = cluster.Loop.Now;
        if (type == MessageType.OsdFailure)
        {
            OsdFailure report = OsdFailure.Decode(body);
            (HashSet<ulong>? known, bool isRefused) = _reports.GetValueOrDefault((report.Target, report.TargetUpFrom));
            HashSet<ulong> silent = known ?? [];
            if (!report.Refused && !report.Withdrawn)
            {
                silent.Add(origin.Id);
            }

            _reports[(report.Target, report.TargetUpFrom)] = (silent, isRefused || report.Refused);
        }

        if (origin.Kind != EntityKind.Osd)
        {
            return;
        }

        _heard[(monitor, origin.Id)] = now;
        if (type == MessageType.OsdStopping)
        {
            _stopping.Add((origin.Id, origin.Instance));
        }
        else if (
            type == MessageType.OsdStatistics
            && OsdStatistics.Decode(body).Database?.State == DatabaseState.Exhausted
        )
        {
            _exhausted[origin.Id] = now;
        }
        else if (type == MessageType.OsdBoot)
        {
            _booted.TryAdd(origin.Id, []);
            _booted[origin.Id].Add(origin.Instance);
        }

        if (monitor.Daemon is { IsLeader: true } && type is MessageType.OsdStatistics or MessageType.OsdAlive)
        {
            _streaks[(monitor, origin.Id)] =
                _streaks.TryGetValue((monitor, origin.Id), out (TimeSpan Since, TimeSpan Last) streak)
                && now - streak.Last <= s_fresh
                    ? (streak.Since, now)
                    : (now, now);
        }
    }

    /// <summary>Who serves does so by its own life: the one before may have promised what it does not know.</summary>
    /// <exception cref="SimulationFailedException">One takes another life for its own.</exception>
    public void CheckLives()
    {
        foreach (OsdNode osd in cluster.Osds)
        {
            if (
                osd is { IsRunning: true, IsUp: true, Map: { } map }
                && map.FindOsd(osd.Id) is var record
                && (record is not { IsUp: true } || record.Instance != osd.Instance)
            )
            {
                throw new SimulationFailedException(
                    $"{osd.Name} acts as if it were up in {map.Epoch}, which shows "
                        + $"{(record is { IsUp: true } ? "another life of it" : "it down")}"
                );
            }

            CheckKnownDead(osd);
        }
    }

    // Nobody waits any more for the lease of one who is known to be dead.
    private void CheckKnownDead(OsdNode osd)
    {
        foreach ((OsdId id, Epoch upFrom) in osd.KnownDead)
        {
            OsdNode other = cluster.Osds[id.Value];
            if (
                other is { IsRunning: true, IsUp: true, Map: { } map }
                && map.FindOsd(id) is { IsUp: true } life
                && life.Instance == other.Instance
                && life.UpFrom <= upFrom
                && !_stopping.Contains(((ulong)id.Value, other.Instance))
            )
            {
                throw new SimulationFailedException(
                    $"{osd.Name} takes the life of {other.Name} that began in {upFrom} for over, and it goes on"
                );
            }
        }
    }

    /// <summary>Counts the OSDs that were marked down for a full database between two maps, which need not follow each
    /// other.</summary>
    public void CountStepsAside(ClusterMap before, ClusterMap after) =>
        cluster.Coverage.Count(
            "osd.stepped_aside",
            after.Osds.Count(osd => osd.DownAt > before.Epoch && IsExhausted(osd.Id))
        );

    private bool IsExhausted(OsdId osd) =>
        _exhausted.TryGetValue((ulong)osd.Value, out TimeSpan since) && cluster.Loop.Now - since < s_silence;

    /// <summary>Looks at who has gone down from one map to the next.</summary>
    /// <exception cref="SimulationFailedException">There was no reason.</exception>
    public void Check(ClusterMap before, ClusterMap after)
    {
        foreach (OsdNode osd in cluster.Osds)
        {
            if (
                before.FindOsd(osd.Id) is not { IsUp: true } life
                || after.FindOsd(osd.Id) is { IsUp: true }
                || after.Stretch?.LeavesOut(osd.Id) == true
                || !osd.IsRunning
                || osd.Instance != life.Instance
            )
            {
                continue;
            }

            ulong id = (ulong)osd.Id.Value;
            TimeSpan now = cluster.Loop.Now;
            if (
                after.IsSick(osd.Id) // HealthWatch checks the reason for the mark
                || cluster.Coverage.Exempts(
                    Exemption.SickBeforeMarks,
                    after.Level < FormatLevel.SickDisks && cluster.Tolerance.HasHadSickDisk(osd.Id)
                )
            )
            {
                continue;
            }

            if (IsExhausted(osd.Id))
            {
                continue;
            }

            if (
                (_ordered.TryGetValue(osd.Id.Value, out TimeSpan ordered) && now - ordered < s_orderLasts)
                || _stopping.Contains((id, life.Instance))
                || (
                    _booted.TryGetValue(id, out HashSet<ulong>? booted)
                    && booted.Any(instance => instance != life.Instance)
                )
                || IsSilent(id, now)
            )
            {
                continue;
            }

            (HashSet<ulong>? silent, bool isRefused) = _reports.GetValueOrDefault((osd.Id, life.UpFrom));
            if (isRefused)
            {
                continue;
            }

            int reporters = silent?.Count ?? 0;
            if (reporters == 0 || (reporters == 1 && CouldReport(before, osd, now) >= 2))
            {
                throw new SimulationFailedException(
                    $"{osd.Name}, which runs, is marked down in {after.Epoch}, and of its life since {life.UpFrom} "
                        + (
                            reporters == 0
                                ? "nobody has reported anything"
                                : "one OSD alone has reported silence, though others could have"
                        )
                );
            }
        }
    }

    // To who leads: another monitor, cut off from it, may hear the OSD all the time.
    private bool IsSilent(ulong osd, TimeSpan now) =>
        cluster.Monitors.Any(monitor =>
            monitor.Daemon is { IsLeader: true }
            && (!_heard.TryGetValue((monitor, osd), out TimeSpan heard) || now - heard > s_silence)
        );

    private int CouldReport(ClusterMap map, OsdNode target, TimeSpan now) =>
        cluster.Leader is not { } leader
            ? 0
            : cluster.Osds.Count(osd =>
                osd != target
                && map.IsUp(osd.Id)
                && _streaks.TryGetValue((leader, (ulong)osd.Id.Value), out (TimeSpan Since, TimeSpan Last) streak)
                && now - streak.Last <= s_fresh
                && now - streak.Since >= s_steady
            );
}
