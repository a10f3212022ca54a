using System.Globalization;
using System.Net;
using System.Text.Json.Nodes;
using Storage.Nvme;
using Storage.Nvme.Bench;
using Storage.Reactor;
using Storage.Reactor.Sockets;

const string Usage = """
    The NVMe/TCP loads of bench/protocols. All but "read" overwrite the namespace.

      nvme-bench read|write SUBSYSTEM HOST PORTAL SECONDS     random requests of 4 KiB at depth 32
      nvme-bench stall SUBSYSTEM HOST PORTAL,PORTAL           verified writes of one host with two paths
      nvme-bench count SUBSYSTEM HOST,HOST PORTAL,PORTAL      two hosts count, each through its own portal

    A portal is IP:PORT. Figures are printed as one line of JSON. "stall" and "count" print one for each line of their
    input, and a last one at its end.
    """;

if (args is not (["read" or "write", _, _, _, _] or ["stall" or "count", _, _, _]))
{
    Console.Error.WriteLine(Usage);
    return 2;
}

using var loop = new ReactorLoop();
try
{
    NvmeHostOptions[] hosts = [.. args[2].Split(',').Select(name => new NvmeHostOptions(args[1], name))];
    IPEndPoint[] portals = [.. args[3].Split(',').Select(IPEndPoint.Parse)];
    loop.Run(() =>
        args[0] switch
        {
            "stall" => StallAsync(hosts[0], portals),
            "count" => CountAsync(hosts, portals),
            _ => SpeedAsync(hosts[0], portals[0], double.Parse(args[4], CultureInfo.InvariantCulture)),
        }
    );
    return 0;
}
catch (Exception e) when (e is IOException or FormatException)
{
    Console.Error.WriteLine(e.Message);
    return 1;
}

async Task SpeedAsync(NvmeHostOptions options, IPEndPoint portal, double seconds)
{
    using NvmeHost host = await NvmeHost.ConnectAsync(
        loop,
        handler => StreamSocket.Connect(loop, portal, handler),
        options
    );
    Console.WriteLine(
        (await SpeedLoad.RunAsync(loop, host, args[0] == "write", TimeSpan.FromSeconds(seconds))).ToJsonString()
    );
}

async Task StallAsync(NvmeHostOptions options, IPEndPoint[] portals)
{
    using var host = new MultipathHost(loop, options);
    await host.ConnectAsync(portals);
    var load = new StallLoad(loop, host);
    await ReportOnRequestAsync(load.RunAsync, load.Report);
}

async Task CountAsync(NvmeHostOptions[] options, IPEndPoint[] portals)
{
    List<MultipathHost> hosts =
    [
        .. options.Zip(portals, (one, own) => new MultipathHost(loop, one) { Preferred = own }),
    ];
    await Task.WhenAll(hosts.Select(host => host.ConnectAsync(portals)));
    var load = new CountLoad(hosts);
    await ReportOnRequestAsync(load.RunAsync, load.Report);
    hosts.ForEach(host => host.Dispose());
}

static async Task ReportOnRequestAsync(Func<CancellationToken, Task> run, Func<JsonObject> report)
{
    using var stop = new CancellationTokenSource();
    Task running = run(stop.Token);
    while (true)
    {
        Task<string?> line = Task.Run(Console.ReadLine);
        if (await Task.WhenAny(running, line) == running || await line is null)
        {
            break;
        }

        Console.WriteLine(report().ToJsonString());
    }

    await stop.CancelAsync();
    await running;
    Console.WriteLine(report().ToJsonString());
}
