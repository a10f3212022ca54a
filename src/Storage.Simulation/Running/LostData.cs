using Storage.Cluster;
using Storage.Osd;
using Storage.Rpc.Admin;
using Storage.Simulation.Checking;
using Storage.Simulation.Clusters;
using Storage.Simulation.Histories;

namespace Storage.Simulation.Running;

/// <summary>What an operator does when the faults have taken more than the pool can bear.</summary>
internal sealed class LostData(SimulatedCluster cluster, History history, RunClock clock)
{
    private TimeSpan? _outrunSince;

    /// <summary>Whether a damaged object waits for an operator, and has done so for a while.</summary>
    public bool IsOutrun()
    {
        if (cluster.IsDataGivenUp || !OutrunDamage.NeedsOperator(cluster))
        {
            _outrunSince = null;
            return false;
        }

        _outrunSince ??= cluster.Loop.Now;
        // Until then somebody else may turn out to have it.
        return cluster.Loop.Now - _outrunSince > TimeSpan.FromSeconds(30);
    }

    /// <summary>Waits for something after the clients have ended. Damage that they never read shows only now, and may
    /// need the operator like any other.</summary>
    public void Await(Func<bool> condition, TimeSpan patience, string otherwise, Func<string?>? detail = null)
    {
        clock.Await(() => condition() || IsOutrun(), cluster.Loop.Now + patience, otherwise, detail);
        if (!condition())
        {
            GiveUpOutrun([]);
            clock.Await(condition, cluster.Loop.Now + patience, otherwise, detail);
        }
    }

    /// <summary>Ends the clients, and gives up the objects of which no copy is whole.</summary>
    public void GiveUpOutrun(SimulatedNode[] clients)
    {
        cluster.Coverage.Count("damage.outrun");
        cluster.IsDataGivenUp = true;
        foreach (SimulatedNode client in clients)
        {
            client.Crash(); // what it waits for may come back as something else
        }

        GiveUpUnfound();
    }

    /// <summary>More disks are gone than copies may be. Whatever is still answered must be right; what cannot be known
    /// is not answered, until an operator declares the disks lost. Then the cluster goes on with the rest.</summary>
    public void GiveUpWhatIsLost(SimulatedNode[] clients, TimeSpan deadline)
    {
        TimeSpan settled = cluster.Loop.Now + TimeSpan.FromSeconds(30);
        while (cluster.Loop.Now < settled && !cluster.IsClean())
        {
            clock.RunFor(TimeSpan.FromMilliseconds(500));
        }

        var reader = new ClientNode(cluster, cluster.Scenario.Clients + 1, history, clock.OnBroken, isIdle: true);
        reader.Start();
        Task[] reads = reader.ReadEverything();
        clock.RunFor(TimeSpan.FromSeconds(10));
        cluster.Coverage.Count("beyond.reads_answered", reads.Count(r => r.IsCompleted));
        cluster.Coverage.Count("beyond.reads_unavailable", reads.Count(r => !r.IsCompleted));
        if (cluster.IsClean())
        {
            cluster.Coverage.Count("beyond.survived");
            reader.Crash();
            return;
        }

        cluster.Coverage.Count("beyond.lost");
        cluster.IsDataGivenUp = true;
        foreach (SimulatedNode client in clients.Append(reader))
        {
            client.Crash(); // what it waits for may come back as something else, or never
        }

        DeclareLost(deadline);
    }

    /// <summary>Follows the advice of a PG that waits for nothing but the former disk of a replaced OSD, because the
    /// maps of its past are gone. No data is given up by that, so all checks stay in force.</summary>
    public void DeclareReplacedDisksLost(TimeSpan deadline)
    {
        if (
            cluster is { Destroyed.Count: > 0, IsDataGivenUp: false, Scenario.BeyondRedundancy: false }
            && cluster.Groups.In(cluster.NewestMap).Any(WaitsForFormerDisk)
        )
        {
            cluster.Coverage.Count("gap.former_disk_declared_lost");
            DeclareLost(deadline);
        }
    }

    /// <summary>Logs may tell of versions that were on the lost disks only: they are given up.</summary>
    public void GiveUpUnfound()
    {
        Random draws = cluster.NextRandom();
        TimeSpan settled = cluster.Loop.Now + TimeSpan.FromSeconds(60);

        // A clean PG that has lost its log needs two orders.
        for (int look = 1; cluster.Loop.Now < settled && (look <= 20 || !cluster.IsClean()); look++)
        {
            clock.RunFor(TimeSpan.FromMilliseconds(500));
            foreach (PgId group in look % 10 == 0 ? cluster.Groups.In(cluster.NewestMap) : [])
            {
                if (
                    cluster.NewestMap!.Locate(group).Primary is { IsSome: true } primary
                    && cluster.Osds[primary.Value] is { IsRunning: true } osd
                )
                {
                    osd.GiveUpUnfound(group, revert: draws.Next(2) == 0);
                }
            }
        }
    }

    private bool WaitsForFormerDisk(PgId group) =>
        cluster.NewestMap!.Locate(group).Primary is { IsSome: true } primary
        && cluster.Osds[primary.Value].FindGroup(group)
            is { Phase: GroupPhase.Down, History: { HasGap: true, Past.Count: 0 }, BlockedBy: [_, ..] blockers }
        && blockers.All(osd => cluster.Destroyed.Contains(cluster.Osds[osd.Value]));

    private void DeclareLost(TimeSpan deadline)
    {
        foreach (OsdNode osd in cluster.Destroyed.OrderBy(o => o.Id).ToArray())
        {
            osd.Crash();
            clock.Await(
                () => cluster.NewestMap is { } map && !map.IsUp(osd.Id),
                deadline,
                $"{osd.Name} is not marked down"
            );
            cluster.Command("OsdLost", new OsdLostRequest { Osd = osd.Id.Value, Confirmed = true }, ChangeReply.Parser);
            osd.Start();
        }
    }
}
