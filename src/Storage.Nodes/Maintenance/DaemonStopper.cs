using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Monitor.Admin;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;
using MonitorInfo = Storage.Cluster.MonitorInfo;

namespace Storage.Nodes.Maintenance;

/// <summary>Stops daemons of any machine in order, through their web servers, and waits until they have left the
/// cluster. Their units stay enabled, so a boot starts them again, unless <see cref="IsForGood"/>.</summary>
internal sealed class DaemonStopper(
    ClusterFile cluster,
    AdminClient admin,
    Action<string> report,
    CancellationToken cancellation
) : IDisposable
{
    // A gateway writes its cache out first.
    private static readonly TimeSpan s_patience = DaemonSettings.DefaultStopLimit + TimeSpan.FromSeconds(15);

    private readonly DaemonHttp _http = new(cluster, TimeSpan.FromSeconds(20));
    private readonly HashSet<SessionInfo> _ordered = [];
    private string? _problem;

    /// <summary>Their node leaves the cluster, so no boot shall start any of its daemons.</summary>
    public bool IsForGood { get; init; }

    /// <summary>Refuses a cluster whose daemons cannot be stopped one by one.</summary>
    public static void RefuseSingleProcess(ClusterFile cluster)
    {
        if (cluster.SingleProcess)
        {
            throw new OperatorException(
                $"all daemons of this cluster are one process, which '{OperatorCommands.Down}' stops."
            );
        }
    }

    /// <summary>Stops gateways, which hand their volumes' locks back and end their hosts' paths.</summary>
    public Task StopGatewaysAsync(IReadOnlyList<GatewayRecord> gateways) =>
        StopAsync(map =>
            from gateway in gateways
            where GatewayRecord.Find(map, gateway.Name)?.State == GatewayState.Up
            select new Target(gateway.Name, session => session.Name == gateway.Kind && session.Host == gateway.Host)
        );

    /// <summary>Stops OSDs, which serve until the map has them down.</summary>
    public Task StopOsdsAsync(IReadOnlyList<Cluster.OsdInfo> osds) =>
        StopAsync(map =>
            from osd in osds
            where map.IsUp(osd.Id)
            select new Target(osd.Id.ToString(), session => session.Name == osd.Id.ToString())
        );

    /// <summary>Stops monitors, which hand leadership over. It needs no quorum once it has their addresses.</summary>
    public Task StopMonitorsAsync(ClusterMap map, IReadOnlyList<MonitorInfo> monitors) =>
        WaitAsync(
            async () =>
                [
                    .. from name in await NameListeningAsync(monitors)
                    select new Target(name, session => session.Name == name),
                ],
            () => map
        );

    /// <summary>Waits for monitors that were removed from the map: they end by themselves when they learn of it. One
    /// that does not is reported.</summary>
    public async Task AwaitRemovedMonitorsAsync(IReadOnlyList<MonitorInfo> monitors)
    {
        try
        {
            await Polling.UntilAsync(
                async () => await NameListeningAsync(monitors) is [var name, ..] ? $"{name} still runs" : null,
                s_patience,
                report,
                cancellation
            );
        }
        catch (OperatorException e)
        {
            report($"{e.Message}; run 'storage node stop' on its machine");
        }
    }

    public void Dispose() => _http.Dispose();

    private async Task<string[]> NameListeningAsync(IReadOnlyList<MonitorInfo> monitors)
    {
        string?[] refusals = await Task.WhenAll(
            monitors.Select(monitor => PortProbe.TryAsync(monitor.Address, echoes: false, cancellation))
        );
        return [.. monitors.Where((_, at) => refusals[at] is null).Select(monitor => $"mon.{monitor.Name}")];
    }

    private Task StopAsync(Func<ClusterMap, IEnumerable<Target>> findRunning)
    {
        ClusterMap? map = null;
        return WaitAsync(
            async () => [.. findRunning(map = await StateExport.ReadMapAsync(admin, cancellation))],
            () => map!
        );
    }

    private async Task WaitAsync(Func<Task<Target[]>> findRunning, Func<ClusterMap> map)
    {
        try
        {
            await Polling.UntilAsync(OrderRunningAsync, s_patience, report, cancellation);
        }
        catch (OperatorException e)
        {
            throw new OperatorException(
                $"{e.Message.TrimEnd('.')}{(_problem is null ? "" : $" ({_problem})")}. Run 'storage node stop' on "
                    + "that machine, and then repeat this command.",
                e
            );
        }

        async Task<string?> OrderRunningAsync()
        {
            if (await findRunning() is not [_, ..] running)
            {
                return null;
            }

            IReadOnlyList<SessionInfo> sessions = await ConnectedDaemons.ListSessionsAsync(
                cluster,
                map(),
                cancellation
            );
            SessionInfo[] due =
            [
                .. sessions
                    .Where(session => session.Metrics.Length > 0 && running.Any(target => target.Is(session)))
                    .DistinctBy(session => (session.Name, session.Host, session.Metrics))
                    .Except(_ordered),
            ];
            string?[] problems = await Task.WhenAll(due.Select(OrderAsync));
            _ordered.UnionWith(due.Where((_, at) => problems[at] is null));
            _problem = problems.FirstOrDefault(problem => problem is not null) ?? _problem;
            return $"{string.Join(", ", running.Select(target => target.Name))} "
                + $"{(running.Length == 1 ? "has" : "have")} not stopped yet";
        }
    }

    // Returns why the daemon has not taken the order, or null.
    private async Task<string?> OrderAsync(SessionInfo daemon)
    {
        string? problem = null;
        foreach (string scheme in _http.Schemes)
        {
            try
            {
                using var order = new HttpRequestMessage(
                    HttpMethod.Post,
                    $"{scheme}://{daemon.Metrics}{StopOrder.Path}"
                );
                order.Headers.Add(StopOrder.Header, StopOrder.NameOf(cluster.Fsid, daemon.Host, daemon.Name));
                if (IsForGood)
                {
                    order.Headers.Add(StopOrder.ForGoodHeader, "yes");
                }

                using HttpResponseMessage answer = await _http.Client.SendAsync(order, cancellation);
                return answer.IsSuccessStatusCode
                    ? null
                    : $"{daemon.Name} at {daemon.Metrics} answers with status {(int)answer.StatusCode}";
            }
            catch (Exception e) when (e is HttpRequestException or OperationCanceledException or UriFormatException)
            {
                cancellation.ThrowIfCancellationRequested();
                problem ??= $"{daemon.Name} at {daemon.Metrics}: {e.GetBaseException().Message}";
            }
        }

        return problem;
    }

    private sealed record Target(string Name, Func<SessionInfo, bool> Is);
}
