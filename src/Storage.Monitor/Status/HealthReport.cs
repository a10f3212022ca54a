using System.Globalization;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;

namespace Storage.Monitor.Status;

/// <summary>Finds what is wrong with the cluster, from the map and from what OSDs report.</summary>
public static class HealthReport
{
    /// <summary>Begins the last line of a check's details.</summary>
    internal const string RemedyLabel = "what to do: ";

    private const int MostDetails = 50;
    private const long ManyRepairs = 10;

    /// <summary>All checks.</summary>
    /// <param name="state">The replicated state.</param>
    /// <param name="statistics">What OSDs reported.</param>
    /// <param name="quorum">The quorum.</param>
    /// <param name="policy">The rules in effect.</param>
    /// <param name="now">Time on the loop.</param>
    /// <returns>The findings: muted ones last, the worst first, then by code.</returns>
    public static IReadOnlyList<HealthFinding> Make(
        MapState state,
        ClusterStatistics statistics,
        QuorumView quorum,
        MonitorPolicy policy,
        TimeSpan now
    ) =>
        state.Map is null
            ? []
            : Make(state, statistics, quorum, policy, [.. statistics.Views(state.Map, now, policy.StaleAfter)]);

    /// <summary>The same, for a caller who has the views of all PGs.</summary>
    internal static IReadOnlyList<HealthFinding> Make(
        MapState state,
        ClusterStatistics statistics,
        QuorumView quorum,
        MonitorPolicy policy,
        PgView[] views
    )
    {
        if (state.Map?.WithoutTrash is not { } map)
        {
            return [];
        }

        var findings = new List<HealthFinding>();
        JudgeMonitors(findings, quorum, policy);
        JudgeMonitorCount(findings, map);
        findings.AddRange(quorum.Findings);
        var domains = new Lazy<FailureDomains>(() => new FailureDomains(map.Crush));
        JudgeOsds(
            findings,
            map,
            osd =>
                OsdDiskHealth.IsAside(osd, statistics)
                    ? $": its database has no room, see {HealthCodes.OsdDatabaseFull}"
                : domains.Value.HostOf(osd.Id) is { } host && map.Configuration.ContainsKey(HostMaintenance.KeyOf(host))
                    ? ": in maintenance"
                : Sickness.SickDiskHealth.ExplainDown(osd, statistics) ?? GraceOf(osd, state, quorum, policy),
            osd => PlaceOf(osd, domains.Value, statistics)
        );
        Disks.SharedDeviceHealth.Judge(findings, map);
        new Disks.DiskKeyRing(state.Records).Judge(findings, map);
        Disks.KeyReports.Judge(findings, map, state.Records);
        Gateways.GatewayHealth.Judge(findings, map, quorum.DroppedClients, quorum.AstrayAddresses);
        new CrashLog(state.Records, quorum.UnixMilliseconds).Judge(findings, map);
        SecurityHealth.Judge(findings, map, quorum);
        UpgradeProgress.Judge(findings, UpgradeProgress.Of(map, statistics, quorum));
        quorum.Mirrors?.Judge(findings, map);
        quorum.Contents.Buckets.Judge(findings);
        quorum.UncountedBuckets.Judge(findings);
        quorum.Jobs.Judge(findings);
        quorum.Deliveries.Judge(findings);
        quorum.LoginProviders.Judge(findings);
        Sites.SiteHealth.Judge(findings, map);
        JudgeFlags(findings, map);
        Maintenance.MaintenanceHealth.Judge(findings, map, quorum.UnixMilliseconds);
        OsdId[] full = statistics.FindFull(map, policy.FullRatio);
        JudgeSpace(findings, map, statistics, policy, full);
        statistics.Healing.Judge(findings);
        OsdDiskHealth.Judge(findings, map, statistics, state.Records, osd => domains.Value.HostOf(osd));
        JudgeReadErrors(findings, map, statistics);
        Disks.LostWritesHealth.Judge(findings, map, statistics);
        JudgeSlowOperations(findings, map, statistics);
        JudgeGroups(findings, views);
        JudgePools(findings, map, views, full, AreOnlyDatabasesFull(statistics, full));
        new Pools.FailureDomainHealth(map, domains.Value).Judge(findings, views);
        new Pools.PlacementHealth(map, domains.Value).Judge(findings, views);
        JudgeGroupCounts(findings, map, statistics, views, policy);
        Balancing.LoadHealth.Judge(findings, map, statistics, views, policy);
        Tiers.TierHealth.Judge(findings, map, statistics, views, policy);
        return
        [
            .. findings
                .Select(finding => HealthMutes.Apply(map, finding))
                .OrderBy(finding => finding.IsMuted)
                .ThenByDescending(finding => finding.Level)
                .ThenBy(finding => finding.Code, StringComparer.Ordinal),
        ];
    }

