using System.Net;
using System.Text;
using Storage.Block;
using Storage.Cluster;
using Storage.Files;
using Storage.Nfs;
using Storage.Simulation.Clusters;
using Storage.Simulation.Gateways;
using Storage.Simulation.Running;
using Storage.Simulation.Targets;
using Storage.Simulation.Workloads;
using Storage.Volumes;

namespace Storage.Simulation.Shares;

/// <summary>The operator of the share. It grows the share, stops its owner, evicts clients, and checks snapshots while
/// clients use it.</summary>
internal sealed class ShareOperator(ClientNode node, ShareModel model) : Workload(node.Loop!, node.Cluster.NextRandom())
{
    private static readonly VolumeName s_share = ShareModel.Name;

    private int _snapshots;

    private VolumeStore Store { get; } = TargetNode.NewStore(node);

    /// <summary>Creates the share. The seed decides whether it is encrypted and has limits.</summary>
    public async Task CreateAsync()
    {
        VolumeInfo info = await new ShareCreation(Store).CreateAsync(
            s_share,
            FileLimits.SmallestShare,
            Draws.Next(3) == 0 ? TinyContainer.Content : null,
            null,
            null,
            default
        );
        if (Draws.Next(3) == 0)
        {
            await Store.Settings.ChangeLimitsAsync(s_share, none => none.With(LimitKind.Operations, new RateLimit(60)));
        }

        ShareRule[] rules =
            node.Cluster.Scenario.CommonPortClients > 0 ? [new(new(IPAddress.Loopback, 32), false, true)] : [];
        await Store.Shares.ServeAsync(info, 0, _ => rules, default);
        model.Uuid = info.Uuid;
    }

    /// <inheritdoc cref="ShareModel.Evict"/>
    public async Task EvictAsync(string client)
    {
        await PauseAsync(ShareModel.Lease);
        if (model.Gateways.Find(gateway => gateway.IsOwner) is not { Loop: { } life } owner)
        {
            return;
        }

        bool hasEnded = false;
        life.Post(_ => Watch(RunAsync(), model.Failed), null);
        while (!hasEnded && life.IsAlive)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(20), Store.Time);
        }

        async Task RunAsync()
        {
            if (
                await owner.AskAsync(OperatorCalls.List(findsPaths: true)) is { } listed
                && OperatorCalls.ReadRoll(listed).Clients.FirstOrDefault(one => one.Name == client) is { } found
                && await owner.AskAsync(OperatorCalls.Evict([found.Id])) is not null
            )
            {
                node.Cluster.Coverage.Count("share.evicted");
            }

            hasEnded = true;
        }
    }

    /// <summary>When the clients have ended: checks the share once more, and removes it.</summary>
    public async Task FinishAsync()
    {
        await SnapshotAsync();
        while (true)
        {
            model.Gateways.ForEach(gateway => gateway.HandOver());
            try
            {
                await Store.RemoveAsync(s_share);
                return;
            }
            catch (VolumeException e) when (e.Problem == VolumeProblem.InUse)
            {
                node.Cluster.Coverage.Excuse("share", e);
                await PauseAsync(TimeSpan.FromSeconds(0.5));
            }
        }
    }

    protected override async Task LaneAsync()
    {
        while (!IsStopped)
        {
            await PauseAsync(node.Cluster.Scenario.ThinkTime * 20, TimeSpan.FromSeconds(3));
            switch (Draws.Next(4))
            {
                case 0:
                    await Store.ResizeAsync(s_share, (await Store.GetAsync(s_share)).Size + (3 << 20));
                    break;
                case 1:
                    model.Gateways.Find(gateway => gateway.IsOwner)?.HandOver();
                    break;
                default:
                    await SnapshotAsync();
                    break;
            }
        }
    }

    // A snapshot is what a crash at its moment would have left.
    private async Task SnapshotAsync()
    {
        VolumeName name = s_share with { Snapshot = $"s{++_snapshots}" };
        long least = model.Count;
        await Store.CreateSnapshotAsync(name);
        Volume snapshot = await Store.OpenAsync(name);
        using EncryptedVolume? unlocked =
            snapshot.Info.DataOffset > 0 ? await TinyContainer.UnlockAsync(snapshot) : null;
        var disk = new ShareDisk((IVolume?)unlocked ?? snapshot);
        if (await FileSystemCheck.RunAsync(disk, Store.Time, readsData: true) is { Problems: [var problem, ..] })
        {
            throw new SimulationFailedException($"{name} does not check clean: {problem}");
        }

        model.Expect(name.ToString(), await ReadCountAsync(disk), least);
        await Store.RemoveSnapshotAsync(name);
        node.Cluster.Coverage.Count("share.snapshot_checked");
    }

    private async Task<long> ReadCountAsync(ShareDisk disk)
    {
        using ShareFileSystem files = await ShareFileSystem.MountAsync(
            disk,
            new(Store.Time, Draws, new PageCache()) { IsReadOnly = true }
        );
        FileResult<FoundFile> found = await files.Directories.LookUpAsync(
            FileCaller.Root,
            Inode.RootNumber,
            Encoding.ASCII.GetBytes(CountingUser.FileName)
        );
        var bytes = new byte[sizeof(long)];
        using FileContent? content = found.IsOk
            ? (await files.Reads.ReadAsync(new(FileCaller.Root, found.Value.File.Number), 0, bytes.Length)).Value
            : null;
        content?.CopyTo(bytes);
        return BitConverter.ToInt64(bytes);
    }
}
