using Grpc.Core;
using Storage.Csi.Controllers;
using Storage.Csi.V1;
using Storage.Services;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Csi.Tests.Controllers.TestController;
using Mode = Storage.Csi.V1.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Storage.Csi.Tests.Controllers;

public sealed class VolumeTests
{
    private readonly VolumeWorld _world = new();
    private readonly TestController _csi;

    public VolumeTests() => _csi = new(_world.Store);

    [Theory]
    [InlineData(0, 0, "raw", 1 << 30)]
    [InlineData(5000, 0, "raw", MiB)]
    [InlineData(5000, 9000, "raw", 8192)]
    [InlineData(0, 100 * MiB, "ext4", 100 * MiB)]
    [InlineData(1, 0, "ext4", 16 * MiB)]
    [InlineData(1, 0, "xfs", 300 * MiB)]
    public void ASizeLiesInTheRange(long required, long limit, string use, long size) =>
        Assert.Equal(
            size,
            SizeRange
                .Of(new() { RequiredBytes = required, LimitBytes = limit })
                .ChooseNew(SizeRange.SmallestFor([VolumeAccess.Of(use == "raw" ? Raw() : Mounted(use))], null))
        );

    [Fact]
    public void ARepeatFindsTheVolumeAndAnotherRequestIsRefused() =>
        _world.Run(async () =>
        {
            foreach (string name in (string[])["pvc-1", "csi.x", "a/b@c\n", new('é', 64)])
            {
                string id = await _csi.CreateAsync(name);
                Assert.Equal(id, await _csi.CreateAsync(name));
                await FailsAsync(StatusCode.AlreadyExists, _csi.CreateAsync(name, size: 2 * MiB));
                await FailsAsync(StatusCode.AlreadyExists, _csi.CreateAsync(name, source: id));
                await _csi.DeleteAsync(id);
                await _csi.DeleteAsync(id);
            }

            Assert.Empty(await _csi.DirectoryAsync());
        });

    [Fact]
    public void WhatIsRefusedLeavesNothing() =>
        _world.Run(async () =>
        {
            (StatusCode, Action<CreateVolumeRequest>)[] cases =
            [
                (StatusCode.InvalidArgument, order => order.Name = ""),
                (StatusCode.InvalidArgument, order => order.Name = new('a', 129)),
                (StatusCode.InvalidArgument, order => order.VolumeCapabilities.Clear()),
                (StatusCode.InvalidArgument, order => order.VolumeCapabilities.Add(Mounted("btrfs"))),
                (StatusCode.InvalidArgument, order =>
                    order.VolumeCapabilities.Add(Mounted("", Mode.MultiNodeMultiWriter))
                ),
                (StatusCode.InvalidArgument, order => order.Parameters["replicas"] = "3"),
                (StatusCode.InvalidArgument, order => order.Parameters["encrypted"] = "true"),
                (StatusCode.InvalidArgument, order => order.Parameters["keep"] = "6M"),
                (StatusCode.InvalidArgument, order => order.Parameters["keep"] = "30"),
                (StatusCode.InvalidArgument, order => order.MutableParameters["bandwidthLimit"] = "100M"),
                (StatusCode.InvalidArgument, order => order.MutableParameters["iopsLimit"] = "-1"),
                (StatusCode.InvalidArgument, order =>
                    (order.MutableParameters["iopsLimit"], order.MutableParameters["iopsGuarantee"]) = ("5", "9")
                ),
                (StatusCode.OutOfRange, order => order.CapacityRange.RequiredBytes = long.MaxValue),
                (StatusCode.OutOfRange, order => order.CapacityRange = new() { RequiredBytes = 1, LimitBytes = 2 }),
                (StatusCode.NotFound, order => order.VolumeContentSource = Order("a", "no@such").VolumeContentSource),
                (StatusCode.NotFound, order =>
                    order.VolumeContentSource = Order("a", $"{Guid.Empty}").VolumeContentSource
                ),
            ];
            foreach ((StatusCode code, Action<CreateVolumeRequest> spoil) in cases)
            {
                CreateVolumeRequest order = Order("a");
                spoil(order);
                await FailsAsync(code, _csi.CreateAsync(order));
            }

            Assert.Empty(await _csi.DirectoryAsync());
        });

    [Fact]
    public void AClassChoosesPoolEncryptionAndTrash() =>
        _world.Run(async () =>
        {
            CreateVolumeRequest order = Order("a");
            order.Parameters.Add(
                new Dictionary<string, string>
                {
                    ["pool"] = "fast",
                    ["encrypted"] = "true",
                    ["keep"] = "2d",
                    ["csi.storage.k8s.io/pvc/name"] = "data",
                }
            );
            order.Secrets["passphrase"] = "open sesame";
            V1.Volume volume = await _csi.CreateAsync(order);
            Assert.Equal((MiB, "true"), (volume.CapacityBytes, volume.VolumeContext["encrypted"]));
            Assert.Contains(new("csi.claim", "data"), await _world.Store.Metadata.ListMetadataAsync(new("fast", "a")));
            await FailsAsync(StatusCode.InvalidArgument, _csi.CreateAsync("plain", volume.VolumeId));

            await _csi.DeleteAsync(volume.VolumeId);
            Volumes.TrashedVolume trashed = Assert.Single(await _world.Store.Trash.ListTrashAsync("fast"));
            Assert.Equal(TimeSpan.FromDays(2), trashed.Expires - trashed.Removed);
        });

