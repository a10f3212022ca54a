using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>What an operation says about a volume in use fits the way in which it is used.</summary>
public sealed class VolumeUseTests
{
    private const string Disk = "pool/disk";

    private readonly VolumeWorld _world = new();
    private readonly List<string> _heard = [];

    private Caller Listener =>
        Caller.Self with
        {
            Warn = _heard.Add,
            Announce = outage =>
            {
                _heard.AddRange(outage.Effects);
                return Task.CompletedTask;
            },
        };

    [Fact]
    public void EachKindOfClientHasItsWords() =>
        Assert.Equal(Enum.GetValues<ClientKinds>().Skip(1), VolumeUse.All.Select(use => use.Kind));

    [Theory]
    [InlineData(ClientKinds.Unknown, "first stop that guest, or unmount and disconnect the disk there")]
    [InlineData(ClientKinds.Nbd, "first stop that guest or unplug its disk, or end that NBD client")]
    [InlineData(ClientKinds.Vhost, "first stop that guest or unplug its disk")]
    [InlineData(ClientKinds.Iscsi, "first unmount the disk on its iSCSI hosts, and log them out")]
    [InlineData(ClientKinds.Nvme, "says 'storage volume unmap pool/disk')")]
    [InlineData(
        ClientKinds.Mapping,
        "first unmount it on that machine, and say 'storage volume unmap pool/disk' there"
    )]
    [InlineData(ClientKinds.Library, "first have that program close it")]
    public void ARefusalSaysHowToEndTheUse(ClientKinds kind, string advice) => WhileUsedBy(kind, async services =>
        {
            Func<Task>[] refused =
            [
                () => services.Volumes.RenameAsync(new() { Volume = Disk, NewName = "other" }, Listener, default),
                () =>
                    services.Volumes.ResizeAsync(
                        new()
                        {
                            Volume = Disk,
                            Size = 512,
                            AllowShrink = true,
                        },
                        Listener,
                        default
                    ),
                () => services.Attachments.AttachAsync(new() { Volume = Disk, Node = "node2" }, Listener, default),
            ];
            foreach (Func<Task> change in refused)
            {
                Assert.EndsWith(
                    advice,
                    (await Assert.ThrowsAsync<VolumeException>(change)).Message,
                    StringComparison.Ordinal
                );
            }
        });

    [Fact]
    public void TheUseOfAnAttachedVolumeHasToEndBeforeItsAttachment() =>
        WhileUsedBy(ClientKinds.Vhost, async services =>
        {
            await services.Attachments.AttachAsync(new() { Volume = Disk, Node = "node1" }, Listener, default);
            VolumeException refusal = await Assert.ThrowsAsync<VolumeException>(() =>
                services.Volumes.RenameAsync(new() { Volume = Disk, NewName = "other" }, Listener, default)
            );
            Assert.Contains(
                "first stop that guest or unplug its disk. Then detach it",
                refusal.Message,
                StringComparison.Ordinal
            );
        });

    [Theory]
    [InlineData(ClientKinds.Unknown, "storage volume reconnect pool/disk")]
    [InlineData(ClientKinds.Nbd, "virsh blockresize GUEST DISK 1073741824B")]
    [InlineData(ClientKinds.Vhost, "Its vhost guest sees the new size by itself.")]
    [InlineData(ClientKinds.Iscsi, "after a rescan")]
    [InlineData(ClientKinds.Nvme, "Its NVMe hosts see the new size by themselves.")]
    [InlineData(ClientKinds.Mapping, "Its mapped device grows by itself.")]
    [InlineData(ClientKinds.Library, "Programs that use the library")]
    public void GrowingSaysWhatIsLeftToDo(ClientKinds kind, string advice) => WhileUsedBy(kind, async services =>
        {
            var request = new ResizeVolumeRequest { Volume = Disk, Size = 1 << 30 };
            Contracts.Volume grown = await services.Volumes.ResizeAsync(request, Listener, default);
            Assert.Contains(advice, Assert.Single(grown.Advice), StringComparison.Ordinal);
        });

    [Theory]
    [InlineData(ClientKinds.Unknown, true, "would pause or lose the disk")]
    [InlineData(ClientKinds.Nbd, true, "would pause or lose the disk")]
    [InlineData(ClientKinds.Vhost, false, "stays connected")]
    [InlineData(ClientKinds.Iscsi, false, "stays connected")]
    [InlineData(ClientKinds.Nvme, false, "stays connected")]
    [InlineData(ClientKinds.Library, false, "stays connected")]
    public void OnlyThoseWhoReconnectAreWarnedOfAndReported(ClientKinds kind, bool reconnects, string said) =>
        WhileUsedBy(kind, async services =>
        {
            OpenerList asked = await services.Openers.ReconnectAsync(new() { Volume = Disk }, Listener, default);
            Assert.Equal(reconnects ? 1 : 0, asked.Openers.Count);
            Assert.Contains(said, Assert.Single(_heard), StringComparison.Ordinal);
        });

