using Storage.Cluster;
using Storage.Contracts;
using Storage.MappedVolumes;
using Storage.MappedVolumes.Host;
using Storage.MappedVolumes.Transports;
using Storage.Services;
using Xunit;

namespace Storage.Targets.Tests.Mapping;

/// <summary>Maps by NVMe/TCP, with the real service of targets and a played kernel.</summary>
public sealed class NvmeMapTests : IDisposable
{
    private const string Own = "nqn.2026-01.org.example:own";
    private const string Other = "nqn.2026-01.org.example:other";
    private static readonly MapRequest s_request = new("/cluster", "pool/disk");

    private readonly FakeMachine _machine = new();
    private readonly Kernel _kernel = new();
    private readonly VolumeMapper _mapper;

    public NvmeMapTests()
    {
        _mapper = _machine.MapperWith(
            new NvmeDriver(_kernel, _machine, _machine.Warnings.Enqueue),
            _machine.Drivers[2]
        );
        _machine.InCluster(async world =>
        {
            world.Cluster.Monitor.ChangeNow(increment =>
            {
                foreach (int id in (int[])[1, 2])
                {
                    var gateway = new GatewayRecord($"nbd.host{id}:10809", $"host{id}", $"192.0.2.{id}:10809", "")
                    {
                        State = GatewayState.Up,
                        PortalId = id,
                        Portals = new(Nvme: $"192.0.2.{id}:4420") { OpenerName = $"opener {id}" },
                    };
                    increment.Configuration[GatewayRecord.KeyOf(gateway.Name)] = gateway.Encode();
                }
            });
            await world.CreateAsync("disk", 1);
            await world.Store.Client.ConfirmMapAsync(default);
        });
    }

    public void Dispose() => _machine.Dispose();

    [Fact]
    public async Task ARepeatedMapAddsTheMissingPathAndUnmapLeavesOtherHostsAlone()
    {
        await ExportAsync("nvme", Other);
        _kernel.Unreachable = "192.0.2.2";
        Assert.Equal("/dev/nvme0n1", (await _mapper.MapAsync(s_request, default)).Device);
        Assert.Contains("192.0.2.2:4420", Assert.Single(_machine.Warnings), StringComparison.Ordinal);

        _kernel.Unreachable = "nothing";
        await _mapper.MapAsync(s_request, default);
        Assert.Equal(["traddr=192.0.2.1", "traddr=192.0.2.2"], _kernel.Paths.Select(path => path.Split(',')[^2]));
        Assert.All(_kernel.Paths, path => Assert.Contains(",dhchap_secret=DHHC-1:", path, StringComparison.Ordinal));
        Assert.Equal([Other, Own], await HostsAsync());

        await _mapper.UnmapAsync("pool/disk", force: false, default);
        Assert.Empty(_kernel.Paths);
        Assert.Equal([Other], await HostsAsync());
    }

    [Fact]
    public async Task WithoutAnyPathTheTargetIsRemovedAndNbdIsTaken()
    {
        _kernel.Unreachable = "192.0.2.";
        Assert.Equal(MapTransport.Nbd, (await _mapper.MapAsync(s_request, default)).Via);
        Assert.Empty(await HostsAsync());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task AMapThatFailsLeavesAHostAsItsAdministratorHasAllowedIt(bool needsTls)
    {
        await ExportAsync("nvme", Own, needsTls);
        BlockTarget before = await RevealAsync();
        _kernel.Unreachable = needsTls ? "nothing" : "192.0.2.";
        Assert.Equal(MapTransport.Nbd, (await _mapper.MapAsync(s_request, default)).Via);
        Assert.Equal(before.Hosts, (await RevealAsync()).Hosts);
    }

    [Fact]
    public async Task UnmapRemovesTheHostAlsoAfterACrashHasLeftItOnTheTarget()
    {
        await _mapper.MapAsync(s_request, default);
        _machine.Reboot();
        _kernel.Paths.Clear();
        await _mapper.MapAsync(s_request, default);
        await _mapper.UnmapAsync("pool/disk", force: false, default);
        Assert.Empty(await HostsAsync());
    }

    [Fact]
    public async Task AnExportByIscsiIsLeftAsItIs()
    {
        await ExportAsync("iscsi", "iqn.2026-01.org.example:other");
        Assert.Equal(MapTransport.Nbd, (await _mapper.MapAsync(s_request, default)).Via);
        Assert.Equal(["iqn.2026-01.org.example:other"], await HostsAsync());
        Assert.Empty(_machine.Warnings);
    }

    [Fact]
    public async Task AConnectionThatWasMadeByHandIsNotTakenOver()
    {
        await ExportAsync("nvme", Own);
        _kernel.Connect("traddr=192.0.2.1,trsvcid=4420");
        MapException refusal = await Assert.ThrowsAsync<MapException>(() => _mapper.MapAsync(s_request, default));
        Assert.Equal(MapProblem.Conflict, refusal.Problem);
        Assert.Single(_kernel.Paths);
        Assert.Equal([Own], await HostsAsync());
    }

    private Task<BlockTarget> RevealAsync() =>
        _machine.CallAsync(
            "",
            services => services.Targets.RevealAsync(new() { Volume = "pool/disk" }, Caller.Self, default),
            default
        );

    private Task<BlockTarget> ExportAsync(string protocol, string host, bool needsTls = false)
    {
        var request = new AddTargetRequest
        {
            Volume = "pool/disk",
            Protocol = protocol,
            Hosts = { host },
            Tls = needsTls,
        };
        return _machine.CallAsync("", services => services.Targets.AddAsync(request, Caller.Self, default), default);
    }

    private Task<string[]> HostsAsync() =>
        _machine.CallAsync<string[]>(
            "",
            async services =>
            {
                Block.VolumeInfo info = await services.Context.Store.GetAsync(new("pool", "disk"));
                Volumes.StoredTarget? target = await services.Context.Store.Targets.ReadAsync(info, default);
                return [.. (target?.Record.Hosts ?? []).Select(host => host.Name).Order()];
            },
            default
        );

    private sealed class Kernel : IKernelNvme
    {
        /// <summary>The options of each controller.</summary>
        public List<string> Paths { get; } = [];

        /// <summary>A part of the addresses that do not answer.</summary>
        public string Unreachable { get; set; } = "nothing";

        public (string Nqn, Guid Id) Identity => (Own, Guid.AllBitsSet);

        public bool CanAuthenticate => true;

        public bool HasMultipath => true;

        public string? WhyNotUsable() => null;

        public NvmeSubsystem? Find(string nqn) =>
            Paths is []
                ? null
                : new(
                    "nvme0n1",
                    [
                        .. Paths.Select(path => new KernelNvmeController(
                            path,
                            path[path.IndexOf("traddr", StringComparison.Ordinal)..],
                            true
                        )),
                    ]
                );

        public void Connect(string options) =>
            Paths.Add(
                options.Contains(Unreachable, StringComparison.Ordinal) ? throw new IOException("refused") : options
            );

        public void Trigger(KernelNvmeController controller, string action) => Paths.Remove(controller.Name);
    }
}
