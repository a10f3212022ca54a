using Storage.Nfs;
using Storage.Reactor;
using Storage.Simulation.Clusters;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Shares;

/// <summary>A machine that has the share mounted. It connects to any gateway, as a moving address would make it, and
/// one of its two lanes renews the lease.</summary>
internal abstract class ShareUser : Workload
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(1);

    private readonly bool _usesCommonPort;
    private ShareLink? _link;
    private int _gateway;
    private int _lanes;

    protected ShareUser(ClientNode node, ShareModel model, string name, bool usesCommonPort)
        : base(node.Loop!, node.Cluster.NextRandom())
    {
        (Cluster, Model, Name, _usesCommonPort) = (node.Cluster, model, name, usesCommonPort);
        _gateway = Draws.Next(100);
        Mount = new Nfs4Mount(new Nfs4Connection(SendAsync, Loop.TimeProvider, name) { Drains = usesCommonPort })
        {
            Path = usesCommonPort ? $"{ShareModel.Name}" : "",
        };
    }

    protected sealed override int Lanes => 2;

    protected SimulatedCluster Cluster { get; }

    protected ShareModel Model { get; }

    protected string Name { get; }

    protected Nfs4Mount Mount { get; }

    /// <summary>Nothing is sent until this has ended.</summary>
    protected Task Silence { get; set; } = Task.CompletedTask;

    /// <summary>Closes its connection, after its lanes have ended.</summary>
    public void Disconnect() => _link?.Close();

    /// <summary>Uses the share until it is told to stop.</summary>
    protected abstract Task UseAsync();

    protected sealed override async Task LaneAsync()
    {
        if (_lanes++ == 0)
        {
            await UseAsync();
            return;
        }

        while (Running > 1)
        {
            await Mount.RenewAsync();
            await Task.Delay(ShareModel.Lease / 4, Loop.TimeProvider);
        }
    }

    private async Task<BufferSegment> SendAsync(Nfs4Request request)
    {
        byte[] call = request.Writer.ToArray();
        while (true)
        {
            await Silence;
            if (_link is not { IsOpen: true })
            {
                ShareNode next = Model.Gateways[++_gateway % Model.Gateways.Count];
                _link =
                    next.Loop is not { IsAlive: true } ? null
                    : _usesCommonPort ? new ShareLink(next, Loop, Model, Draws, Name)
                    : new ShareLink(next, Loop, Model, Draws, new ShareGrant(Name, false, true));
            }

            if (_link is not null && await _link.CallAsync(call, s_patience) is { } reply)
            {
                PageBuffer buffer = BufferPool.Shared.Rent(reply.Length);
                reply.CopyTo(buffer.Span);
                return buffer.Slice(0, reply.Length);
            }

            await Task.Delay(TimeSpan.FromMilliseconds(20), Loop.TimeProvider);
        }
    }
}