    [Theory]
    [InlineData(ClientKinds.Nbd, "NBD guests would get errors or pause")]
    [InlineData(ClientKinds.Vhost, "vhost guests would get errors until they are started again")]
    [InlineData(ClientKinds.Mapping, "mapped devices would fail until they are unmapped and mapped again")]
    public void BreakingALockSaysWhatBecomesOfItsClients(ClientKinds kind, string harm) =>
        WhileUsedBy(kind, async services =>
        {
            ServiceException refusal = await Assert.ThrowsAsync<ServiceException>(() =>
                services.Openers.BreakLockAsync(new() { Volume = Disk }, Listener, default)
            );
            Assert.Contains(harm, refusal.Message, StringComparison.Ordinal);
        });

    [Theory]
    [InlineData(ClientKinds.Vhost, null)]
    [InlineData(ClientKinds.Mapping, "the cache of volume pool/disk is not used while it is mapped")]
    public void ACacheThatIsNotUsedIsNamed(ClientKinds kind, string? warning) => WhileUsedBy(kind, async services =>
        {
            await services.Caches.SetAsync(new() { Volume = Disk, Size = 1 << 20 }, Listener, default);
            Assert.Equal(warning, _heard.SingleOrDefault());
        });

    [Theory]
    [InlineData(ClientKinds.Nbd, 1)]
    [InlineData(ClientKinds.Vhost, 0)]
    public void OnlyNbdClientsMayNeedTheOldNameOfAMovedVolume(ClientKinds kind, int warnings) =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            await _world.Store.Mover.MoveAsync(VolumeName.Parse(Disk), VolumeName.Parse("fast/disk"));
            var gateway = new GatewayCore(_world.NewStore(), new GatewayOptions("g"));
            using VolumeSession session = await gateway.OpenAsync(
                Disk,
                new Initiator("10.0.0.1:1", []) { Kind = kind },
                default
            );
            await _world.NewServices().Volumes.RemoveAsync(new() { Volume = Disk }, Listener, default);
            Assert.Equal(
                warnings,
                _heard.Count(text => text.Contains("ask for the old name", StringComparison.Ordinal))
            );
            gateway.Stop();
        });

    [Theory]
    [InlineData(ClientKinds.Vhost, "clients of an encrypted volume would wait")]
    [InlineData(ClientKinds.Mapping, "volume pool/disk is encrypted")]
    public void AMoveSaysThatGatewaysNeedThePassphraseUnderTheNewName(ClientKinds kind, string said) =>
        WhileUsedBy(kind, async _ =>
        {
            VolumeInfo encrypted = await _world.Store.GetAsync(VolumeName.Parse(Disk)) with { DataOffset = 4096 };
            await Listener.BeforeKeyIsMissedAsync(encrypted, VolumeName.Parse("fast/disk"));
            Assert.StartsWith(said, Assert.Single(_heard), StringComparison.Ordinal);
            Assert.Contains("under the name fast/disk", _heard[0], StringComparison.Ordinal);
        });

    [Fact]
    public void AnOutageNamesWhatBecomesOfEachClient() => WhileUsedBy(ClientKinds.Vhost, async _ =>
        {
            ClusterMap map = _world.Store.Client.Map!;
            Assert.Equal(
                "volume pool/disk is open by client 10.0.0.1:1 through gateway g (a vhost guest waits until this very "
                    + "gateway is back, so migrate it first)",
                await OpenVolumes.NameAsync(
                    _world.Store,
                    map.VisiblePools,
                    (_, _) => true,
                    default,
                    (use, _) => use.WithoutGateway
                )
            );
        });

    private void WhileUsedBy(ClientKinds kind, Func<ClusterServices, Task> check) =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            var gateway = new GatewayCore(_world.NewStore(), new GatewayOptions("g"));
            var client = new Initiator("10.0.0.1:1", ["node1"]) { Kind = kind };
            using VolumeSession session = await gateway.OpenAsync(Disk, client, default);
            Assert.Equal(ResultCode.Ok, await session.ZeroAsync(0, 4096)); // takes the lock
            await Task.Delay(TimeSpan.FromSeconds(1), _world.Store.Time);
            await check(_world.NewServices());
            gateway.Stop();
        });
}