    /// <summary>The worst level of a list, muted findings apart.</summary>
    /// <param name="findings">The list.</param>
    /// <returns>OK for an empty one.</returns>
    public static HealthLevel Worst(IReadOnlyList<HealthFinding> findings) =>
        findings
            .Where(finding => !finding.IsMuted)
            .Select(finding => finding.Level)
            .DefaultIfEmpty(HealthLevel.Ok)
            .Max();

    private static void JudgeMonitors(List<HealthFinding> findings, QuorumView quorum, MonitorPolicy policy)
    {
        quorum.Clocks.Judge(findings, quorum.Leader, policy.ClockDriftAllowed);
        string[] down = [.. quorum.Monitors.Except(quorum.InQuorum, StringComparer.Ordinal)];
        Add(
            findings,
            HealthCodes.MonDown,
            $"{down.Length}/{quorum.Monitors.Count} mons down, quorum {string.Join(',', quorum.InQuorum)}",
            [.. down.Select(name => $"mon.{name} is not in quorum")],
            "start the monitor again, or replace it if its disk is lost"
        );
    }

    // By nodes, not by CRUSH hosts: only a node can be given a monitor by one command.
    private static void JudgeMonitorCount(List<HealthFinding> findings, ClusterMap map)
    {
        const int Enough = 3;
        int nodes =
            map.Monitors.Count >= Enough ? 0 : map.Security.Entities.Values.Count(entity => entity.Rights.IsNode);
        Add(
            findings,
            HealthCodes.MonTooFew,
            $"only {map.Monitors.Count} of {nodes} nodes {(map.Monitors.Count == 1 ? "has" : "have")} a monitor, so "
                + "the cluster could not bear the loss of one",
            [
                .. from monitor in map.Monitors
                where nodes >= Enough
                select $"the cluster would have no quorum without mon.{monitor.Name}",
            ],
            "give another node a monitor: 'storage auth caps node.NAME --allow monitor', then 'storage join' there"
        );
    }

    private static bool AreOnlyDatabasesFull(ClusterStatistics statistics, OsdId[] full) =>
        full.All(osd => statistics.Of(osd) is { LacksMetadataRoom: true, Database: not null });

    // The device is known only if the OSD has reported to this leader.
    private static string PlaceOf(OsdInfo osd, FailureDomains domains, ClusterStatistics statistics)
    {
        string? host = domains.HostOf(osd.Id);
        string?[] facts =
        [
            host is null ? null : $"host {host}",
            statistics.Of(osd.Id)?.Device is { Length: > 0 } device ? $"device {device}" : null,
            osd.Address.IsNone ? null : $"address {osd.Address}",
        ];
        return facts.Any(fact => fact is not null) ? $" ({string.Join(", ", facts.OfType<string>())})" : "";
    }

    // Of an OSD that said goodbye: nothing is copied until it is marked out.
    private static string GraceOf(OsdInfo osd, MapState state, QuorumView quorum, MonitorPolicy policy)
    {
        long? left =
            (long)policy.DownOutInterval.TotalSeconds - ((quorum.ClockMilliseconds - state.DownSince(osd.Id)) / 1000);
        return !osd.HasStopped ? ""
            : policy.DownOutInterval == TimeSpan.Zero || (state.Map!.Flags & ClusterFlags.NoOut) != 0 ? ": restarting"
            : left > 0 ? $": restarting, {left} s of grace left"
            : "";
    }

