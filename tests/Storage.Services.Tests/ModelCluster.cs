using System.Text;
using Google.Protobuf;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Crush;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using Xunit;
using MapTrial = Storage.Monitor.Trials.MapTrial;
using MonitorInfo = Storage.Cluster.MonitorInfo;
using OsdInfo = Storage.Cluster.OsdInfo;

namespace Storage.Services.Tests;

/// <summary>A map with racks r0…, hosts h0… and OSDs of 1 TiB, in which every PG holds the same amount.</summary>
internal sealed class ModelCluster
{
    public const long OsdBytes = 1L << 40;

    /// <param name="racks">Racks.</param>
    /// <param name="hosts">Hosts in each rack.</param>
    /// <param name="osds">OSDs in each host.</param>
    /// <param name="monitors">Their names; one that is named like a host runs there.</param>
    public ModelCluster(int racks, int hosts, int osds, params string[] monitors)
    {
        MonitorInfo[] members =
        [
            .. monitors.Select((name, i) => new MonitorInfo((ulong)i + 1, name, new NodeAddress(name, 1), default)),
        ];
        Map = ClusterMap.Create(new Guid(1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11), 0, members, Hierarchy(racks, hosts, osds));
        Edit(draft =>
        {
            for (int id = 0; id < racks * hosts * osds; id++)
            {
                draft.Set(
                    new OsdInfo
                    {
                        Id = new OsdId(id),
                        IsUp = true,
                        Weight = OsdInfo.FullWeight,
                        Address = new NodeAddress($"h{id / osds}", 1),
                    }
                );
            }
        });
    }

    public ClusterMap Map { get; private set; }

    /// <summary>Clients' data in each PG.</summary>
    public long PgBytes { get; set; } = 6L << 30;

    /// <summary>What the leader of a clean cluster with this map would report.</summary>
    public static ClusterFiguresReply FiguresOf(ClusterMap map, long pgBytes)
    {
        var figures = new ClusterFiguresReply { Map = ByteString.CopyFrom(map.Encode()) };
        figures.Osds.Add(map.Osds.Select(osd => new OsdFigures { Id = osd.Id.Value, TotalBytes = OsdBytes }));
        foreach (Cluster.PoolInfo pool in map.Pools.Where(pool => pool.PgCount > 0))
        {
            var sizes = new PoolFigures { Id = pool.Id, StoredShare = 1 };
            for (uint seed = 0; seed < pool.PgCount; seed++)
            {
                sizes.Bytes.Add(pgBytes);
                sizes.Objects.Add(pgBytes >> 22);
                foreach (OsdId osd in map.Locate(new PgId(pool.Id, seed)).Acting)
                {
                    OsdFigures holder = figures.Osds[osd.Value];
                    long bytes = pgBytes / (pool.Layout?.DataShards ?? 1);
                    holder.UsedBytes += bytes;
                    holder.Pools[pool.Id] = bytes + (holder.Pools.TryGetValue(pool.Id, out long known) ? known : 0);
                }
            }

            figures.Pools.Add(sizes);
        }

        return figures;
    }

    /// <summary>Adds a pool of copies, as in <c>3</c>, or with a code, as in <c>2+1</c>.</summary>
    public ModelCluster WithPool(string name, string redundancy, int groups = 32, string domain = "host")
    {
        var request = new PoolCreateRequest
        {
            Name = name,
            PgNum = (uint)groups,
            FailureDomain = domain,
            Confirmed = true,
        };
        uint[] parts = [.. redundancy.Split('+').Select(uint.Parse)];
        if (parts is [var data, var parity])
        {
            (request.Type, request.DataChunks, request.CodingChunks) = (PoolType.Erasure, data, parity);
        }
        else
        {
            request.Size = parts[0];
        }

        return Run("PoolCreate", request);
    }

    /// <summary>Carries out an admin request.</summary>
    public ModelCluster Run(string method, IMessage request)
    {
        var trial = new MapTrial(FiguresOf(Map, 0));
        Assert.Equal("", trial.Run(method, request).Message);
        Map = trial.Map;
        return this;
    }

    public void Edit(Action<MapDraft> edit)
    {
        var draft = new MapDraft(Map, 0, 0);
        edit(draft);
        Map = Map.Apply(draft.Build()!);
    }

    /// <summary>The PGs that lie on all of these OSDs.</summary>
    public int CountGroupsOn(params int[] osds) =>
        Map.Pools.Sum(pool =>
            Enumerable
                .Range(0, pool.PgCount)
                .Count(seed => osds.All(osd => Map.Locate(new PgId(pool.Id, (uint)seed)).Up.Contains(new OsdId(osd))))
        );

    public Forecast Rehearse(string change, string crush = "") =>
        Forecast.Make(FiguresOf(Map, PgBytes), new RehearseRequest { Change = change, CrushMap = crush });

    // As text, because adding 10 000 devices one by one would take minutes.
    private static CrushMap Hierarchy(int racks, int hosts, int osds)
    {
        var text = new StringBuilder();
        text.AppendJoin(
            '\n',
            CrushPlan
                .Initial()
                .DecompileText()
                .Split('\n')
                .Where(line => line.Split(' ')[0] is "tunable" or "type")
                .Concat(Enumerable.Range(0, racks * hosts * osds).Select(id => $"device {id} osd.{id} class ssd"))
        );
        int buckets = 0;
        Add("host", "h", racks * hosts, "osd.", osds, 1);
        Add("rack", "r", racks, "h", hosts, osds);
        Add("root", "default", 1, "r", racks, hosts * osds);
        return CrushMap
            .CompileText(text.ToString())
            .WithReplicatedRule("replicated_rule", "default", "osd")
            .WithReplicatedRule("replicated_host", "default", "host");

        void Add(string type, string prefix, int count, string below, int items, int weight)
        {
            for (int i = 0; i < count; i++)
            {
                string name = type == "root" ? prefix : prefix + i;
                string head = $"\n{type} {name} {{\nid -{++buckets}\nalg straw2\nhash 0\n";
                text.Append(head)
                    .AppendJoin(
                        '\n',
                        Enumerable.Range(i * items, items).Select(n => $"item {below}{n} weight {weight}")
                    )
                    .Append("\n}\n");
            }
        }
    }
}