    [Fact]
    public void AClassWhoseTimeIsRefusedNowStillServesAndDeletesItsVolumes() =>
        _world.Run(async () =>
        {
            string id = await _csi.CreateAsync("a");
            var request = new ValidateVolumeCapabilitiesRequest
            {
                VolumeId = id,
                VolumeCapabilities = { Raw() },
                Parameters = { ["keep"] = "6M" },
            };
            Assert.NotNull((await _csi.Volumes.ValidateVolumeCapabilities(request, Call)).Confirmed);
            await _csi.DeleteAsync(id);
            Assert.Empty(await _csi.DirectoryAsync());
        });

    [Fact]
    public void OthersVolumesAreUsedOnlyByTheirIds() =>
        _world.Run(async () =>
        {
            string id = (await _world.Store.CreateAsync(new("pool", "theirs"), MiB)).Uuid.ToString();
            await FailsAsync(StatusCode.AlreadyExists, _csi.CreateAsync("theirs"));
            Assert.Empty(await _csi.ListAsync());

            await _csi.PublishAsync(id, "node/a", Mode.SingleNodeWriter);
            Assert.Equal([id], await _csi.ListAsync());
            await _csi.UnpublishAsync(id, "");
            await _csi.DeleteAsync(id);
            Assert.Single(await _world.Store.Trash.ListTrashAsync("pool"));
        });

    [Fact]
    public void AVolumeIsPublishedAsItsAccessModeAllows() =>
        _world.Run(async () =>
        {
            string id = await _csi.CreateAsync("a");
            await FailsAsync(StatusCode.NotFound, _csi.PublishAsync(id, "a", Mode.SingleNodeWriter));
            await _csi.PublishAsync(id, "node/a", Mode.SingleNodeWriter);
            await _csi.PublishAsync(id, "node/a", Mode.SingleNodeWriter);
            await FailsAsync(
                StatusCode.AlreadyExists,
                _csi.PublishAsync(id, "node/a", Mode.SingleNodeWriter, reads: true)
            );
            await FailsAsync(StatusCode.FailedPrecondition, _csi.DeleteAsync(id));
            foreach (Mode mode in (Mode[])[Mode.SingleNodeWriter, Mode.MultiNodeSingleWriter, Mode.MultiNodeReaderOnly])
            {
                Assert.Contains(
                    "node/a",
                    await FailsAsync(StatusCode.FailedPrecondition, _csi.PublishAsync(id, "node/b", mode))
                );
            }

            await _csi.PublishAsync(id, "node/b", Mode.MultiNodeMultiWriter);
            await FailsAsync(StatusCode.FailedPrecondition, _csi.PublishAsync(id, "node/c", Mode.MultiNodeMultiWriter));
            await _csi.UnpublishAsync(id, "node/a");
            await _csi.UnpublishAsync(id, "node/a");
            await _csi.UnpublishAsync($"{Guid.Empty}", "node/a");

            ControllerGetVolumeResponse got = await _csi.Volumes.ControllerGetVolume(new() { VolumeId = id }, Call);
            Assert.Equal(["node/b"], got.Status.PublishedNodeIds);
            Assert.False(got.Status.VolumeCondition.Abnormal);
            Contracts.AttachmentList list = await _csi.Services.Attachments.ListAsync(
                new() { Volume = "pool/a" },
                Caller.Self,
                default
            );
            Assert.Equal("a", Assert.Single(list.Fenced).Node);
        });

    [Fact]
    public void AVolumeGrowsAndNeverShrinks() =>
        _world.Run(async () =>
        {
            string id = await _csi.CreateAsync("a");
            Assert.Equal(3 * MiB, (await ExpandAsync(3 * MiB, 0)).CapacityBytes);
            Assert.Equal(3 * MiB, (await ExpandAsync(2 * MiB, 0)).CapacityBytes);
            await FailsAsync(StatusCode.OutOfRange, ExpandAsync(MiB, 2 * MiB));
            Assert.Equal(3 * MiB, (await _csi.InfoAsync(id)).Size);

            Task<ControllerExpandVolumeResponse> ExpandAsync(long required, long limit) =>
                _csi.Volumes.ControllerExpandVolume(
                    new()
                    {
                        VolumeId = id,
                        CapacityRange = new() { RequiredBytes = required, LimitBytes = limit },
                    },
                    Call
                );
        });