    private static void JudgeOsds(
        List<HealthFinding> findings,
        ClusterMap map,
        Func<OsdInfo, string> grace,
        Func<OsdInfo, string> place
    )
    {
        OsdInfo[] all = [.. map.Osds];
        OsdInfo[] down = [.. all.Where(osd => !osd.IsUp && osd.IsIn)];
        Add(
            findings,
            HealthCodes.OsdDown,
            $"{Plural(down.Length, "osd")} down"
                + (down.Length > 0 && down.All(osd => osd.HasStopped) ? grace(down.MinBy(osd => osd.DownAt)!) : ""),
            [.. down.Select(osd => $"{osd.Id} is down since epoch {osd.DownAt}{grace(osd)}{place(osd)}")],
            "look at the daemon and its node; if the disk is dead, replace it ('storage osd replace N --device DISK') "
                + "or give it up ('storage osd rm N')"
        );
        OsdInfo[] autoOut = [.. all.Where(osd => osd.AutoOut && !osd.IsIn && osd.UpFrom > Epoch.None)];
        Add(
            findings,
            HealthCodes.OsdOut,
            $"{Plural(autoOut.Length, "osd")} marked out after having been down",
            [
                .. autoOut.Select(osd =>
                    $"{osd.Id} was marked out by the monitors; down since epoch {osd.DownAt}{place(osd)}"
                ),
            ],
            "its data moves to other OSDs; repair or replace it, or give it up ('storage osd rm N')"
        );
        int usable = all.Count(osd => osd.IsIn);
        PoolInfo[] wanting = [.. map.Pools.Where(pool => pool.PgCount > 0 && pool.Size > usable)];
        Add(
            findings,
            HealthCodes.TooFewOsds,
            $"{Plural(usable, "osd")} in, fewer than pools want copies or shards",
            [.. wanting.Select(pool => $"pool '{pool.Name}' has size {pool.Size}")],
            "add OSDs, mark OSDs in, or lower the size of a pool of copies"
        );
    }

    private static void JudgeFlags(List<HealthFinding> findings, ClusterMap map)
    {
        string[] names = [.. FlagNames.Of(map.OperatorFlags)];
        Add(
            findings,
            HealthCodes.OsdMapFlags,
            $"{string.Join(',', names)} flag(s) set",
            [.. names.Select(name => $"flag {name} is set")],
            "run 'storage osd unset FLAG' when the maintenance is over"
                + (
                    names.Contains("nodown")
                        ? ", and 'storage osd unset nodown' at once if clients wait: nothing goes on without a failed "
                            + "OSD or site meanwhile"
                        : ""
                )
        );
    }

    private static void JudgeSpace(
        List<HealthFinding> findings,
        ClusterMap map,
        ClusterStatistics statistics,
        MonitorPolicy policy,
        OsdId[] full
    )
    {
        (OsdId Osd, double Used)[] used =
        [
            .. map.Osds.Where(osd => osd.IsUp).Select(osd => (osd.Id, statistics.UsedRatio(osd.Id) ?? 0)),
        ];
        Judge(
            HealthCodes.OsdFull,
            "full: writes that need new space fail",
            policy.FullRatio,
            entry => full.Contains(entry.Osd),
            AreOnlyDatabasesFull(statistics, full)
                ? $"make room for the database, see {HealthCodes.OsdDatabaseFull}"
                : "delete data (that works on a full cluster) or add OSDs; 'storage osd df' shows whether others have "
                    + "room, to "
                    + "which reweight or the balancer moves data"
        );
        Judge(
            HealthCodes.OsdBackfillFull,
            "too full for backfill",
            policy.BackfillFullRatio,
            entry => entry.Used >= policy.BackfillFullRatio && !full.Contains(entry.Osd),
            "add OSDs, or move data away ('storage osd reweight N 0.9')"
        );
        Judge(
            HealthCodes.OsdNearFull,
            "nearly full",
            policy.NearFullRatio,
            entry =>
                entry.Used >= policy.NearFullRatio
                && entry.Used < policy.BackfillFullRatio
                && !full.Contains(entry.Osd),
            "add OSDs or delete data before writes fail"
        );

        void Judge(
            HealthCode code,
            string word,
            double limit,
            Func<(OsdId Osd, double Used), bool> isHit,
            string remedy
        )
        {
            (OsdId Osd, double Used)[] hit = [.. used.Where(isHit)];
            Add(
                findings,
                code,
                $"{Plural(hit.Length, "osd")} {word}",
                [
                    .. hit.Select(entry =>
                        statistics.Of(entry.Osd) is { LacksMetadataRoom: true, RoomBytes: 0 }
                            ? $"{entry.Osd} has no room for metadata: make room in the file system of its " + "database"
                            : string.Create(
                                CultureInfo.InvariantCulture,
                                $"{entry.Osd} is {entry.Used * 100:0.0}% full, the limit is {limit * 100:0}%"
                            ) + DescribeResharing(statistics.Of(entry.Osd))
                    ),
                ],
                remedy
            );
        }
    }

