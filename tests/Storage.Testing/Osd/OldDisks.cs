using System.Text.Json.Nodes;
using Storage.Cluster;

namespace Storage.Tests.Kit.Osd;

/// <summary>Gives a cluster of three OSDs two histories.</summary>
public static class OldDisks
{
    /// <summary>Two disks forget some writes while the third is away, and take others. Ends when the third is back,
    /// and a PG names an outdated object.</summary>
    public static void Fork(OsdCluster cluster, Action forgotten, Action later)
    {
        int[] old = [0, 1];
        cluster.RunFor(1);
        Array.ForEach(old, osd => cluster.Disk(osd).KeepPast());
        ulong[] copied = Array.ConvertAll(old, osd => cluster.Disk(osd).Transactions);
        forgotten();
        cluster.RunFor(1);
        Array.ForEach([.. old, 2], cluster.Crash);
        cluster.Monitor.Statistics.Clear(); // as monitors forget how far the disks were when they restart
        foreach (int osd in old)
        {
            cluster.Disk(osd).GoBackTo(copied[osd]);
            cluster.Start(osd);
        }

        cluster.Monitor.MarkDown(new OsdId(2));
        cluster.RunFor(50);
        later();
        cluster.Start(2);
        cluster.RunUntil(() => ListOutdated(cluster).Length > 0, "a PG finds outdated objects");
    }

    /// <summary>The objects that the PGs name as outdated.</summary>
    public static string[] ListOutdated(OsdCluster cluster) =>
        [
            .. from seed in Enumerable.Range(0, cluster.Monitor.Map.FindPool(OsdCluster.Pool)!.PgCount)
            let pg = new PgId(OsdCluster.Pool, (uint)seed)
            let json = cluster.Daemon(cluster.Primary(pg)).ListInconsistentJson(pg)
            where json is not null
            from entry in JsonNode.Parse(json)!["lost"]?.AsArray() ?? []
            where (bool?)entry["outdated"] == true
            select (string)entry["object"]!,
        ];
}
