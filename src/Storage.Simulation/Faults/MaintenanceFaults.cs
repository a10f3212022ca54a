using Storage.Cluster;
using Storage.Monitor;
using Storage.Rpc.Admin;
using Storage.Simulation.Clusters;

namespace Storage.Simulation.Faults;

/// <summary>Plays an operator who takes hosts into maintenance, also several at once and amid other faults.</summary>
internal sealed class MaintenanceFaults(SimulatedCluster cluster)
{
    private bool _isOver;

    /// <summary>Plays one maintenance; called as the operator.</summary>
    public async Task RunAsync(Fault fault)
    {
        OsdNode osd = cluster.Osds[fault.Targets[0] % cluster.Osds.Length];
        if (!await TryAsync("MaintenanceEnter", new MaintenanceEnterRequest { Name = osd.Host }))
        {
            return;
        }

        if (!_isOver && osd is { IsRunning: true, IsPaused: false })
        {
            cluster.Coverage.Count("operator.maintenance");
            cluster.Disturb(fault.Duration * 2, false, null);
            var stopped = new TaskCompletionSource();
            osd.Stop(() => cluster.Operator.Post(_ => stopped.SetResult(), null));
            await Task.WhenAny(stopped.Task, Task.Delay(TimeSpan.FromSeconds(3), cluster.Operator.TimeProvider));
            await Task.Delay(_isOver ? TimeSpan.Zero : fault.Duration, cluster.Operator.TimeProvider);
            cluster.Loop.Schedule(TimeSpan.Zero, _ => osd.Start(), null);
        }

        while (!await TryAsync("MaintenanceExit", new MaintenanceExitRequest { Name = osd.Host }))
        {
            await Task.Delay(TimeSpan.FromSeconds(1), cluster.Operator.TimeProvider);
        }
    }

    /// <summary>No further OSD is stopped.</summary>
    public void HealAll() => _isOver = true;

    /// <summary>Looks at what changed from one map to the next.</summary>
    /// <exception cref="Running.SimulationFailedException">An OSD was marked out during its maintenance.</exception>
    public static void Check(ClusterMap before, ClusterMap after)
    {
        foreach ((string host, _) in HostMaintenance.HostsOf(before).Intersect(HostMaintenance.HostsOf(after)))
        {
            if (HostDaemons.Of(after, host).Osds.Any(osd => osd.AutoOut && before.FindOsd(osd.Id)?.IsIn == true))
            {
                throw new Running.SimulationFailedException(
                    $"{host} is in maintenance, and marked out in {after.Epoch}"
                );
            }
        }
    }

    private async Task<bool> TryAsync(string method, Google.Protobuf.IMessage request)
    {
        try
        {
            await cluster.CommandAsync(method, request, ChangeReply.Parser);
            return true;
        }
        catch (RefusedException e) when (e.Reason == RefusalReason.NotAllowedNow)
        {
            cluster.Coverage.Count("operator.maintenance_refused");
            return false;
        }
    }
}