    private static string DescribeResharing(OsdStatistics? report) =>
        report is { ResharingGroups: > 0 and var groups }
            ? $"; it may free space by itself, as it searches {Plural((int)Math.Min(groups, int.MaxValue), "pg")} "
                + "for blocks that snapshots store twice"
            : "";

    private static void JudgeReadErrors(List<HealthFinding> findings, ClusterMap map, ClusterStatistics statistics)
    {
        OsdStatistics[] reports = [.. map.Osds.Select(osd => statistics.Of(osd.Id)).OfType<OsdStatistics>()];
        OsdStatistics[] open = [.. reports.Where(report => report.ReadErrors > report.RepairedErrors)];
        Add(
            findings,
            HealthCodes.OsdReadErrors,
            $"{open.Sum(report => report.ReadErrors - report.RepairedErrors)} read errors on "
                + $"{Plural(open.Length, "osd")} not repaired",
            [
                .. open.Select(report =>
                    $"{report.Osd} met {report.ReadErrors} checksum or disk errors, {report.RepairedErrors} repaired "
                    + "from other copies"
                ),
            ],
            "repair follows by itself while another copy is good; 'storage pg list-inconsistent PG' tells of which "
                + "objects none is"
        );
        OsdStatistics[] many = [.. reports.Where(report => report.RepairedErrors >= ManyRepairs)];
        Add(
            findings,
            HealthCodes.OsdTooManyRepairs,
            $"{Plural(many.Length, "osd")} with {ManyRepairs} or more repaired read errors",
            [
                .. many.Select(report =>
                    $"{report.Osd}: {report.RepairedErrors} objects were repaired from other copies since it started"
                ),
            ],
            "the disk is probably dying: mark its OSD out and replace it; or, once the cause is removed, run 'storage "
                + "osd clear-errors N'"
        );
    }

    private static void JudgeSlowOperations(List<HealthFinding> findings, ClusterMap map, ClusterStatistics statistics)
    {
        OsdStatistics[] slow =
        [
            .. map
                .Osds.Where(osd => osd.IsUp)
                .Select(osd => statistics.Of(osd.Id))
                .OfType<OsdStatistics>()
                .Where(report => report.SlowOperations > 0),
        ];
        Add(
            findings,
            HealthCodes.SlowOps,
            $"{slow.Sum(report => report.SlowOperations)} client operations wait for long on "
                + $"{Plural(slow.Length, "osd")}",
            [
                .. slow.Select(report =>
                    $"{report.Osd}: {report.SlowOperations} slow, the oldest a {report.SlowestOperation}"
                ),
            ],
            "see what the oldest one waits for: a group that is not active, a copy that is missing, or a slow disk"
        );
    }

