using Microsoft.Extensions.Logging;
using Storage.Reactor.Files;

namespace Storage.Monitor.Quorum;

/// <summary>Has this monitor check its files every hour, and whenever any monitor asks for it. A monitor asks by
/// raising a number in its bulletin, and each tells there up to which number it has checked.</summary>
internal sealed class MonitorScrubs(
    MonitorContext context,
    MonitorRoster roster,
    MonitorDisk disk,
    BulletinExchange bulletins
)
{
    private static readonly TimeSpan s_interval = TimeSpan.FromHours(1);

    private TimeSpan? _beganAt;
    private bool _isUnderWay;

    /// <summary>The monitors that have yet to make the check that was asked for last, and will.</summary>
    public IEnumerable<string> Pending =>
        from monitor in roster.Monitors
        where
            bulletins.Of(monitor.Id) is { Scrubs: { } scrubs } bulletin
            && scrubs.Done < bulletins.Scrubs.Wanted
            && (bulletin.Ailments & (MonitorAilments.HungDisk | MonitorAilments.FullDisk)) == 0
        select $"mon.{monitor.Name}";

    /// <summary>The name of a monitor whose files are damaged; null if none is known.</summary>
    private string? Damaged =>
        roster.Monitors.FirstOrDefault(one => bulletins.Of(one.Id)?.Scrubs?.Damage.Length > 0)?.Name;

    /// <summary>Asks all monitors for a new check.</summary>
    public void Request() => bulletins.Scrubs = bulletins.Scrubs with { Wanted = HighestWanted() + 1 };

    /// <summary>Begins a check that is due, and gives the leader the newest verdicts.</summary>
    public void Tick()
    {
        long wanted = HighestWanted();
        bulletins.Scrubs = bulletins.Scrubs with { Wanted = wanted };
        _beganAt ??= context.Loop.Now; // the start has read it all
        if (!_isUnderWay && (bulletins.Scrubs.Done < wanted || context.Loop.Now - _beganAt >= s_interval))
        {
            (_isUnderWay, _beganAt) = (true, context.Loop.Now);
            disk.Check(findings => OnChecked(findings, wanted));
        }

        context.Leader.Statistics.DamagedMonitor = Damaged;
    }

    private long HighestWanted() =>
        roster
            .Monitors.Select(monitor => bulletins.Of(monitor.Id)?.Scrubs?.Wanted ?? 0)
            .Append(bulletins.Scrubs.Wanted)
            .Max();

    private void OnChecked(FileFindings findings, long wanted)
    {
        _isUnderWay = false;
        bulletins.Scrubs = bulletins.Scrubs with { Done = wanted, Damage = findings.Summary };
        foreach (string what in findings.Mended)
        {
            context.Log.LogWarning("mon.{Name} has found and mended damage in {What}", context.Name, what);
        }

        foreach (string what in findings.Damaged)
        {
            context.Log.LogError("mon.{Name} may not start again, because of damage in {What}", context.Name, what);
        }
    }
}
