using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Messaging.Links;

namespace Storage.Monitor.Quorum;

/// <summary>Judges whether this monitor is sick. A sick monitor keeps its vote, but leaves leadership and its clients
/// to a sound one. It does not ask for them back, so nothing flaps.</summary>
internal sealed class MonitorFitness(
    MonitorContext context,
    MonitorDisk disk,
    RaftDriver driver,
    BulletinExchange bulletins,
    Membership membership,
    MonitorRoster roster,
    LinkWatch links,
    QuorumLinks quorumLinks
)
{
    // A disk is slow if it is so many times slower than another monitor's, and slow enough to matter. On an overloaded
    // machine all are alike. From the last figure on, elections fail whatever the others do.
    private const int SlowFactor = 8;
    private const int NoticeableMilliseconds = 100;
    private const int UselessMilliseconds = 1000;

    private static readonly TimeSpan s_hung = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_hold = TimeSpan.FromSeconds(30);

    // Monitors whose disks become slow together learn that of each other within this time.
    private static readonly TimeSpan s_slowFor = TimeSpan.FromSeconds(6);

    // A leader takes no changes while it hands over.
    private static readonly TimeSpan s_betweenHandovers = TimeSpan.FromSeconds(3);

    private readonly Dictionary<MonitorAilments, TimeSpan> _heldUntil = [];
    private TimeSpan? _slowSince;
    private TimeSpan _handOverAt;

    /// <summary>Whether something is wrong with this monitor.</summary>
    public bool IsSick => bulletins.Ailments != MonitorAilments.None;

    /// <summary>Whether clients get maps sooner from the leader than from this monitor.</summary>
    public bool SendsClientsAway =>
        (IsSick || driver.IsStalled || quorumLinks.IsLinkToLeaderBad)
        && context.Raft.Leader.Value != context.Id
        && IsSound(context.Raft.Leader.Value);

    /// <summary>Judges anew, and hands leadership over if that helps.</summary>
    public void Tick()
    {
        TimeSpan now = context.Loop.Now;
        _slowSince = IsDiskSlow() ? _slowSince ?? now : null;
        MonitorAilments ailments =
            Hold(MonitorAilments.HungDisk, disk.BusyFor >= s_hung)
            | Hold(MonitorAilments.SlowDisk, now - _slowSince >= s_slowFor)
            | Hold(MonitorAilments.FullDisk, disk.IsFull)
            | Hold(MonitorAilments.BadLinks, links.AreMostBad || quorumLinks.AreMostBad);
        if (ailments != bulletins.Ailments)
        {
            bulletins.Ailments = ailments;
            context.Log.LogWarning(
                "mon.{Name}: {State}",
                context.Name,
                Status.MonitorHealth.Describe(bulletins.Of(context.Id)!)
            );
        }

        context.Raft.IsReluctant = IsSick;
        if (IsSick && context.Leader.IsLeading && now >= _handOverAt)
        {
            _handOverAt = now + s_betweenHandovers;
            membership.TransferLeadership(IsSound);
        }
    }

    private bool IsSound(ulong monitor) =>
        bulletins.Of(monitor) is { Ailments: MonitorAilments.None } && !bulletins.IsForked(monitor);

    private bool IsDiskSlow()
    {
        int own = disk.SyncMilliseconds;
        return own >= UselessMilliseconds || (own >= NoticeableMilliseconds && roster.Monitors.Any(IsFarFaster));

        bool IsFarFaster(MonitorInfo monitor) =>
            bulletins.Of(monitor.Id) is { SyncMilliseconds: >= 0 and var theirs } && theirs <= own / SlowFactor;
    }

    private MonitorAilments Hold(MonitorAilments ailment, bool isPresent)
    {
        if (isPresent)
        {
            _heldUntil[ailment] = context.Loop.Now + s_hold;
        }

        return context.Loop.Now < _heldUntil.GetValueOrDefault(ailment) ? ailment : MonitorAilments.None;
    }
}