    private static void JudgeGroups(List<HealthFinding> findings, PgView[] views)
    {
        PgView[] unavailable = [.. views.Where(view => !view.Is("active") || view.Is("stale"))];
        bool unknownOnly = unavailable.All(view => view.State == "unknown");
        int readable = unavailable.Count(view => view.Is("readonly") && !view.Is("stale"));
        bool readableOnly = readable == unavailable.Length;
        string kind =
            unknownOnly ? "unknown"
            : readableOnly ? "read-only, writes wait"
            : readable > 0 ? $"inactive, of which {readable} still serve reads"
            : "inactive";
        Add(
            findings,
            HealthCodes.PgAvailability,
            $"Reduced data availability: {Plural(unavailable.Length, "pg")} {kind}",
            [.. unavailable.Select(Describe)],
            unknownOnly ? "their primaries have not reported to this leader yet"
                : unavailable.All(view => view.PeersBriefly || view.State == "unknown")
                    ? "wait a few seconds: they peer, as after each move of a copy or a primary"
                : readableOnly
                    ? "they have fewer shards than min_size: start the OSDs that are down, or mark them out if other "
                        + "OSDs can take their shards"
                : "'storage pg query PG' tells which OSDs they wait for"
        );
        PgView[] degraded = [.. views.Where(view => view.Is("degraded") || view.Is("undersized"))];
        Add(
            findings,
            HealthCodes.PgDegraded,
            $"Degraded data redundancy: {degraded.Sum(view => view.Report?.MissingCopies ?? 0)} object "
                + $"{PartsOf(degraded)} missing, {Plural(degraded.Length, "pg")} degraded",
            [.. degraded.Select(Describe)],
            "recovery mends this by itself where enough OSDs are up and in"
        );
        PgView[] damaged = [.. views.Where(view => view.IsInconsistent)];
        Add(
            findings,
            HealthCodes.OsdScrubErrors,
            $"{damaged.Sum(view => view.Report?.ScrubErrors ?? 0)} scrub errors",
            [.. damaged.Select(Describe)],
            $"see {HealthCodes.PgDamaged}"
        );
        Add(
            findings,
            HealthCodes.PgDamaged,
            $"Possible data damage: {Plural(damaged.Length, "pg")} inconsistent",
            [.. damaged.Select(Describe)],
            "'storage pg list-inconsistent PG' tells which objects and copies; 'storage pg repair PG' replaces what "
                + "is certainly bad; "
                + "where no copy is certain, choose one with --trust"
        );
        PgView[] tooFull = [.. views.Where(view => view.Is("backfill_toofull"))];
        Add(
            findings,
            HealthCodes.PgBackfillFull,
            $"{Plural(tooFull.Length, "pg")} cannot be filled: an osd is too full",
            [.. tooFull.Select(Describe)],
            "delete data, add OSDs, or move data by reweight; 'storage osd df' shows which osd is at the limit"
        );
        PgView[] recoveryFull = [.. views.Where(view => view.Is("recovery_toofull"))];
        Add(
            findings,
            HealthCodes.PgRecoveryFull,
            $"{Plural(recoveryFull.Length, "pg")} cannot recover: an osd is too full",
            [.. recoveryFull.Select(Describe)],
            "delete data, add OSDs, or raise mon_osd_backfillfull_ratio; 'storage osd df' shows which osd is at the "
                + "limit"
        );
        PgView[] unfound = [.. views.Where(view => view.Report is { UnfoundObjects: > 0 })];
        Add(
            findings,
            HealthCodes.ObjectUnfound,
            $"{unfound.Sum(view => view.Report!.UnfoundObjects)} objects have "
                + (PartsOf(unfound) == "copies" ? "no known copy" : "no known copy or too few shards"),
            [.. unfound.Select(view => $"pg {view.Group}: {view.Report!.UnfoundObjects} unfound")],
            "'storage pg query PG' tells which OSDs may have them: start those; only when they are gone for good, run "
                + "'storage osd lost N --yes-i-really-mean-it' and then 'storage pg mark-unfound-lost PG revert "
                + "--yes-i-really-mean-it'"
        );
        PgView[] lost = [.. views.Where(view => view.Report is { LostObjects: > 0 })];
        Add(
            findings,
            HealthCodes.DataLost,
            $"{lost.Sum(view => view.Report!.LostObjects)} objects have lost bytes, which read as errors",
            [.. lost.Select(view => $"pg {view.Group}: {view.Report!.LostObjects} with lost bytes")],
            "'storage lost ls' names the volumes and offsets, buckets and keys: write those bytes again, restore "
                + "them from a backup, or delete them. The old data of a key stays listed for up to an hour"
        );
        PgView[] outdated = [.. views.Where(view => view.Report is { OutdatedObjects: > 0 })];
        Add(
            findings,
            HealthCodes.ObjectOutdated,
            $"{outdated.Sum(view => view.Report!.OutdatedObjects)} objects or more have lost acknowledged writes, "
                + "because disks came back with an older state",
            [.. outdated.Select(view => $"pg {view.Group}: {view.Report!.OutdatedObjects} outdated")],
            "'storage lost ls' names them: run 'storage lost repair', check or restore that data, and then accept it "
                + "with 'storage pg mark-unfound-lost PG revert --yes-i-really-mean-it'"
        );
        PgView[] unsure = [.. views.Where(view => view.Report is { LostLog.IsOpen: true })];
        Add(
            findings,
            HealthCodes.PgLogLost,
            $"{unsure.Length} pgs went on without the log of some writes, and answer errors for data that may be lost",
            [
                .. unsure.Select(view =>
                    $"pg {view.Group} "
                    + (view.Report!.LostLog.AwaitsInventory ? "waits for its inventory" : "has an older copy")
                ),
            ],
            "for each pg with an older copy, 'storage pg mark-unfound-lost PG revert --yes-i-really-mean-it' accepts "
                + "its data, and 'delete' in place of 'revert' gives it up; the inventory follows by itself when all "
                + "pgs of the pool are active"
        );

        static string PartsOf(PgView[] some) =>
            Array.TrueForAll(some, view => view.Shards.Count == 0) ? "copies"
            : Array.TrueForAll(some, view => view.Shards.Count > 0) ? "shards"
            : "copies or shards";

        static string Describe(PgView view) =>
            $"pg {view.Group} is {view.State}, acting "
            + $"[{string.Join(',', view.Mapping.Acting.Select(osd => osd.Value))}]";
    }

