using Storage.Rpc.Admin;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Checking;

/// <summary>Everything is removed: no object may be left on any disk, and no block in use.</summary>
internal sealed class LeakCheck(SimulatedCluster cluster, RunClock clock)
{
    /// <summary>Removes what the workloads made, and then the pool.</summary>
    /// <param name="remover">An idle client.</param>
    /// <param name="gaveUp">Whether an operator has given data up.</param>
    /// <param name="trash">Takes the pool through the trash; null removes it at once.</param>
    public void Run(ClientNode remover, bool gaveUp, TrashStage? trash)
    {
        if (
            cluster.Snapshots?.Live(cluster.NewestMap!.FindPool(cluster.Pool)!.SnapshotSequence).ToArray() is
            { Length: > 0 } left
        )
        {
            cluster.Command(
                "PoolSnapshotRemove",
                new PoolSnapshotRemoveRequest { PoolId = cluster.Pool, Snapshots = { left } },
                ChangeReply.Parser
            );
        }

        clock.AwaitAll(
            [
                .. remover.Volumes.Select(volume => remover.Do(volume.RemoveAsync)),
                remover.Do(remover.Locked!.RemoveAsync),
            ],
            TimeSpan.FromSeconds(30),
            "volumes are not removed"
        );
        clock.AwaitAll(
            [
                .. Enumerable
                    .Range(0, cluster.Scenario.Objects)
                    .Select(ObjectWorkload.NameOf)
                    .Concat([
                        Cluster.VolumeObjects.Directory,
                        Cluster.SecondPlace.NameFor(Cluster.VolumeObjects.Directory),
                    ])
                    .Select(name => remover.Do(() => remover.Workload!.RemoveAsync(name))),
            ],
            TimeSpan.FromSeconds(30),
            "objects are not removed"
        );
        // The directory or a header of a volume may be among what was given up: nothing but a listing leads to its data
        // any more. And who dies while it makes a volume leaves a header that is in no directory
        // (VolumeStore.CreateAsync).
        bool clientDied =
            cluster.Coverage.Counts.GetValueOrDefault("fault.CrashClient") > 0
            || cluster.Coverage.Counts.GetValueOrDefault("job.gateway_died") > 0
            || cluster.Coverage.Counts.GetValueOrDefault("volume.command_died") > 0;
        if (gaveUp || cluster.Coverage.Exempts(Exemption.HeadersOfDeadCommand, clientDied))
        {
            clock.AwaitAll(
                [remover.Do(() => remover.Workload!.RemoveListedAsync(gaveUp ? "" : "volume_header."))],
                TimeSpan.FromSeconds(30),
                "what a listing shows is not removed"
            );
        }

        if (cluster.Scenario.Guests + cluster.Scenario.BlockGateways > 0)
        {
            Task[] gateways =
            [
                remover.Do(() => remover.Workload!.RemoveListedAsync("volume_gateway.")),
                remover.Do(() => remover.Workload!.RemoveListedAsync("volume_opened.")),
                .. cluster.Scenario.TargetHosts > 0
                    ? [remover.Do(() => remover.Workload!.RemoveListedAsync(Cluster.OperatorObjects.BlockTargets))]
                    : (Task[])[],
                .. cluster.Scenario.ShareClients > 0
                    ? [remover.Do(() => remover.Workload!.RemoveListedAsync("volume_activity"))]
                    : (Task[])[],
            ];
            clock.AwaitAll(gateways, TimeSpan.FromSeconds(30), "gateways' signs of life are not removed");
        }

        if (cluster.Scenario.JobGateways > 0)
        {
            Task[] records =
            [
                remover.Do(() => remover.Workload!.RemoveListedAsync(Cluster.OperatorObjects.Jobs)),
                remover.Do(() => remover.Workload!.RemoveListedAsync(Cluster.OperatorObjects.Schedules)),
                .. cluster.Scenario.Hypervisors > 0
                    ? [remover.Do(() => remover.Workload!.RemoveListedAsync("volume_freezes."))]
                    : (Task[])[],
            ];
            clock.AwaitAll(records, TimeSpan.FromSeconds(30), "the records of jobs are not removed");
            var other = new PoolRemoveRequest
            {
                Name = Jobs.JobWorkload.OtherPool,
                Confirmed = true,
                Now = true,
            };
            cluster.Command("PoolRemove", other, ChangeReply.Parser);
        }

        clock.Await(
            () => FindLeak() is null,
            cluster.Loop.Now + TimeSpan.FromSeconds(60),
            "removed objects are left",
            () => FindLeak()
        );
        if (cluster.Scenario.HasFragilePool)
        {
            var request = new PoolRemoveRequest
            {
                Name = SimulatedCluster.FragilePoolName,
                Confirmed = true,
                Now = true,
            };
            cluster.Command("PoolRemove", request, ChangeReply.Parser);
        }

        if (trash is null)
        {
            var request = new PoolRemoveRequest
            {
                Name = SimulatedCluster.PoolName,
                Confirmed = true,
                Now = true,
            };
            cluster.Command("PoolRemove", request, ChangeReply.Parser);
        }
        else
        {
            trash.RemoveAndPurge();
        }

        clock.Await(
            () =>
                cluster.Osds.All(osd =>
                    osd.Disk.UsedBytes == 0
                    && !osd.Store!.ListCollections().Any(c => c != ObjectStore.CollectionId.Meta)
                ),
            cluster.Loop.Now + TimeSpan.FromSeconds(60),
            "the removed pool has left collections or blocks"
        );
    }

    private string? FindLeak()
    {
        var objects = new List<Cluster.ObjectId>();
        foreach (OsdNode osd in cluster.Osds)
        {
            foreach (ObjectStore.CollectionId collection in osd.Store!.ListCollections())
            {
                objects.Clear();
                osd.Store.ListObjects(collection, null, int.MaxValue, objects);
                if (objects.Find(id => id.Name.Length > 0 && collection != ObjectStore.CollectionId.Meta) is { } left)
                {
                    return $"{osd.Name} has {left} in pg {collection}";
                }
            }

            if (osd.Disk.UsedBytes > 0)
            {
                return $"{osd.Name} uses {osd.Disk.UsedBytes} bytes";
            }
        }

        return null;
    }
}
