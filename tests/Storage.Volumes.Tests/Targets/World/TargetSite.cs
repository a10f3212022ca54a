using Storage.Block;
using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Targets.Tests;

/// <summary>Gateways that serve the same targets, on whatever cluster and clock a derived class brings. All members are
/// used on the gateways' loop.</summary>
public abstract class TargetSite
{
    private readonly List<TestGateway> _gateways = [];

    public MemoryTargetDirectory Directory { get; } = new();

    public MemoryPortals Portals { get; } = new();

    /// <summary>An operator's.</summary>
    public abstract VolumeStore Store { get; }

    /// <summary>The gateways, whose portals have the ids 1, 2, and so on.</summary>
    public IReadOnlyList<TestGateway> Gateways => _gateways;

    public TestGateway A => _gateways[0];

    public TestGateway B => _gateways[1];

    /// <summary>What the gateways have warned of.</summary>
    public List<string> Warnings { get; } = [];

    /// <summary>The pool of the volumes.</summary>
    protected abstract string Pool { get; }

    public VolumeName NameOf(string volume) => VolumeName.Parse($"{Pool}/{volume}");

    /// <summary>Creates a volume and exports it as <c>iqn.2026-01.test:VOLUME</c> or <c>nqn.2026-01.test:VOLUME</c>.
    /// </summary>
    public async Task<Target> AddTargetAsync(
        string volume,
        TargetProtocol protocol,
        IReadOnlyList<TargetHost> hosts,
        long size = 64 << 20,
        int blockSize = 512
    )
    {
        await Store.CreateAsync(NameOf(volume), size);
        return await ExportAsync(volume, protocol, hosts, blockSize);
    }

    /// <summary>Exports a volume or snapshot that exists.</summary>
    public async Task<Target> ExportAsync(
        string volume,
        TargetProtocol protocol,
        IReadOnlyList<TargetHost> hosts,
        int blockSize = 512
    )
    {
        VolumeInfo info = await Store.GetAsync(NameOf(volume));
        string name = $"{(protocol == TargetProtocol.Iscsi ? "iqn" : "nqn")}.2026-01.test:{volume.Replace('@', '.')}";
        var target = new Target(name, protocol, info.Uuid, NameOf(volume), blockSize, info.Snapshot is not null, hosts);
        Directory.Put(target);
        return target;
    }

    /// <summary>Adds a gateway. Its address is its name, and calls to it arrive at once.</summary>
    protected TestGateway AddGateway(Func<GatewayCall, VolumeStore> newStore, IVolumeKeys? keys = null)
    {
        string name = $"gateway-{(char)('a' + _gateways.Count)}";
        var options = new GatewayOptions(name)
        {
            Address = name,
            Keys = keys,
            Cpu = CpuWorker.Inline,
            Warn = Warnings.Add,
        };
        var core = new GatewayCore(newStore(CallAsync), options);
        _gateways.Add(new TestGateway(core, new TargetGateway(core, Directory, Portals.Add(name))));
        return _gateways[^1];
    }

    /// <summary>Puts a new life of a gateway in the place of the old one.</summary>
    protected TestGateway ReplaceGateway(TestGateway old, Func<GatewayCall, VolumeStore> newStore)
    {
        var core = new GatewayCore(newStore(CallAsync), old.Core.Options);
        return _gateways[_gateways.IndexOf(old)] = new(core, new TargetGateway(core, Directory, old.Targets.Portals));
    }

    /// <summary>Carries out one gateway's call to another.</summary>
    /// <returns>False if nobody listens there.</returns>
    protected virtual async ValueTask<bool> AnswerCallAsync(TestGateway called, VolumeName volume)
    {
        await called.Core.InspectAsync(volume.ToString(), new Initiator("peer:1", []), default);
        return true;
    }

    private ValueTask<bool> CallAsync(string address, VolumeName volume, CancellationToken cancellation) =>
        AnswerCallAsync(_gateways.Single(gateway => gateway.Core.Options.Address == address), volume);
}

/// <summary>One gateway of a <see cref="TargetSite"/>.</summary>
/// <param name="Core">Opens volumes as NBD does.</param>
/// <param name="Targets">What a protocol's server is given.</param>
public sealed record TestGateway(GatewayCore Core, TargetGateway Targets)
{
    public ushort PortalId => Targets.Portals.Own(TargetProtocol.Iscsi).Id;

    /// <summary>Opens a session for one of a target's hosts, as a protocol would after the login.</summary>
    public Task<TargetSession> OpenAsync(Target target, int host = 0) =>
        Targets
            .OpenAsync(
                target,
                target.Hosts[host],
                Nexus.OfIscsi(target.Hosts[host].Name, isid: 1, PortalId),
                new Initiator($"10.0.0.{host + 1}:4000", []),
                default
            )
            .AsTask();
}
