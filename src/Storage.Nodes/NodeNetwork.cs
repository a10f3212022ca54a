using System.Net;
using System.Net.Sockets;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Monitor.Admin;
using Storage.Reactor;
using Storage.Rpc.Admin;

namespace Storage.Nodes;

/// <summary>A node's addresses and ports, tried before daemons depend on them.</summary>
public static class NodeNetwork
{
    /// <summary>What to do when too many monitors have moved for a join.</summary>
    internal const string ReaddressAdvice =
        "If the other nodes have moved too, run 'storage cluster readdress NODE=ADDRESS...' on each";

    private static readonly int[] s_offsets =
    [
        0,
        PortLayout.AdminOffset,
        PortLayout.OsdOffset,
        PortLayout.S3Offset,
        PortLayout.NbdOffset,
    ];

    /// <summary>What to add to a failure's message if the monitors are silent on a node that has lost its address.
    /// </summary>
    /// <param name="failure">The failure.</param>
    /// <param name="folder">The command's folder; null if it has found none.</param>
    /// <returns>Sentences with their separator, or nothing.</returns>
    public static string NameLostAddress(Exception failure, string? folder) =>
        failure
            is Grpc.Core.RpcException
                {
                    StatusCode: Grpc.Core.StatusCode.Unavailable or Grpc.Core.StatusCode.DeadlineExceeded
                }
                or TimeoutException
        && folder is not null
        && NodeFile.TryRead(folder) is { } node
        && ListenAddresses.IsMissing(node.Bind)
            ? $"\nThis machine no longer has the address {node.Bind} of node {node.Name}. Give it back, or run "
                + $"'storage join --address NEW'. {ReaddressAdvice}."
            : "";

    /// <summary>Tries the way to all daemons, and asks what the OSDs have found in the second network. Only they know
    /// each other's addresses there.</summary>
    /// <returns>One line for each problem.</returns>
    public static async Task<string[]> CheckAsync(AdminClient admin, CancellationToken cancellation)
    {
        string[] unreached = await TryOutwardAsync(admin, cancellation);
        HealthReply health = await admin.HealthAsync(new() { Detail = true }, cancellationToken: cancellation);
        return [.. unreached, .. OfSecondNetwork(health)];
    }

    /// <summary>The lines of health about the second network, also if they are muted.</summary>
    internal static IEnumerable<string> OfSecondNetwork(HealthReply health) =>
        from check in health.Checks
        where check.Code == HealthCodes.ClusterNetworkDown.Name
        from line in check.Detail.Prepend(check.Summary)
        select line;

    /// <summary>The IP address for what an operator wrote. A DNS name is looked up once: storage must not depend on a
    /// name server that may be stored on it.</summary>
    internal static IPAddress Resolve(string text)
    {
        if (IPAddress.TryParse(text, out IPAddress? ip))
        {
            return ip.Equals(IPAddress.Any) || ip.Equals(IPAddress.IPv6Any) || ip.IsIPv6LinkLocal
                ? throw new OperatorException($"other nodes cannot connect to {text}; give an address of this machine.")
                : ip;
        }

        try
        {
            return Dns.GetHostAddresses(text)
                .Where(one => !IPAddress.IsLoopback(one) && !one.IsIPv6LinkLocal)
                .OrderByDescending(IsHere)
                .FirstOrDefault()
                ?? throw new OperatorException(
                    $"{text} stands for loopback only (see /etc/hosts); give the address that other nodes reach."
                );
        }
        catch (SocketException e)
        {
            throw new OperatorException($"'{text}' is neither an IP address nor a known name: {e.Message}", e);
        }
    }

    /// <summary>Whether this machine can listen on an address.</summary>
    internal static bool IsHere(IPAddress address) => IsFree(new NodeAddress(address.ToString(), 0));