    private static void JudgePools(
        List<HealthFinding> findings,
        ClusterMap map,
        PgView[] views,
        OsdId[] fullOsds,
        bool areOnlyDatabasesFull
    )
    {
        Dictionary<long, PoolUsage> usage = PoolUsage.ByOwner(map, views);
        PoolInfo[] full = [.. map.Pools.Where(pool => usage.GetValueOrDefault(pool.Id).IsAtQuota(pool, 1))];
        string[] stopped = [.. StoppedByDisks(map, views, fullOsds)];
        string atQuota = full.Length == 0 ? "" : $"{Plural(full.Length, "pool")} at quota, their writes fail";
        string onFull =
            stopped.Length == 0
                ? ""
                : $"{Plural(stopped.Length, "pool")} on full osds, writes that need new space fail";
        Add(
            findings,
            HealthCodes.PoolFull,
            atQuota + (atQuota.Length > 0 && onFull.Length > 0 ? "; " : "") + onFull,
            [.. full.Select(Describe), .. stopped],
            stopped.Length == 0
                ? "raise the quota ('storage pool set POOL quota_bytes SIZE', or quota_objects) or delete data, such "
                    + "as snapshots; then mount again any guest's file "
                    + "system that has shut down"
                : (
                    areOnlyDatabasesFull
                        ? $"see {HealthCodes.OsdDatabaseFull}"
                        : $"delete data or add OSDs, see {HealthCodes.OsdFull}"
                )
                    + (
                        full.Length > 0
                            ? "; raise the quota ('storage pool set POOL quota_bytes SIZE', or quota_objects)"
                            : ""
                    ),
            isError: stopped.Length > 0
        );
        PoolInfo[] near =
        [
            .. map.Pools.Where(pool => usage.GetValueOrDefault(pool.Id).IsAtQuota(pool, 0.9) && !full.Contains(pool)),
        ];
        Add(
            findings,
            HealthCodes.PoolNearFull,
            $"{Plural(near.Length, "pool")} near quota",
            [.. near.Select(Describe)],
            "raise the quota ('storage pool set POOL quota_bytes SIZE', or quota_objects) or delete data"
        );
        string Describe(PoolInfo pool) =>
            $"pool '{pool.Name}' holds {usage.GetValueOrDefault(pool.Id).Bytes} "
            + $"bytes{(pool.QuotaBytes > 0 ? $" of {pool.QuotaBytes}" : "")} "
            + $"in {usage.GetValueOrDefault(pool.Id).Objects} "
            + $"objects{(pool.QuotaObjects > 0 ? $" of {pool.QuotaObjects}" : "")}";

        PoolInfo[] single = [.. map.Pools.Where(pool => pool.PgCount > 0 && pool.Size < 2)];
        Add(
            findings,
            HealthCodes.PoolNoRedundancy,
            $"{Plural(single.Length, "pool")} without redundancy",
            [.. single.Select(pool => $"pool '{pool.Name}' has size {pool.Size}")],
            "run 'storage pool set POOL redundancy 3', unless the data may be lost"
        );
    }

