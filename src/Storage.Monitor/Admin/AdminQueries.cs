using System.Text.Json;
using System.Text.Json.Nodes;
using Google.Protobuf;
using Storage.Cluster;
using Storage.Coding;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>Admin requests that only read. The caller has made sure that the state is the newest there is.</summary>
internal sealed partial class AdminQueries(
    MapState state,
    MapLeader leader,
    HealthQueries health,
    Func<QuorumView> quorum,
    Func<TimeSpan> clock
)
{
    private ClusterMap Map =>
        state.Map?.WithoutTrash ?? throw new RefusedException(RefusalReason.Unavailable, "the cluster has no map yet");

    /// <summary>Adds the methods that the map and the reports of OSDs answer.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Query<StatusRequest>("Status", _ => MakeStatus());
        verbs.Query<LogLastRequest>("LogLast", LogLast);
        verbs.Query<OsdTreeRequest>("OsdTree", _ => OsdTree());
        verbs.Query<OsdDumpRequest>("OsdDump", OsdDump);
        verbs.Query<OsdIdsRequest>("OsdOkToStop", request => Judge(request, Views(), JudgeStop));
        verbs.Query<OsdIdsRequest>("OsdSafeToDestroy", request =>
            Judge(request, ViewsWithTrash(), OsdSafety.JudgeDestroy)
        );
        verbs.Query<ClusterFiguresRequest>("ClusterFigures", request =>
            Trials.FigureReport.Make(Map.WithTrash, leader.Statistics, ViewsWithTrash(), request.Level)
        );
        verbs.Query<PoolListRequest>("PoolList", request => NewPoolListing().List(request));
        verbs.Query<PoolHeatRequest>("PoolHeat", request => NewPoolListing().Heat(request));
        verbs.Query<PoolAutoscaleStatusRequest>("PoolAutoscaleStatus", _ => AutoscaleStatus());
        verbs.Query<PgListRequest>("PgList", PgList);
        verbs.Query<MapGetRequest>("MapGet", MapGet);
        verbs.Query<CrushGetRequest>("CrushGet", _ => CrushGet());
        verbs.Query<CrushRuleListRequest>("CrushRuleList", _ => CrushRules());
        verbs.Query<ConfigGetRequest>("ConfigGet", ConfigGet);
        verbs.Query<BlocklistListRequest>("BlocklistList", _ => BlocklistList());
    }

    private PgView[] Views() => [.. leader.Statistics.Views(Map, clock(), leader.Policy.StaleAfter)];

    private PgView[] ViewsWithTrash() => [.. leader.Statistics.ViewsWithTrash(Map, clock(), leader.Policy.StaleAfter)];

    private PoolListing NewPoolListing()
    {
        QuorumView view = quorum();
        return new(Map, leader.Statistics, Views(), leader.Policy, view.Contents) { AbsentMonitors = view.Absent };
    }

    private StatusReply MakeStatus()
    {
        ClusterMap map = Map;
        HealthReply told = health.Describe(detail: false);
        PgView[] views = Views();
        QuorumView view = quorum();
        Rates rates = leader.Statistics.TotalRates(clock());
        var reply = new StatusReply
        {
            Fsid = map.Fsid.ToString(),
            Health = told.Status,
            Headline = told.Headline,
            Causes = { told.Causes },
            Checks = { told.Checks },
            Epoch = map.Epoch.Value,
            Pools = (uint)map.VisiblePools.Count(),
            Pgs = (ulong)views.Length,
            Quorum = new QuorumSummary
            {
                Leader = view.Leader,
                Term = view.Term,
                AgeMs = (ulong)view.Since.TotalMilliseconds,
            },
            Osds = new OsdSummary
            {
                Total = (uint)map.Osds.Count(),
                Up = (uint)map.Osds.Count(osd => osd.IsUp),
                In = (uint)map.Osds.Count(osd => osd.IsIn),
                RemappedPgs = (ulong)views.Count(pg => !pg.Mapping.Up.AsSpan().SequenceEqual(pg.Mapping.Acting)),
            },
            Usage = Usage(map, views),
            ClientIo = ToProto(rates),
            Recovery = Recovery(map, views, rates),
            Proof = Proofs.Sum(views, leader.Statistics, view.Contents.Buckets),
            Upgrade = UpgradeProgress.Of(map, leader.Statistics, view),
            Gateways = Gateways.GatewayAdminVerbs.Summarize(leader.Gateways),
            Shares = (uint)ShareRecord.AllOf(Map).Count(),
        };
        reply.Quorum.Monitors.Add(view.Monitors);
        reply.Quorum.InQuorum.Add(view.InQuorum);
        reply.Flags.Add(FlagNames.Of(map.Flags));
        reply.Drains.Add(Maintenance.HostDrains.Describe(map, views));
        reply.Maintenance.Add(
            from entry in HostMaintenance.HostsOf(map)
            select new HostInMaintenance { Name = entry.Host, SinceUnixMs = entry.SinceUnixMilliseconds }
        );
        foreach (Monitor.Status.ProgressItem item in leader.Progress.Items(clock()))
        {
            var progress = new Rpc.Admin.ProgressItem
            {
                Id = item.Id,
                Message = item.Message,
                Fraction = item.Fraction,
                ElapsedSeconds = item.Elapsed.TotalSeconds,
            };
            if (item.Remaining is { } remaining)
            {
                progress.RemainingSeconds = remaining.TotalSeconds;
            }

            reply.Progress.Add(progress);
        }

        reply.PgStates.Add(CountStates(views));
        return reply;
    }

    internal static IEnumerable<PgStateCount> CountStates(IEnumerable<PgView> views) =>
        views
            .GroupBy(pg => pg.State, StringComparer.Ordinal)
            .OrderByDescending(group => group.Count())
            .ThenBy(group => group.Key, StringComparer.Ordinal)
            .Select(group => new PgStateCount { State = group.Key, Count = (ulong)group.Count() });

    private UsageSummary Usage(ClusterMap map, PgView[] views)
    {
        long used = 0,
            total = 0,
            room = 0;
        foreach (Cluster.OsdInfo osd in map.Osds)
        {
            if (osd.IsUp && leader.Statistics.Of(osd.Id) is { } report)
            {
                used += report.UsedBytes;
                total += report.TotalBytes;
                room += osd.IsIn ? leader.Statistics.RoomOf(osd.Id, leader.Policy.FullRatio) ?? 0 : 0;
            }
        }

        return new UsageSummary
        {
            Objects = (ulong)views.Sum(pg => pg.Report?.Objects ?? 0),
            StoredBytes = (ulong)views.Sum(pg => pg.Report?.Bytes ?? 0),
            UsedBytes = (ulong)used,
            TotalBytes = (ulong)total,
            AvailableBytes = (ulong)room,
            TrashPools = (uint)map.TrashedPools.Count(),
            TrashBytes = (ulong)map.Osds.Where(osd => osd.IsUp).Sum(osd => leader.Statistics.TrashBytesOn(map, osd.Id)),
        };
    }

    private static IoRates ToProto(Rates rates) =>
        new()
        {
            ReadBytesPerSecond = rates.ReadBytes,
            WriteBytesPerSecond = rates.WriteBytes,
            ReadOpsPerSecond = rates.Reads,
            WriteOpsPerSecond = rates.Writes,
        };

    private static RecoverySummary Recovery(ClusterMap map, PgView[] views, Rates rates) =>
        new()
        {
            DegradedObjects = (ulong)views.Sum(pg => pg.Report?.MissingCopies ?? 0),
            MisplacedObjects = (ulong)views.Sum(pg => pg.Report?.MisplacedCopies ?? 0),
            UnfoundObjects = (ulong)views.Sum(pg => pg.Report?.UnfoundObjects ?? 0),
            LostObjects = (ulong)views.Sum(pg => pg.Report?.LostObjects ?? 0),
            ObjectCopies = (ulong)views.Sum(pg => (pg.Report?.Objects ?? 0) * map.FindPool(pg.Group.Pool)!.Size),
            BytesPerSecond = rates.RecoveryBytes,
            RecoveringPgs = (ulong)views.Count(pg => pg.Is("recovering") || pg.Is("recovery_wait")),
            BackfillingPgs = (ulong)views.Count(pg => pg.Is("backfilling") || pg.Is("backfill_wait")),
        };

    private LogLastReply LogLast(LogLastRequest request)
    {
        int count = request.Count == 0 ? 50 : (int)Math.Min(request.Count, MapState.MostEvents);
        var reply = new LogLastReply();
        ClusterLogEntry[] entries = [.. state.Events.Where(entry => (int)entry.Level >= (int)request.MinLevel)];
        reply.Entries.Add(
            entries
                .Skip(entries.Length - count)
                .Select(entry => new LogEntry
                {
                    Sequence = entry.Sequence,
                    TimeUnixMs = entry.UnixMilliseconds,
                    Source = entry.Source,
                    Level = (Rpc.Admin.LogLevel)entry.Level,
                    Message = entry.Text,
                })
        );
        return reply;
    }

    private PgListReply PgList(PgListRequest request)
    {
        ClusterMap map = Map;
        long[] pools = request.Pool.Length == 0 ? [] : Tiers.TierNames.FindStores(map, request.Pool);
        PgView[] views = Views();
        RequireState(request.State, views);
        foreach (int osd in new[] { request.HasOsd ? request.Osd : -1, request.HasPrimary ? request.Primary : -1 })
        {
            if (osd >= 0 && map.FindOsd(new OsdId(osd)) is null)
            {
                throw new RefusedException(RefusalReason.NotFound, $"osd.{osd} does not exist");
            }
        }

        PgView[] matching =
        [
            .. views.Where(pg =>
                (pools.Length == 0 || pools.Contains(pg.Group.Pool))
                && (
                    !request.HasOsd
                    || pg.Mapping.Acting.Contains(new OsdId(request.Osd))
                    || pg.Mapping.Up.Contains(new OsdId(request.Osd))
                )
                && (!request.HasPrimary || pg.Mapping.Primary.Value == request.Primary)
                && (request.State.Length == 0 || pg.Is(request.State))
            ),
        ];
        var reply = new PgListReply { Epoch = map.Epoch.Value, Total = (ulong)matching.Length };
        reply.Pgs.Add(
            matching
                .Take(request.Limit == 0 ? int.MaxValue : (int)Math.Min(request.Limit, int.MaxValue))
                .Select(ToProto)
        );

        // The copies that are compared may all be older than those of an OSD that cannot join.
        if (quorum().Findings.Any(finding => finding.Is(HealthCodes.OsdMapForked)))
        {
            foreach (PgInfo pg in reply.Pgs)
            {
                pg.Proof.Unknown = Proof.Forked;
            }
        }

        return reply;
    }

    // "None is degrade" would be taken for "none is degraded".
    private static void RequireState(string state, PgView[] views)
    {
        if (state.Length > 0 && !PgStates.Words.Contains(state) && !Array.Exists(views, pg => pg.Is(state)))
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"PGs are never '{state}'{NearestName.Suggest(state, PgStates.Words)}"
            );
        }
    }

    private PgInfo ToProto(PgView view)
    {
        var info = new PgInfo
        {
            Pgid = view.Group.ToString(),
            State = view.State,
            Primary = view.Mapping.Primary.Value,
            ReportedEpoch = view.ReportEpoch.Value,
            Proof = Proofs.Of(view, leader.Statistics),
        };
        info.Up.Add(view.Mapping.Up.Select(osd => osd.Value));
        info.Acting.Add(view.Mapping.Acting.Select(osd => osd.Value));
        info.Shards.Add(view.Shards);
        if (view.Report is { } report)
        {
            info.Objects = (ulong)report.Objects;
            info.Bytes = (ulong)report.Bytes;
            info.Degraded = (ulong)report.MissingCopies;
            info.Misplaced = (ulong)report.MisplacedCopies;
            info.Unfound = (ulong)report.UnfoundObjects;
            info.Lost = (ulong)(report.LostObjects + report.OutdatedObjects);
            info.MayBeOutdated = report.LostLog.Stage == LostLogStage.Undecided;
            info.AwaitsInventorySince = report.LostLog.AwaitsInventory ? report.LostLog.Before.Value : 0;
            info.Version = report.LastUpdate.ToString();
            info.ScrubErrors = (ulong)report.ScrubErrors;
            info.LastScrubUnixMs = report.LastScrub;
            info.LastDeepScrubUnixMs = report.LastDeepScrub;
        }

        return info;
    }

    private MapGetReply MapGet(MapGetRequest request)
    {
        ClusterMap map = Map;
        if (request.Epoch != 0 && request.Epoch != map.Epoch.Value)
        {
            throw new RefusedException(RefusalReason.NotFound, $"only the newest map is kept whole, epoch {map.Epoch}");
        }

        return new MapGetReply
        {
            Epoch = map.Epoch.Value,
            Map = ByteString.CopyFrom(
                map.Encode((byte)Math.Clamp(request.Level, FormatLevel.First, FormatLevel.Newest))
            ),
            Json = request.Json ? ToJson(map) : "",
        };
    }

    private CrushGetReply CrushGet() => new() { Epoch = Map.Epoch.Value, Text = Map.Crush.DecompileText() };

    private string ToJson(ClusterMap map) =>
        new JsonObject
        {
            ["epoch"] = map.Epoch.Value,
            ["fsid"] = map.Fsid.ToString(),
            ["format_level"] = map.Level,
            ["created_unix_ms"] = map.CreatedUnixMilliseconds,
            ["modified_unix_ms"] = map.ModifiedUnixMilliseconds,
            ["flags"] = new JsonArray([.. FlagNames.Of(map.Flags).Select(flag => (JsonNode)flag)]),
            ["monitors"] = new JsonArray([
                .. map.Monitors.Select(monitor =>
                    (JsonNode)
                        new JsonObject
                        {
                            ["id"] = monitor.Id,
                            ["name"] = monitor.Name,
                            ["address"] = monitor.Address.ToString(),
                            ["admin_address"] = monitor.AdminAddress.ToString(),
                        }
                ),
            ]),
            ["osds"] = new JsonArray([
                .. map.Osds.Select(osd =>
                    (JsonNode)
                        new JsonObject
                        {
                            ["osd"] = osd.Id.Value,
                            ["uuid"] = osd.Uuid.ToString(),
                            ["up"] = osd.IsUp,
                            ["in"] = osd.IsIn,
                            ["weight"] = osd.Weight / (double)Cluster.OsdInfo.FullWeight,
                            ["address"] = osd.Address.ToString(),
                            ["up_from"] = osd.UpFrom.Value,
                            ["up_thru"] = osd.UpThru.Value,
                            ["down_at"] = osd.DownAt.Value,
                            ["lost_at"] = osd.LostAt.Value,
                        }
                ),
            ]),
            ["pools"] = new JsonArray([
                .. map.Pools.Select(pool =>
                    (JsonNode)
                        new JsonObject
                        {
                            ["id"] = pool.Id,
                            ["name"] = pool.Name,
                            ["size"] = pool.Size,
                            ["redundancy"] = pool.Redundancy,
                            ["min_size"] = pool.MinSize,
                            ["pg_num"] = pool.PgCount,
                            ["rule"] = pool.RuleId,
                            ["tier_of"] = pool.TierOf,
                            ["application"] = pool.Application,
                            ["quota_bytes"] = pool.QuotaBytes,
                            ["snapshot_sequence"] = pool.SnapshotSequence,
                            ["snapshot_barrier"] = pool.SnapshotBarrier,
                            ["removed_snapshots"] = pool.RemovedSnapshots.ToString(),
                        }
                ),
            ]),
            ["pg_temp"] = new JsonObject(
                map.PgTemp.OrderBy(entry => entry.Key)
                    .Select(entry =>
                        KeyValuePair.Create(
                            entry.Key.ToString(),
                            (JsonNode?)new JsonArray([.. entry.Value.Select(osd => (JsonNode)osd.Value)])
                        )
                    )
            ),
            ["pg_upmap_primaries"] = new JsonObject(
                map.UpmapPrimaries.OrderBy(entry => entry.Key)
                    .Select(entry => KeyValuePair.Create(entry.Key.ToString(), (JsonNode?)entry.Value.Value))
            ),
            ["blocklist"] = new JsonObject(
                map.Blocklist.OrderBy(entry => entry.Key)
                    .Select(entry =>
                        KeyValuePair.Create($"client.{entry.Key:x}", (JsonNode?)leader.ToWallClock(entry.Value.Ends))
                    )
            ),
            ["configuration"] = new JsonObject(
                map.Configuration.Select(entry => KeyValuePair.Create(entry.Key, (JsonNode?)entry.Value))
            ),
        }.ToJsonString(new JsonSerializerOptions { WriteIndented = true });

    private ConfigGetReply ConfigGet(ConfigGetRequest request)
    {
        // A daemon's name asks for what is in effect for it: its own, else its kind's, else everybody's.
        // So does a kind's name with a key; without one it asks for that section alone.
        string kind = request.Section.Split('.')[0];
        bool inherits = kind != request.Section || (kind.Length > 0 && request.Key.Length > 0);
        var found = new SortedDictionary<string, ConfigEntry>(StringComparer.Ordinal);
        foreach (string section in inherits ? ["global", kind, request.Section] : new[] { request.Section })
        {
            foreach (
                (string name, string value) in Map.Configuration.Where(entry =>
                    !GatewayRecord.IsKey(entry.Key)
                    && !Disks.SharedDevice.IsKey(entry.Key)
                    && !TierWishes.IsKey(entry.Key)
                    && !ShareRecord.IsKey(entry.Key)
                    && !SharePortHistory.IsKey(entry.Key)
                    && !SickMark.IsKey(entry.Key)
                    && !HostMaintenance.IsKey(entry.Key)
                    && !DiskEncryption.IsKey(entry.Key)
                    && !HealthMutes.IsScopeKey(entry.Key)
                    && !entry.Key.StartsWith(RetiredNames.Keys, StringComparison.Ordinal)
                    && !entry.Key.StartsWith(VolumeTenants.Section, StringComparison.Ordinal)
                )
            )
            {
                int slash = name.IndexOf('/', StringComparison.Ordinal);
                (string of, string key) = slash < 0 ? ("global", name) : (name[..slash], name[(slash + 1)..]);
                if ((section.Length == 0 || of == section) && (request.Key.Length == 0 || key == request.Key))
                {
                    found[inherits ? key : name] = new ConfigEntry
                    {
                        Section = of,
                        Key = key,
                        Value = value,
                    };
                }
            }
        }

        var reply = new ConfigGetReply { Epoch = Map.Epoch.Value };
        reply.Entries.Add(found.Values);

        // "Not set" would say that it has a default.
        return
            found.Count > 0
            || request.Key.Length == 0
            || KnownSettings.Judge(request.Section, request.Key) is not { } unknown
            ? reply
            : throw new RefusedException(RefusalReason.InvalidRequest, unknown);
    }

    private BlocklistListReply BlocklistList()
    {
        var reply = new BlocklistListReply { Epoch = Map.Epoch.Value };
        reply.Entries.Add(
            Map.Blocklist.OrderBy(entry => entry.Key)
                .Select(entry => new BlocklistEntry
                {
                    ClientId = $"client.{entry.Key:x}",
                    UntilUnixMs = leader.ToWallClock(entry.Value.Ends),
                    Kind = (BlocklistKind)entry.Value.Kind,
                })
        );
        return reply;
    }
}
