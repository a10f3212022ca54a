using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Status;

/// <summary>The crashes that daemons have reported. They stand among the monitors' records: <c>crash/DAEMON</c> is a
/// <see cref="CrashListReply"/> with that daemon's crashes, oldest first.</summary>
/// <param name="records">The monitors' records.</param>
/// <param name="now">The cluster's time, in milliseconds since 1970 UTC.</param>
internal sealed class CrashLog(MonitorRecords records, long now)
{
    public const int MostPerDaemon = 20;
    public const int MostDaemons = 500;
    public const long KeptMilliseconds = 30 * TimeSpan.MillisecondsPerDay;

    // A power cut, or two, is no fault of a daemon.
    private const int Repeated = 3;
    private const string Section = "crash/";

    /// <summary>Those that are not too old, newest first.</summary>
    public IEnumerable<Crash> All =>
        Stored().SelectMany(crashes => crashes.Reverse()).Where(IsKept).OrderByDescending(one => one.RestartedUnixMs);

    /// <summary>What tells a daemon from a later one of its name; null if the cluster has no such daemon.</summary>
    public static string? IncarnationOf(ClusterMap map, string daemon) =>
        map.Osds.FirstOrDefault(osd => osd.Id.ToString() == daemon)?.Uuid.ToString()
        ?? map.Monitors.Where(monitor => $"mon.{monitor.Name}" == daemon).Select(one => $"{one.Id}").FirstOrDefault()
        ?? (daemon == Crash.WholeCluster || GatewayRecord.Find(map, daemon) is not null ? "" : null);

    /// <summary>A daemon's crashes that are not too old, oldest first.</summary>
    public List<Crash> Of(string daemon) =>
        records.Find(Section + daemon) is { } value
            ? [.. CrashListReply.Parser.ParseFrom(value).Crashes.Where(IsKept)]
            : [];

    /// <summary>Replaces a daemon's crashes, of which those nearest to the present are kept: what was recorded while
    /// the clocks were ahead must not keep out the crashes of today.</summary>
    public static void Store(MapDraft draft, string daemon, IEnumerable<Crash> crashes) =>
        draft.Private.Set(
            Section + daemon,
            new CrashListReply
            {
                Crashes =
                {
                    crashes
                        .OrderByDescending(crash => Math.Abs(draft.UnixMilliseconds - crash.RestartedUnixMs))
                        .TakeLast(MostPerDaemon)
                        .OrderBy(crash => crash.RestartedUnixMs),
                },
            }.ToByteArray()
        );

    /// <summary>Forgets the daemons with only old crashes, and the quietest ones if there are too many.</summary>
    public void Trim(MapDraft draft)
    {
        foreach (
            Crash nearest in Stored()
                .Select(crashes => crashes.MinBy(Distance)!)
                .OrderBy(Distance)
                .Where((crash, at) => at >= MostDaemons || !IsKept(crash))
        )
        {
            draft.Private.Set(Section + nearest.Daemon, null);
        }
    }

    /// <summary>Raises the check for the daemons that keep crashing.</summary>
    public void Judge(List<HealthFinding> findings, ClusterMap map)
    {
        Crash[][] repeated =
        [
            .. from crashes in Stored()
            let recent = Array.FindAll([.. crashes], Counts)
            where recent.Length >= Repeated
            let incarnation = IncarnationOf(map, recent[0].Daemon)
            let own = Array.FindAll(recent, crash => crash.Incarnation == incarnation)
            where own.Length >= Repeated
            select own,
        ];
        HealthReport.Add(
            findings,
            HealthCodes.DaemonCrashing,
            CauseText.Join(repeated.Select(crashes => NameOf(crashes[^1])))
                + (repeated.Length == 1 ? " keeps crashing" : " keep crashing"),
            [.. repeated.Select(Describe)],
            "'storage health crashes' lists the crashes. Read the daemon's log on its host, and the kernel's log for a "
                + "lack of memory. When the cause is removed, run 'storage health crashes --acknowledge'"
        );
    }

    // A gateway has its host in its name.
    private static string NameOf(Crash crash) =>
        GatewayRecord.IsName(crash.Daemon) || crash.Host.Length == 0 ? crash.Daemon : $"{crash.Daemon} on {crash.Host}";

    private string Describe(Crash[] crashes) =>
        $"{NameOf(crashes[^1])}: {(crashes.Length == MostPerDaemon ? "at least " : "")}{crashes.Length} crashes within "
        + $"a day, the last before {CauseText.Time(crashes[^1].RestartedUnixMs, now)}"
        + (crashes[^1].Reason.Length > 0 ? $": {crashes[^1].Reason}" : "");

    // By the distance, so that what was recorded while the clocks were far ahead does not stay until that time comes.
    private long Distance(Crash crash) => Math.Abs(now - crash.RestartedUnixMs);

    private bool IsKept(Crash crash) => Distance(crash) < KeptMilliseconds;

    private bool Counts(Crash crash) => !crash.Acknowledged && Distance(crash) < TimeSpan.MillisecondsPerDay;

    private IEnumerable<IReadOnlyList<Crash>> Stored() =>
        records.Under(Section).Select(value => CrashListReply.Parser.ParseFrom(value).Crashes);
}