    private static IEnumerable<string> StoppedByDisks(ClusterMap map, PgView[] views, OsdId[] full)
    {
        foreach (PoolInfo pool in full.Length == 0 ? [] : map.Pools)
        {
            PgView[] hit =
            [
                .. views.Where(view => view.Group.Pool == pool.Id && view.Mapping.Acting.Any(full.Contains)),
            ];
            if (hit.Length > 0 && !Tiers.TierHealth.HasWayOut(pool, views, full))
            {
                yield return $"pool '{pool.Name}' takes no new data in {hit.Length} of {pool.PgCount} pgs: they lie on "
                    + string.Join(", ", full.Where(osd => hit.Any(view => view.Mapping.Acting.Contains(osd))));
            }
        }
    }

    private static void JudgeGroupCounts(
        List<HealthFinding> findings,
        ClusterMap map,
        ClusterStatistics statistics,
        PgView[] views,
        MonitorPolicy policy
    )
    {
        if (
            !map.Pools.Any(pool => pool.Autoscale == PgAutoscale.Warn)
            || PgAutoscaler.Demands(map, statistics, views, policy) is not { } demands
        )
        {
            return;
        }

        PoolAdvice[] few =
        [
            .. PgAutoscaler
                .Advise(demands, policy.GroupsPerOsd)
                .Where(advice =>
                    advice.Wanted >= 2L * advice.Demand.Groups
                    && map.FindPool(advice.Demand.Pool) is { Autoscale: PgAutoscale.Warn }
                ),
        ];
        Add(
            findings,
            HealthCodes.PoolTooFewPgs,
            $"{Plural(few.Length, "pool")} with too few placement groups",
            [
                .. few.Select(advice =>
                    $"pool '{map.FindPool(advice.Demand.Pool)!.Name}' has {advice.Demand.Groups} pgs and should have "
                    + $"{advice.Wanted}{(advice.Note.Length > 0 ? $" ({advice.Note})" : "")}"
                ),
            ],
            "run 'storage pool set POOL pg_num COUNT' with at most 16 times the present number, or let the monitors "
                + "do it ('storage pool set POOL "
                + "pg_autoscale_mode on')"
        );
    }

    internal static string Plural(int count, string word) => $"{count} {word}{(count == 1 ? "" : "s")}";

    /// <summary>Raises a check, unless nothing is affected.</summary>
    /// <param name="findings">Where to.</param>
    /// <param name="code">The check's code.</param>
    /// <param name="summary">One line.</param>
    /// <param name="affected">A line for each affected thing, which it names first: see <see cref="HealthSubjects"/>.
    /// </param>
    /// <param name="remedy">What to do in this case, in one line.</param>
    /// <param name="isError">Whether this case is an error, although the code is usually a warning.</param>
    internal static void Add(
        List<HealthFinding> findings,
        HealthCode code,
        string summary,
        string[] affected,
        string remedy,
        bool isError = false
    )
    {
        if (affected.Length == 0)
        {
            return;
        }

        string[] more = affected.Length > MostDetails ? [$"and {affected.Length - MostDetails} more"] : [];
        findings.Add(
            new HealthFinding(
                code.Name,
                isError ? HealthLevel.Error : code.Level,
                summary,
                affected.Length,
                [.. affected.Take(MostDetails), .. more, RemedyLabel + remedy]
            )
            {
                Affected = affected,
            }
        );
    }
}