    [Fact]
    public void OnlyTheNamedLimitsChange() =>
        _world.Run(async () =>
        {
            CreateVolumeRequest order = Order("a");
            (order.MutableParameters["iopsLimit"], order.MutableParameters["bandwidthLimit"]) = ("500", "20Mi");
            string id = (await _csi.CreateAsync(order)).VolumeId;
            await _csi.Volumes.ControllerModifyVolume(
                new() { VolumeId = id, MutableParameters = { ["iopsLimit"] = "0", ["tier"] = "slow" } },
                Call
            );
            await _csi.CreateAsync(order);
            Contracts.Rates limits = (
                await _csi.Services.Qos.GetAsync(new() { Volume = "pool/a" }, Caller.Self, default)
            ).Limits;
            Assert.Equal(new() { Bandwidth = new() { PerSecond = 20 * MiB } }, limits);
            Assert.Equal("slow", (await _csi.InfoAsync(id)).TierWish);
        });

    [Fact]
    public void AVolumeIsOnlyWhereTheClusterIsReached() =>
        _world.Run(async () =>
        {
            var csi = new TestController(_world.Store, options =>
                options with
                {
                    Topology = CsiOptions.ParseTopology(["zone=a"]),
                }
            );
            CreateVolumeRequest order = Order("a");
            order.AccessibilityRequirements = new() { Requisite = { new Topology { Segments = { ["zone"] = "b" } } } };
            await FailsAsync(StatusCode.ResourceExhausted, csi.CreateAsync(order));
            order.AccessibilityRequirements.Requisite.Add(new Topology { Segments = { ["zone"] = "a" } });
            Assert.Equal("a", Assert.Single((await csi.CreateAsync(order)).AccessibleTopology).Segments["zone"]);
        });

    [Fact]
    public void ASecondCallForOneNameIsAborted() =>
        _world.Run(async () =>
        {
            Task<string> first = _csi.CreateAsync("a");
            await FailsAsync(StatusCode.Aborted, _csi.CreateAsync("a"));
            Assert.Equal(await first, await _csi.CreateAsync("a"));
        });

    [Fact]
    public void AHundredCreationsInANamespaceDoNotFight() =>
        _world.Run(async () =>
        {
            int operations = 0;
            await _world.Store.Namespaces.CreateNamespaceAsync(new Volumes.VolumeNamespace("pool", "acme", null, null));
            var csi = new TestController(_world.NewStore(before: (_, _) => Task.FromResult(operations++)), options =>
                options with
                {
                    Namespace = "acme",
                }
            );
            await Task.WhenAll(Enumerable.Range(0, 100).Select(i => csi.CreateAsync($"v{i}")));
            Assert.InRange(operations, 100, 3000);
        });

    [Fact]
    public void ATenantStaysInItsNamespaceAndQuota()
    {
        var world = new TenantWorld();
        var csi = new TestController(world.Acme, options => options with { Namespace = "acme" });
        var rival = new TestController(world.Rival, options => options with { Namespace = "rival" });
        world.Run(async () =>
        {
            string theirs = await rival.CreateAsync("a");
            string[] ids = await Task.WhenAll(Enumerable.Range(0, 10).Select(i => csi.CreateAsync($"v{i}")));
            string snapshot = await csi.SnapshotAsync("s", ids[0]);
            Assert.Equal(ids.Append(snapshot).Order(), await csi.ListAsync());
            await FailsAsync(StatusCode.AlreadyExists, csi.SnapshotAsync("s", ids[1]));
            await FailsAsync(StatusCode.PermissionDenied, csi.SnapshotGroupAsync("g", ids[1], ids[2]));
            await csi.DeleteAsync(await csi.CreateAsync("clone", ids[1], 2 * MiB));

            CreateVolumeRequest elsewhere = Order("b"),
                limited = Order("b");
            (elsewhere.Parameters["namespace"], limited.MutableParameters["iopsLimit"]) = ("rival", "100");
            await FailsAsync(StatusCode.PermissionDenied, csi.CreateAsync(elsewhere));
            Assert.Contains("all tenants", await FailsAsync(StatusCode.PermissionDenied, csi.CreateAsync(limited)));
            await FailsAsync(StatusCode.ResourceExhausted, csi.CreateAsync("b", snapshot, 2048 * MiB));
            await Assert.ThrowsAnyAsync<Exception>(() => csi.CreateAsync("b", theirs));
            await Task.WhenAny(csi.DeleteAsync(theirs));
            Assert.Equal([theirs], await rival.ListAsync());

            foreach (string id in ids.Append(snapshot))
            {
                await csi.DeleteAsync(id);
            }

            Assert.Equal(
                ["rival/a"],
                (await new TestController(world.Admin).DirectoryAsync()).Where(key => key[0] != '.')
            );
        });
    }
}