    internal static bool IsFree(NodeAddress address)
    {
        try
        {
            Listen(address).Dispose();
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }

    /// <summary>This machine's address on the way to some monitors.</summary>
    internal static string Towards(IEnumerable<string> monitors) =>
        NodeAddress.TryParse(
            GatewayAddress.Find(new IPEndPoint(IPAddress.Any, 1), [.. monitors.Select(AddressRules.Parse)]),
            out NodeAddress own
        )
            ? own.Host
            : throw new OperatorException($"this machine has no route to {string.Join(", ", monitors)}.");

    /// <exception cref="OperatorException">Something else has one of a node's ports.</exception>
    internal static void RequireFree(NodeFile node)
    {
        if (
            s_offsets
                .Select(offset => node.At(offset) with { Host = node.Bind })
                .FirstOrDefault(address => !IsFree(address)) is
            { IsNone: false } taken
        )
        {
            throw new OperatorException(
                $"port {taken.Port} is taken on {taken.Host} ('ss -ltnp' tells by whom); free it, or choose "
                    + "others with --port-base."
            );
        }
    }

    /// <summary>Tries the way from this machine to every monitor and OSD that runs.</summary>
    /// <returns>One line for each that cannot be reached.</returns>
    public static async Task<string[]> TryOutwardAsync(AdminClient admin, CancellationToken cancellation)
    {
        MonStatusReply monitors = await admin.MonStatusAsync(new MonStatusRequest(), cancellationToken: cancellation);
        OsdDumpReply osds = await admin.OsdDumpAsync(new OsdDumpRequest(), cancellationToken: cancellation);
        IEnumerable<(string Name, string Address)> all =
        [
            .. from monitor in monitors.Monitors
            where monitor.State != MonitorState.Down
            from address in (string[])[monitor.Address, monitor.AdminAddress]
            select ("mon." + monitor.Name, address),
            .. osds.Osds.Where(osd => osd.Up).Select(osd => ($"osd.{osd.Id}", osd.Address)),
        ];
        string?[] found = await Task.WhenAll(
            all.Select(async daemon =>
                await PortProbe.TryAsync(AddressRules.Parse(daemon.Address), echoes: false, cancellation) is { } problem
                    ? $"{daemon.Name} at {problem}"
                    : null
            )
        );
        return [.. found.OfType<string>()];
    }

    /// <summary>Has a monitor call the ports of a node whose daemons do not run.</summary>
    /// <returns>One line for each that it cannot reach.</returns>
    internal static async Task<string[]> TryInwardAsync(
        AdminClient admin,
        NodeFile node,
        bool hasMonitor,
        CancellationToken cancellation
    )
    {
        NodeAddress[] ports =
        [
            .. s_offsets[(hasMonitor ? 0 : 2)..3].Select(offset => node.At(offset) with { Host = node.Bind }),
        ];
        using var ending = new CancellationTokenSource();
        Task[] echoes = [.. ports.Select(port => EchoAsync(Listen(port), ending.Token))];
        try
        {
            var request = new NodeProbeRequest
            {
                Name = Entity.NodePrefix + node.Name,
                Ports = { ports.Select(port => (uint)port.Port) },
            };
            NodeProbeReply reply = await admin.NodeProbeAsync(request, cancellationToken: cancellation);
            return [.. reply.Problems.Select(problem => $"from a monitor, {problem}")];
        }
        finally
        {
            // How an echo ended is told by the monitor.
            await ending.CancelAsync();
            await Task.WhenAll(echoes).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private static TcpListener Listen(NodeAddress address)
    {
        var listener = new TcpListener(IPAddress.Parse(address.Host), address.Port);
        listener.Start();
        return listener;
    }

    // Daemons that knew this address before may call as well.
    private static async Task EchoAsync(TcpListener listener, CancellationToken ending)
    {
        using (listener)
        {
            while (true)
            {
                AnswerAsync(await listener.AcceptTcpClientAsync(ending)).Watch();
            }
        }

        async Task AnswerAsync(TcpClient caller)
        {
            try
            {
                await caller.GetStream().CopyToAsync(caller.GetStream(), ending);
            }
            catch (IOException)
            {
                // The caller has hung up.
            }
            finally
            {
                caller.Dispose();
            }
        }
    }
}
