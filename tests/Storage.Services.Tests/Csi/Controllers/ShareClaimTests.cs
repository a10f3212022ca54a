using Grpc.Core;
using Storage.Cluster;
using Storage.Csi.Failover;
using Storage.Csi.V1;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Csi.Tests.Controllers.TestController;
using Mode = Storage.Csi.V1.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Storage.Csi.Tests.Controllers;

/// <summary>Claims for a file system that many nodes write.</summary>
public sealed class ShareClaimTests
{
    private readonly VolumeWorld _world = new();
    private readonly TestController _csi;

    public ShareClaimTests() => _csi = new(_world.Store);

    private string[] Served => [.. ShareRecord.AllOf(_world.Cluster.Monitor.Map).Select(record => $"{record.Volume}")];

    [Fact]
    public void AClaimIsAShareThatManyNodesHaveAndThatGrowsWithoutThem() =>
        _world.Run(async () =>
        {
            V1.Volume share = await _csi.CreateAsync(Claim("a"));
            string id = share.VolumeId;
            Assert.Equal(share, await _csi.CreateAsync(Claim("a")));
            Assert.Equal((32 * MiB, "share"), (share.CapacityBytes, Assert.Single(share.VolumeContext).Key));
            Assert.Empty(Assert.Single(ShareRecord.AllOf(_world.Cluster.Monitor.Map)).Rules);

            string[] nodes = ["node/a", "node/b", "node/c"];
            foreach (string node in nodes)
            {
                Assert.Equal("true", (await PublishAsync(id, node)).PublishContext["share"]);
            }

            await _csi.UnpublishAsync(id, "node/a");
            ListVolumesResponse list = await _csi.Volumes.ListVolumes(new(), Call);
            Assert.Equal(nodes[1..], Assert.Single(list.Entries).Status.PublishedNodeIds.Order());
            ControllerExpandVolumeResponse grown = await _csi.Volumes.ControllerExpandVolume(
                new()
                {
                    VolumeId = id,
                    CapacityRange = new() { RequiredBytes = 64 * MiB },
                },
                Call
            );
            Assert.Equal((64 * MiB, false), ((await _csi.InfoAsync(id)).Size, grown.NodeExpansionRequired));

            await FailsAsync(StatusCode.FailedPrecondition, _csi.DeleteAsync(id));
            await _csi.UnpublishAsync(id, "");
            await _csi.DeleteAsync(id);
            Assert.Empty(await _csi.DirectoryAsync());
            Assert.Empty(ShareRecord.StoredIn(_world.Cluster.Monitor.Map));
        });

    [Fact]
    public void ClonesOfAShareAreSharesAndOutliveIt() =>
        _world.Run(async () =>
        {
            string id = (await _csi.CreateAsync(Claim("a"))).VolumeId;
            await PublishAsync(id, "node/a");
            string snapshot = await _csi.SnapshotAsync("monday", id);
            string clone = (await _csi.CreateAsync(Claim("b", id))).VolumeId;
            await _csi.UnpublishAsync(id, "node/a");
            await _csi.DeleteAsync(id);
            CreateVolumeRequest reader = Claim("c", snapshot, Mode.MultiNodeReaderOnly);
            reader.CapacityRange.RequiredBytes = 40 * MiB;
            V1.Volume restored = await _csi.CreateAsync(reader);
            Assert.Equal((40 * MiB, "true"), (restored.CapacityBytes, restored.VolumeContext["share"]));
            Assert.Equal(new[] { clone, restored.VolumeId }.Order(), Served.Order());

            foreach (string one in (string[])[snapshot, clone, restored.VolumeId])
            {
                await _csi.DeleteAsync(one);
            }

            Assert.Empty(await _csi.DirectoryAsync());
            Assert.Empty(ShareRecord.StoredIn(_world.Cluster.Monitor.Map));
        });

    [Fact]
    public void ACreationThatWasKilledAtAnyStepCanBeRepeated() =>
        _world.Run(async () =>
        {
            bool hasEnded = false;
            for (int steps = 0; !hasEnded; steps++)
            {
                CreateVolumeRequest claim = Claim($"a{steps}");
                hasEnded = await _world.EndsWithinAsync(steps, store => new TestController(store).CreateAsync(claim));
                Assert.Contains((await _csi.CreateAsync(claim)).VolumeId, Served);
            }
        });

    [Fact]
    public void DisksAndSharesDoNotStandInForEachOther() =>
        _world.Run(async () =>
        {
            string share = (await _csi.CreateAsync(Claim("share"))).VolumeId;
            string disk = await _csi.CreateAsync("disk");
            CreateVolumeRequest encrypted = Claim("a");
            (encrypted.Parameters["encrypted"], encrypted.Secrets["passphrase"]) = ("true", "open sesame");
            (string, Func<Task>)[] cases =
            [
                ("encrypted class", () => _csi.CreateAsync(encrypted)),
                ("the source is a disk", () => _csi.CreateAsync(Claim("a", disk))),
                ("no raw device", () => _csi.CreateAsync("a", share)),
                ("one node", () => _csi.CreateAsync(Claim("a", share, Mode.SingleNodeWriter))),
                ("one writer", () => _csi.CreateAsync(Claim("a", null, Mode.MultiNodeSingleWriter))),
                ("needs a share", () => PublishAsync(disk, "node/a")),
                ("no raw device", () => _csi.PublishAsync(share, "node/a", Mode.MultiNodeMultiWriter)),
            ];
            foreach ((string words, Func<Task> call) in cases)
            {
                Assert.Contains(words, await FailsAsync(StatusCode.InvalidArgument, call()));
            }

            Assert.Equal(2, (await _csi.ListAsync()).Count);
        });

    [Fact]
    public void APodWithAShareIsNotTakenForFenced() =>
        _world.Run(async () =>
        {
            string id = (await _csi.CreateAsync(Claim("a"))).VolumeId;
            Assert.Same(VolumeFence.OfShare, await new VolumeFence(_csi, _ => { }).WatchAsync(id, "a", default));
            Assert.Equal(["disk"], EvictionPlan.Of([], [id, "disk"], [id, "disk"], id).Volumes);
        });

    private static CreateVolumeRequest Claim(string name, string? source = null, Mode mode = Mode.MultiNodeMultiWriter)
    {
        CreateVolumeRequest order = Order(name, source);
        order.VolumeCapabilities[0] = Mounted("ext4", mode);
        return order;
    }

    private Task<ControllerPublishVolumeResponse> PublishAsync(string id, string node) =>
        _csi.Volumes.ControllerPublishVolume(
            new()
            {
                VolumeId = id,
                NodeId = node,
                VolumeCapability = Mounted("ext4", Mode.MultiNodeMultiWriter),
            },
            Call
        );
}
