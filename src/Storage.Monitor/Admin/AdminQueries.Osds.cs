using Storage.Cluster;
using Storage.Crush;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

// OSDs.
internal sealed partial class AdminQueries
{
    private OsdTreeReply OsdTree()
    {
        ClusterMap map = Map;
        var reply = new OsdTreeReply { Epoch = map.Epoch.Value };
        var placed = new HashSet<int>();
        foreach (CrushTreeNode node in map.Crush.Tree())
        {
            var entry = new OsdTreeNode
            {
                Id = node.Id,
                Name = node.Name,
                Type = node.Type,
                Depth = (uint)node.Depth,
                CrushWeight = node.Weight,
                DeviceClass = node.DeviceClass ?? "",
            };
            if (node.Id < 0)
            {
                entry.Children.Add(map.Crush.GetBucket(node.Id)!.Items.ToArray());
            }
            else
            {
                placed.Add(node.Id);
                Describe(entry, map.FindOsd(new OsdId(node.Id)));
            }

            reply.Nodes.Add(entry);
        }

        foreach (Cluster.OsdInfo osd in map.Osds.Where(osd => !placed.Contains(osd.Id.Value)))
        {
            var entry = new OsdTreeNode
            {
                Id = osd.Id.Value,
                Name = osd.Id.ToString(),
                Type = "osd",
            };
            Describe(entry, osd);
            reply.Stray.Add(entry);
        }

        return reply;

        static void Describe(OsdTreeNode entry, Cluster.OsdInfo? osd)
        {
            entry.Exists = osd is not null;
            entry.Up = osd is { IsUp: true };
            entry.In = osd is { IsIn: true };
            entry.Reweight = (osd?.Weight ?? 0) / (double)Cluster.OsdInfo.FullWeight;
        }
    }

    private OsdDumpReply OsdDump(OsdDumpRequest request)
    {
        ClusterMap map = Map;
        MonitorPolicy policy = leader.Policy;
        var reply = new OsdDumpReply
        {
            Epoch = map.Epoch.Value,
            Fsid = map.Fsid.ToString(),
            MaxOsd = map.MaxOsd,
            NearfullRatio = policy.NearFullRatio,
            BackfillfullRatio = policy.BackfillFullRatio,
            FullRatio = policy.FullRatio,
        };
        reply.Flags.Add(FlagNames.Of(map.Flags));
        Dictionary<int, (ulong All, ulong Primary)> groups = CountGroups(map);
        HashSet<string> hostsWithEmptyDisks = [];
        foreach (Cluster.OsdInfo osd in map.Osds)
        {
            if (request.Osds.Count > 0 && !request.Osds.Contains(osd.Id.Value))
            {
                continue;
            }

            OsdStatistics? report = leader.Statistics.Of(osd.Id);
            (ulong all, ulong primary) = groups.GetValueOrDefault(osd.Id.Value);
            var entry = new Rpc.Admin.OsdInfo
            {
                Id = osd.Id.Value,
                Uuid = osd.Uuid.ToString(),
                Up = osd.IsUp,
                In = osd.IsIn,
                Reweight = osd.Weight / (double)Cluster.OsdInfo.FullWeight,
                CrushWeight = leader.Domains.WeightOf(osd.Id) / (double)CrushMap.WeightOne,
                DeviceClass = map.Crush.GetDeviceClass(osd.Id.Value) ?? "",
                UpFrom = osd.UpFrom.Value,
                UpThru = osd.UpThru.Value,
                DownAt = osd.DownAt.Value,
                LostAt = osd.LostAt.Value,
                Stopped = !osd.IsUp && osd.HasStopped,
                Address = osd.Address.ToString(),
                UsedBytes = (ulong)(report?.UsedBytes ?? 0),
                TotalBytes = (ulong)(report?.TotalBytes ?? 0),
                AvailableBytes = (ulong)(leader.Statistics.RoomOf(osd.Id, policy.FullRatio) ?? 0),
                Pgs = all,
                PrimaryPgs = primary,
                CommitLatencyMs = report?.CommitLatency.TotalMilliseconds ?? 0,
                Totals = ToProto(
                    report?.Traffic.Values.Aggregate(default(Traffic), (sum, more) => sum.Plus(more)) ?? default
                ),
                RecoveryObjects = (ulong)(report?.RecoveryObjects ?? 0),
                SlowOperations = (uint)(osd.IsUp ? report?.SlowOperations ?? 0 : 0),
                Device = report?.Device ?? "",
                Encrypted = map.Configuration.ContainsKey(DiskEncryption.KeyOf(osd.Id)),
                SharedDevice = Disks.SharedDevice.Of(map, osd.Id) is { } shared
                    ? new SharedDeviceInfo
                    {
                        Id = shared.Id.ToString(),
                        Fast = shared.IsFast,
                        Name = shared.Name,
                    }
                    : null,
                Database = OsdDiskReplies.DatabaseOf(report),
                Memory = OsdDiskReplies.MemoryOf(report),
                Disks = { OsdDiskReplies.DisksOf(report) },
                Devices = { OsdDiskReplies.DevicesOf(leader.Statistics, osd.Id, clock()) },
                Sickness = OsdDiskReplies.SicknessOf(leader.Statistics.Sick.Find(osd.Id)),
            };
            if (report is null && !osd.IsUp && leader.KnownDisks.Find(osd) is { } known)
            {
                entry.MergeFrom(known);
            }

            foreach ((string type, string name) in leader.Domains.LocationOf(osd.Id))
            {
                entry.Location[type] = name;
            }

            // All OSDs of a host report the same list.
            if (
                osd.IsUp
                && report is { EmptyDisks.Count: > 0 }
                && hostsWithEmptyDisks.Add(entry.Location.TryGetValue("host", out string host) ? host : "")
            )
            {
                entry.EmptyDisks.Add(OsdDiskReplies.EmptyDisksOf(report));
            }

            reply.Osds.Add(entry);
        }

        foreach (int wanted in request.Osds)
        {
            if (map.FindOsd(new OsdId(wanted)) is null)
            {
                throw new RefusedException(RefusalReason.NotFound, $"osd.{wanted} does not exist");
            }
        }

        return reply;
    }

    private static Dictionary<int, (ulong All, ulong Primary)> CountGroups(ClusterMap map)
    {
        var counts = new Dictionary<int, (ulong All, ulong Primary)>();
        foreach (Cluster.PoolInfo pool in map.Pools)
        {
            for (uint seed = 0; seed < (uint)pool.PgCount; seed++)
            {
                PgMapping mapping = map.Locate(new PgId(pool.Id, seed));
                for (int i = 0; i < mapping.Acting.Length; i++)
                {
                    (ulong all, ulong primary) = counts.GetValueOrDefault(mapping.Acting[i].Value);
                    counts[mapping.Acting[i].Value] = (all + 1, primary + (i == 0 ? 1UL : 0));
                }
            }
        }

        return counts;
    }

    internal static IoTotals ToProto(Traffic traffic) =>
        new()
        {
            Reads = traffic.Reads,
            Writes = traffic.Writes,
            ReadBytes = traffic.ReadBytes,
            WriteBytes = traffic.WriteBytes,
            ReadSeconds = traffic.ReadTime.TotalSeconds,
            WriteSeconds = traffic.WriteTime.TotalSeconds,
        };
}
