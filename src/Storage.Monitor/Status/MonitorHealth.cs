using Storage.Cluster;
using Storage.Monitor.Quorum;

namespace Storage.Monitor.Status;

/// <summary>The health checks that follow from the monitors' bulletins.</summary>
internal static class MonitorHealth
{
    /// <summary>Adds the checks.</summary>
    public static void Judge(List<HealthFinding> findings, MonitorRoster roster, BulletinExchange bulletins)
    {
        Add(
            HealthCodes.MonDiskSlow,
            MonitorAilments.HungDisk | MonitorAilments.SlowDisk,
            "hangs or is slow",
            "look at the kernel's log and at other users of that disk, or move the monitor to another node"
        );
        Add(
            HealthCodes.MonDiskFull,
            MonitorAilments.FullDisk,
            "is full or nearly full",
            "make room in that file system, but delete nothing in the monitor's folder; it goes on by itself"
        );
        string[] damaged =
        [
            .. from monitor in roster.Monitors
            let bulletin = bulletins.Of(monitor.Id)
            where bulletin?.Scrubs?.Damage.Length > 0
            select $"mon.{monitor.Name} ({bulletin.Place}): {bulletin.Scrubs!.Damage}",
        ];
        HealthReport.Add(
            findings,
            HealthCodes.MonStoreDamaged,
            $"{HealthReport.Plural(damaged.Length, "mon")} with damaged files, which the next start needs",
            damaged,
            "do not restart it. Add a monitor on a sound disk ('storage mon add NAME'), and then remove this one "
                + "('storage mon rm NAME')"
        );
        string[] forked =
        [
            .. from monitor in roster.Monitors
            where bulletins.IsForked(monitor.Id)
            select $"mon.{monitor.Name} has applied other changes than the leader",
        ];
        HealthReport.Add(
            findings,
            HealthCodes.MonForked,
            $"{HealthReport.Plural(forked.Length, "mon")} with another history",
            forked,
            $"start all OSDs. If {HealthCodes.MonStateOld} appears, follow it. Otherwise stop the monitor, "
                + "remove it ('storage mon rm NAME'), and add a new one"
        );

        void Add(HealthCode code, MonitorAilments ailments, string state, string remedy)
        {
            string[] lines =
            [
                .. from monitor in roster.Monitors
                let bulletin = bulletins.Of(monitor.Id)
                where bulletin is not null && (bulletin.Ailments & ailments) != 0
                select $"mon.{monitor.Name} ({(bulletin.Place.Length > 0 ? bulletin.Place : monitor.Address.Host)}): "
                    + Describe(bulletin with { Ailments = bulletin.Ailments & ailments }),
            ];
            HealthReport.Add(
                findings,
                code,
                $"{HealthReport.Plural(lines.Length, "mon")} with a disk that {state}",
                lines,
                remedy
            );
        }
    }

    /// <summary>Names a monitor's worst ailment.</summary>
    public static string Describe(MonitorBulletin bulletin) =>
        bulletin.Ailments.HasFlag(MonitorAilments.HungDisk) ? "a write to its disk has hung for 10 s or more"
        : bulletin.Ailments.HasFlag(MonitorAilments.FullDisk) ? "its file system has too little room for its log"
        : bulletin.Ailments.HasFlag(MonitorAilments.SlowDisk)
            ? $"its disk has been slow, and takes {bulletin.SyncMilliseconds} ms for a synced write now"
        : bulletin.Ailments.HasFlag(MonitorAilments.BadLinks) ? "its links to several hosts are bad"
        : "its disk and its links are sound";
}
