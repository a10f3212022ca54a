using System.Net;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Hosting;
using Storage.Iscsi;
using Storage.Nvme;
using Storage.Reactor;
using Storage.Reactor.Metrics;
using Storage.Rpc.Admin;

namespace Storage.Daemons.Gateways;

/// <summary>The iSCSI and NVMe/TCP servers of a block gateway under one portal id. Lives on the gateway's
/// loop.</summary>
internal sealed class TargetServers : IDisposable
{
    private readonly IscsiServer? _iscsi;
    private readonly NvmeServer? _nvme;
    private readonly PortalListener? _iscsiPort;
    private readonly PortalListener? _nvmePort;
    private readonly PortalListener? _discoveryPort;

    public TargetServers(
        DaemonContext context,
        ReactorLoop loop,
        ITargetProvider targets,
        PortalPlan plan,
        DroppedClients dropped
    )
    {
        IReadOnlyList<string> hostNames = MachineNames.Of(context);
        if (plan.Iscsi is not null)
        {
            _iscsi = new IscsiServer(loop, targets, new IscsiOptions { HostNames = hostNames });
            _iscsi.ConnectionFailed += (remote, problem) => Warn(context, "iSCSI", remote, problem);
            _iscsi.ProtocolViolated += dropped.Add;
            _iscsi.LoginRefused += (who, remote, why) =>
                context.Audit.AddRefusedLogin("iscsi", who, AuditText.AddressOf(remote), why);
            _iscsiPort = new(context, "iSCSI", plan.Iscsi, endPoint => _iscsi.Listen(endPoint));
        }

        if (plan.Nvme is not null)
        {
            _nvme = new NvmeServer(loop, targets, new NvmeOptions { HostNames = hostNames });
            _nvme.ConnectionFailed += (remote, problem) => Warn(context, "NVMe/TCP", remote, problem);
            _nvme.ProtocolViolated += dropped.Add;
            _nvme.LoginRefused += (who, remote, why) =>
                context.Audit.AddRefusedLogin("nvme", who, AuditText.AddressOf(remote), why);
            _nvmePort = new(context, "NVMe/TCP", plan.Nvme, endPoint => _nvme.Listen(endPoint));
            _discoveryPort = plan.NvmeDiscovery is null
                ? null
                : new(context, "NVMe's discovery", plan.NvmeDiscovery, endPoint => _nvme.Listen(endPoint));
        }
    }

    /// <summary>Takes the ports that it does not have yet.</summary>
    /// <returns>What it serves now.</returns>
    /// <param name="vhostProblem">Is reported together with the problems of the ports.</param>
    public GatewayPortals Listen(string? vhostProblem)
    {
        _iscsiPort?.TryListen();
        _nvmePort?.TryListen();
        _discoveryPort?.TryListen();
        string?[] problems = [_iscsiPort?.Problem, _nvmePort?.Problem, _discoveryPort?.Problem, vhostProblem];
        return new(
            _iscsiPort?.Announced ?? "",
            _nvmePort?.Announced ?? "",
            _discoveryPort?.Announced ?? "",
            string.Join("; ", problems.OfType<string>())
        );
    }

    public async Task WriteMetricsAsync(MetricPage page)
    {
        await (_iscsi?.WriteMetricsAsync(page) ?? Task.CompletedTask);
        await (_nvme?.WriteMetricsAsync(page) ?? Task.CompletedTask);
    }

    public void Dispose()
    {
        _iscsi?.Dispose();
        _nvme?.Dispose();
    }

    private static void Warn(DaemonContext context, string protocol, EndPoint? remote, string problem) =>
        context.WarnOfConnection(
            remote is null ? $"{protocol}: {problem}" : $"{protocol} connection from {remote}: {problem}"
        );
}
