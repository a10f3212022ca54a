using Storage.Block;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Simulation.Clusters;
using Storage.Simulation.Gateways;
using Storage.Simulation.Running;
using Storage.Simulation.Workloads;
using Storage.Volumes;

namespace Storage.Simulation.Targets;

/// <summary>The operator of the exported volume. It grows the volume and takes snapshots while hosts use it.</summary>
/// <param name="node">The process of its commands.</param>
/// <param name="model">What hosts may see.</param>
internal sealed class TargetOperator(ClientNode node, TargetModel model)
    : Workload(node.Loop!, node.Cluster.NextRandom())
{
    private const int ObjectOrder = 19;
    private const int Growth = 4096;
    private static readonly VolumeName s_volume = new(SimulatedCluster.PoolName, "exported");

    private readonly GatewayCore _core = TargetNode.NewCore(node);
    private int _snapshots;

    private VolumeStore Store => _core.Store;

    /// <summary>Creates and exports the volume. The seed decides whether it is encrypted, has limits, and asks for a
    /// cache, which a target must not use.</summary>
    public async Task CreateAsync()
    {
        const long size = TargetModel.HostBlocksAt + (16 * TargetModel.BlockBytes);
        VolumeInfo info = await (
            Draws.Next(3) == 0
                ? Store.Containers.CreateEncryptedAsync(s_volume, size, ObjectOrder, TinyContainer.Content)
                : Store.CreateAsync(s_volume, size, ObjectOrder)
        );
        if (Draws.Next(2) == 0)
        {
            await Store.Settings.SetCacheAsync(s_volume, 1 << 20);
        }

        if (Draws.Next(3) == 0)
        {
            await Store.Settings.ChangeLimitsAsync(s_volume, none =>
                none.With(LimitKind.Operations, new RateLimit(60))
            );
        }

        TargetHost[] hosts = [.. model.Hosts.Select(host => new TargetHost(model.NameOf(host)))];
        await Store.Targets.ChangeAsync(info, _ => new(model.Protocol, TargetModel.BlockBytes, false, hosts), default);
        (model.TargetName, model.Size) = (TargetId.Of(info).NameFor(model.Protocol), info.UsableSize);
        if (model.Mode != SharingMode.Reserve6)
        {
            await ReserveAsync(info);
        }
    }

    /// <summary>When the hosts have ended: checks all blocks, and removes the target and the volume.</summary>
    public async Task FinishAsync()
    {
        await CheckAsync(s_volume, Least());
        await Store.Targets.ChangeAsync(await Store.GetAsync(s_volume), _ => null, default);
        while (true)
        {
            try
            {
                await Store.RemoveAsync(s_volume);
                return;
            }
            catch (VolumeException e) when (e.Problem == VolumeProblem.InUse)
            {
                node.Cluster.Coverage.Excuse("target", e);
                await Store.Openers.ForgetAbsentAsync(s_volume);
            }
        }
    }

    protected override async Task LaneAsync()
    {
        while (!IsStopped)
        {
            await PauseAsync(node.Cluster.Scenario.ThinkTime * 20, TimeSpan.FromSeconds(3));
            await (Draws.Next(2) == 0 ? GrowAsync() : SnapshotAsync());
        }
    }

    // With a reservation in force from the start, a host without a registration can never write.
    private async Task ReserveAsync(VolumeInfo info)
    {
        const ulong key = TargetModel.FirstHolderKey;
        var first = new UnitReservation(new Nexus("first", Nexus.AllPorts), 0, 0);
        ReservationState state = ReservationState.None;
        state = ReservationMachine.Apply(state, first, new(ReservationAction.Register, 0, key)).After;
        state = ReservationMachine.Apply(state, first, new(ReservationAction.Reserve, key, 0, model.Type)).After;
        await new ReservationStore(Store).TryReplaceAsync(info, ReservationState.None, state, lockOwner: 0);
    }

    private async Task GrowAsync()
    {
        VolumeInfo info = await Store.GetAsync(s_volume);
        model.Size = (await Store.ResizeAsync(s_volume, info.Size + Growth)).UsableSize;
    }

    private async Task SnapshotAsync()
    {
        VolumeName snapshot = s_volume with { Snapshot = $"s{++_snapshots}" };
        long[] least = Least();
        await Store.CreateSnapshotAsync(snapshot);
        await CheckAsync(snapshot, least);
        await Store.RemoveSnapshotAsync(snapshot);
        node.Cluster.Coverage.Count("target.snapshot_checked");
    }

    // What each host's block holds at least, and lastly the counter.
    private long[] Least() => [.. model.Hosts.Select(host => host.Written), model.Counter.Count];

    private async Task CheckAsync(VolumeName name, long[] least)
    {
        VolumeSession session = await _core.OpenAsync(name.ToString(), new Initiator("operator:1", []), default);
        model.Counter.Seen(name.ToString(), await ReadAsync(0), least[^1]);
        foreach (HostModel host in model.Hosts)
        {
            host.Seen(name.ToString(), await ReadAsync(HostWorkload.OffsetOf(host)), least[host.Number], false);
        }

        await session.CloseAsync();

        async Task<long> ReadAsync(long offset)
        {
            var read = new VolumeRead();
            ResultCode result = await session.ReadAsync(offset, TargetModel.BlockBytes, read);
            return result == ResultCode.Ok
                ? HostWorkload.ValueOf(read)
                : throw new SimulationFailedException($"{name} cannot be read: {result}");
        }
    }
}
