using Storage.Cluster;
using Storage.Monitor.Quorum;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Notifications;

/// <summary>Notices that no leader can store a call for help. Of the monitors that still hear each other, the one with
/// the lowest id then calls. So does a leader that has halted the map.</summary>
internal sealed class QuorumAlarm(
    MonitorContext context,
    MonitorRoster roster,
    RaftDriver driver,
    BulletinExchange bulletins,
    OsdRollCall osds
)
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(25);

    // One probe that was too slow is no news.
    private static readonly TimeSpan s_settling = TimeSpan.FromSeconds(15);

    private TimeSpan _heldAt;

    /// <summary>What this monitor has to tell; null while it has a leader, or another monitor tells.</summary>
    public Notice? Raised { get; private set; }

    // Whether redundancy is lacking is not known without a leader.
    private string Harm => osds.Outlook.Harm.Or(DataState.Unknown).Word();

    public void Tick()
    {
        if (context.Leader is { IsLeading: true, Halt: { Reason: RefusalReason.NotAllowedNow } halt })
        {
            Raised ??= Begin(
                context.UnixMilliseconds,
                new HealthCause
                {
                    Id = HealthCodes.MonStateOld.Name,
                    What = halt.Message,
                    NextStep = "run 'storage health --detail'",
                    Harm = DataState.Unknown.Word(),
                }
            );
            return;
        }

        TimeSpan lasted = context.Loop.Now - driver.LeaderlessSince;
        if (!context.Raft.Leader.IsNone || lasted < s_patience)
        {
            Raised = null;
            return;
        }

        ILookup<bool, Cluster.MonitorInfo> heard = roster.Monitors.ToLookup(monitor =>
            bulletins.Of(monitor.Id) is not null
        );
        if (Raised is null ? !HasToTell(heard[true]) : !MayRenew(Raised))
        {
            return;
        }

        // A monitor that is cut off cannot know whether the others have a quorum.
        string[] silent = [.. heard[false].Select(monitor => "mon." + monitor.Name)];
        long began = Raised?.BeganUnixMs ?? context.UnixMilliseconds - (long)lasted.TotalMilliseconds;
        string lack = $"has no quorum since {CauseText.Time(began, context.UnixMilliseconds)}";
        ClientOutlook outlook = osds.Outlook;
        _heldAt = context.Loop.Now;
        Raised = Begin(
            began,
            new HealthCause
            {
                Id = "quorum",
                What = outlook.IsAlone
                    ? $"mon.{context.Name} reaches no other host, and {lack}"
                    : $"mon.{context.Name} {lack}"
                        + (silent.Length > 0 ? $", and does not hear {CauseText.Join(silent)}" : ""),
                Effect = outlook switch
                {
                    { MayBeCutOff: false } => $"{outlook.Text}; nothing can be changed and no failure is handled",
                    { Harm: DataState.Healthy } => $"{outlook.Text}; unless only mon.{context.Name} is cut off, "
                        + "nothing can be changed and no failure is handled",
                    _ => $"{outlook.Text}, and no failure is handled",
                },
                Harm = Harm,
                NextStep =
                    (
                        outlook.MayBeCutOff
                            ? "run 'storage status' on another node. If it finds a quorum, check the network of "
                                + $"mon.{context.Name}. Otherwise start"
                            : "run 'storage mon status'. Start"
                    )
                    + " the missing monitors with 'storage node start' on their nodes, and check the network between "
                    + "them. If they are lost for good, see 'storage mon rebuild --help'",
                Daemons = { silent },
            }
        );
    }

    private bool HasToTell(IEnumerable<Cluster.MonitorInfo> heard)
    {
        // The others go on without a monitor whose disk hangs, or whose history differs.
        bool isLeftOut = driver.IsStalled || roster.Monitors.Any(monitor => bulletins.IsForked(monitor.Id));
        return !heard.Any(monitor => monitor.Id < context.Id)
            && !(isLeftOut && 2 * (heard.Count() - 1) > roster.Monitors.Count);
    }

    private bool MayRenew(Notice raised) => raised.Cause.Harm == Harm || context.Loop.Now - _heldAt >= s_settling;

    private Notice Begin(long began, HealthCause cause) =>
        new()
        {
            Kind = NoticeKind.Began,
            TimeUnixMs = context.UnixMilliseconds,
            BeganUnixMs = began,
            Cause = new HealthCause(cause)
            {
                Severity = HealthStatus.Err,
                Critical = true,
                SinceUnixMs = began,
            },
        };
}
