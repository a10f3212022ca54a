using Storage.Cluster;
using Storage.Coding;
using Storage.Gateway;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>Services say first whom they would stop, and change nothing if the answer is no.</summary>
public sealed class ServiceOutageTests
{
    private const string Disk = "pool/disk";
    private const string Host = "iqn.2004-10.com.example:a";

    private readonly VolumeWorld _world = new();
    private readonly List<string> _heard = [];

    private Caller Cautious =>
        Caller.Self with
        {
            Announce = outage =>
            {
                _heard.AddRange(outage.Lines);
                return outage.Effects.Count == 0 ? Task.CompletedTask : throw new OperatorException("no");
            },
        };

    [Fact]
    public void ConnectedHostsAndGuestsAreNamed() =>
        _world.Run(async () =>
        {
            ClusterServices services = _world.NewServices();
            await _world.CreateAsync("disk", 1);
            await services.Targets.AddAsync(
                new()
                {
                    Volume = Disk,
                    Protocol = "iscsi",
                    Hosts = { Host, Host + "2" },
                },
                Caller.Self,
                default
            );
            var gateway = new GatewayCore(_world.NewStore(), new GatewayOptions("g"));
            var client = new Initiator("10.0.0.1:1", [Host]) { Kind = ClientKinds.Nbd | ClientKinds.Iscsi };
            using VolumeSession guest = await gateway.OpenAsync(Disk, client, default);
            await Task.Delay(TimeSpan.FromSeconds(1), _world.Store.Time);
            const string Open = "volume pool/disk is open by client 10.0.0.1:1 through gateway g";

            await services.Targets.RemoveAsync(new() { Volume = Disk, Hosts = { Host + "2" } }, Cautious, default);
            Assert.Empty(_heard);
            await RefusedAsync($"would lose the disk: {Open}", () =>
                services.Targets.RemoveAsync(new() { Volume = Disk }, Cautious, default)
            );
            Assert.Single((await services.Targets.GetAsync(new() { Volume = Disk }, Caller.Self, default)).Hosts);
            await RefusedAsync(Open, () =>
                services.Attachments.DetachAsync(new() { Volume = Disk, Force = true }, Cautious, default)
            );
            await RefusedAsync(Open, () => services.Openers.ReconnectAsync(new() { Volume = Disk }, Cautious, default));
            await RefusedAsync(Open, () =>
                services.Jobs.StartAsync(
                    services.Move,
                    new() { Volume = Disk, Target = "fast/disk" },
                    Cautious,
                    default
                )
            );

            var again = new Contracts.AddTargetRequest
            {
                Volume = Disk,
                Protocol = "iscsi",
                Hosts = { Host },
            };
            await services.Targets.AddAsync(again, Cautious, default);
            again.Authenticate = true;
            await RefusedAsync($"the new secret: {Host}", () => services.Targets.AddAsync(again, Cautious, default));

            ClusterMap map = _world.Store.Client.Map!;
            Assert.Equal(Open, await OpenVolumes.NameAsync(_world.Store, map.VisiblePools, (_, _) => true, default));
            Assert.Null(await OpenVolumes.NameAsync(_world.Store, [map.FindPool("fast")!], (_, _) => true, default));
            gateway.Stop();
        });

    [Theory]
    [InlineData("node1", "node1.example.com")]
    [InlineData("node1", "NODE1.")]
    [InlineData("node1.example.com", "node1")]
    public void AFenceIsAnnouncedUnderEachNameOfTheNode(string own, string typed) =>
        _world.Run(async () =>
        {
            ClusterServices services = _world.NewServices();
            await _world.CreateAsync("disk", 1);
            await services.Attachments.AttachAsync(
                new() { Volume = Disk, Node = "node1.example.com" },
                Caller.Self,
                default
            );
            var gateway = new GatewayCore(_world.NewStore(), new GatewayOptions("g"));
            using VolumeSession guest = await gateway.OpenAsync(Disk, new Initiator("10.0.0.1:1", [own]), default);
            await Task.Delay(TimeSpan.FromSeconds(1), _world.Store.Time);
            await RefusedAsync("guests would get errors", () => services.Attachments.DetachAsync(
                    new()
                    {
                        Volume = Disk,
                        Node = typed,
                        Force = true,
                    },
                    Cautious,
                    default
                ));
            gateway.Stop();
        });

    [Fact]
    public void AQuotaIsAnnouncedIfItIsBelowWhatIsUsed() =>
        _world.Run(async () =>
        {
            ClusterServices services = _world.NewServices();
            await services.Namespaces.CreateAsync(new() { Namespace = "pool/acme" }, Caller.Self, default);
            await services.Volumes.CreateAsync(new() { Volume = "pool/acme/a", Size = 2 << 20 }, Caller.Self, default);
            await services.Namespaces.SetAsync(new() { Namespace = "pool/acme", MaxSize = 4 << 20 }, Cautious, default);
            await BucketQuotaAsync(new(101, null));
            await BucketQuotaAsync(new(null, null));
            Assert.Empty(_heard);

            await RefusedAsync("above its quota", () =>
                services.Namespaces.SetAsync(new() { Namespace = "pool/acme", MaxSize = 1 << 20 }, Cautious, default)
            );
            await RefusedAsync("uploads would fail", () => BucketQuotaAsync(new(99, null)));
            await RefusedAsync("uploads would fail", () => BucketQuotaAsync(new(null, 2)));

            Task BucketQuotaAsync(S3.Users.S3Quota quota) =>
                Cautious.BeforeQuotaAsync(
                    _world.Store.Time,
                    "bucket b",
                    quota,
                    _ => Task.FromResult<IReadOnlyList<S3.Users.S3Usage>>([new("b", Objects: 2, Bytes: 100)]),
                    default
                );
        });

    private async Task RefusedAsync(string warning, Func<Task> call)
    {
        _heard.Clear();
        await Assert.ThrowsAsync<OperatorException>(call);
        Assert.Contains(warning, Assert.Single(_heard));
    }
}
