using System.Globalization;
using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Files;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Nfs;
using Storage.Shares;
using Storage.Simulation.Clusters;
using Storage.Simulation.Processes;
using Storage.Simulation.Running;
using Storage.Simulation.Targets;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Shares;

/// <summary>A block gateway that serves one share with the real host, file system and NFS server.</summary>
/// <param name="cluster">The cluster.</param>
/// <param name="number">Its number among the gateways.</param>
/// <param name="model">The share, and all gateways.</param>
internal sealed class ShareNode(SimulatedCluster cluster, int number, ShareModel model)
    : SimulatedNode(
        cluster,
        EntityKind.Client,
        1500UL + (ulong)number,
        string.Create(CultureInfo.InvariantCulture, $"block.{number}"),
        string.Create(CultureInfo.InvariantCulture, $"block{number}")
    )
{
    private ShareContext? _context;
    private ShareHost? _host;
    private NfsFront? _front;

    /// <summary>Serves the port that all shares have in common; null while the gateway has no map.</summary>
    public NfsFront? Front =>
        _front ??= _context is { Core.Store: { Client.Map: not null } store }
            ? new NfsFront(store, _context.Memory, _context.Lease, (host, why) =>
                model.Failed(new SimulationFailedException($"{Name} has refused {host}: {why}"))
            )
            : null;

    /// <summary>Whether its present life serves the share.</summary>
    public bool IsOwner => _host?.Tenure is not null;

    /// <summary>Adds a connection; called as the gateway.</summary>
    public ShareHost Attach(IShareClient client)
    {
        if (_host is null)
        {
            _host = new ShareHost(_context!, model.Uuid);
            _host.Ended += () => _host = null;
        }

        _host.Attach(client);
        return _host;
    }

    /// <summary>Carries an operator's call to the share's server; called as the gateway.</summary>
    /// <returns>The reply; null if this gateway does not have the share, or has lost it meanwhile.</returns>
    public async Task<byte[]?> AskAsync(byte[] call)
    {
        var grant = new ShareGrant("operator", IsReadOnly: false, AllowsRoot: false) { IsOfOperator = true };
        return _host?.Tenure is { } tenure
            ? await ShareLink.ServeAsync(call, (record, to) =>
                tenure.HandleAsync(record, tenure.Server.Connect(grant), to)
            )
            : null;
    }

    /// <summary>Gives the share up in good order, as a gateway does that is stopped.</summary>
    public void HandOver() =>
        Loop?.Post(_ => Workload.Watch(_host?.StopAsync() ?? Task.CompletedTask, model.Failed), null);

    protected override ulong IdOf(ulong instance) => instance;

    protected override void Boot(NodeLoop loop, NodeTransport transport, ulong instance, ILogger logger)
    {
        Cluster.ObjectClients[this] = new ObjectClient(
            loop,
            transport,
            ClientOptionsFor(instance),
            Cluster.NextRandom()
        );
        GatewayCore core = TargetNode.NewCore(this, async (address, _, cancellation) =>
        {
            ShareNode called = model.Gateways.First(gateway => gateway.Name == address);
            await Task.Delay(TimeSpan.FromMilliseconds(called.IsPaused ? 500 : 2), loop.TimeProvider, cancellation);
            return called._context is not null;
        });

        // The cache is so small that pages are read again all the time.
        ShareProblems problems = null!;
        problems = new ShareProblems(loop.TimeProvider, text =>
        {
            core.Options.Warn(text);
            if (problems.Failures > 0 || problems.Summarize(_ => true).Damaged.Length > 0)
            {
                model.Failed(new SimulationFailedException($"{Name}: {text}"));
            }
        });
        _context = new ShareContext(core, new PageCache(leastPages: 2, mostPages: 2), new StateMemory(), problems, () =>
            ShareModel.Lease
        );
    }

    protected override void OnDead()
    {
        (_context, _host, _front) = (null, null, null);
        Cluster.ObjectClients.Remove(this);
    }
}
