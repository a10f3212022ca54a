using Storage.Gateway;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Workloads;
using Storage.Volumes;

namespace Storage.Simulation.Targets;

/// <summary>A host's multipath driver. It keeps a connection to each gateway, checks it now and then, and chooses the
/// path for each command.</summary>
internal sealed class Multipath(SimulatedNode node, TargetNode[] gateways, TargetModel model, HostModel host)
    : Workload(node.Loop!, node.Cluster.NextRandom())
{
    private readonly TargetLink?[] _links = new TargetLink?[gateways.Length];
    private TargetLink? _last;
    private int _lanesBegun;

    /// <summary>The connections that are open.</summary>
    public TargetLink[] Links => [.. _links.OfType<TargetLink>().Where(link => link.IsOpen)];

    /// <summary>How long the next command is waited for. Under faults it is sometimes less than a takeover needs.
    /// </summary>
    public TimeSpan Patience => TimeSpan.FromSeconds(model.IsCalm ? 4 : 0.3 + (2.5 * Draws.NextDouble()));

    protected override int Lanes => gateways.Length;

    /// <summary>The path for a command: an optimized one, else the last one, else any. Null if there is none.</summary>
    public TargetLink? Choose()
    {
        TargetLink[] open = Links;
        if (open.Length == 0)
        {
            return null;
        }

        // Some hosts' drivers use other paths too.
        _last =
            !model.IsCalm && Draws.Next(30) == 0
                ? open[Draws.Next(open.Length)]
                : Array.Find(open, link => link.OptimizedPortal == link.Gateway.Portal)
                    ?? (open.Contains(_last) ? _last! : open[0]);
        model.NoteUse(_last.Gateway.Portal);
        return _last;
    }

    protected override async Task LaneAsync()
    {
        int path = _lanesBegun++;
        while (!IsStopped)
        {
            if (_links[path] is { IsOpen: true } link)
            {
                await link.CallAsync(CheckAsync, Patience);
            }
            else
            {
                _links[path]?.Close();
                _links[path] = await TryConnectAsync(gateways[path]);
            }

            await PauseAsync(TimeSpan.FromSeconds(_links[path] is null ? 0.2 : 0.5), TimeSpan.FromSeconds(0.7));
        }

        _links[path]?.Close();
    }

    private static async Task<bool> CheckAsync(TargetSession session) =>
        await session.Reservations.AllowsAsync(ReservationAccess.Status);

    private async Task<TargetLink?> TryConnectAsync(TargetNode gateway)
    {
        if (gateway.Targets is null)
        {
            return null;
        }

        long size = model.Size;
        var link = new TargetLink(gateway, Loop, Draws);
        await link.OpenAsync(model, host, Patience);
        return !link.IsOpen ? null
            : link.Size >= size ? link
            : throw new SimulationFailedException($"{host.Name} sees {link.Size} bytes after a resize to {size}");
    }
}
