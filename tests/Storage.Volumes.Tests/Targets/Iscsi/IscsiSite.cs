using System.Collections.Concurrent;
using System.Net;
using Storage.Gateway;
using Storage.Iscsi;
using Storage.Volumes;
using Xunit;

namespace Storage.Targets.Tests.Iscsi;

/// <summary>Two gateways that serve iSCSI on loopback. Disposing of it checks that no server has had an exception, and
/// that all memory has come back.</summary>
internal sealed class IscsiSite : IDisposable
{
    public const string First = "iqn.2026-01.test:first",
        Second = "iqn.2026-01.test:second";

    public IscsiSite(IscsiOptions? options = null) =>
        Servers = World.OnLoop(() => World.Gateways.Select(gateway => Serve(gateway, options)).ToArray());

    public LoopbackTargetWorld World { get; } = new();

    public IscsiServer[] Servers { get; }

    /// <summary>Why connections have ended.</summary>
    public ConcurrentQueue<string> Problems { get; } = new();

    /// <summary>Exports a new volume, by default to <see cref="First"/> and <see cref="Second"/>.</summary>
    public Target Add(string volume = "disk", int blockSize = 512, long size = 64 << 20, params TargetHost[] hosts) =>
        World.OnLoop(() =>
            World.AddTargetAsync(
                volume,
                TargetProtocol.Iscsi,
                hosts is [] ? [new(First), new(Second)] : hosts,
                size,
                blockSize
            )
        );

    public IscsiHost Connect(int gateway = 0, string name = First) => new(Servers[gateway].LocalEndPoint, name);

    /// <summary>Logs in, and takes the unit attentions of the new session.</summary>
    public IscsiHost LogIn(Target target, int gateway = 0, string name = First, params string[] keys)
    {
        IscsiHost host = Connect(gateway, name);
        Assert.Equal(0, host.LogIn([$"TargetName={target.Name}", .. keys]).LoginStatus);
        Assert.Equal("6/2900", host.Run(Cdbs.TestUnitReady).Outcome);
        Assert.Equal("6/2A06", host.Run(Cdbs.TestUnitReady).Outcome);
        return host;
    }

    public string UrlOf(Target target, int gateway = 0, string credentials = "") =>
        $"iscsi://{credentials}{Servers[gateway].LocalEndPoint}/{target.Name}/0";

    /// <summary>Holds up the operations on data objects until the result is completed.</summary>
    public TaskCompletionSource HoldData()
    {
        var hold = new TaskCompletionSource();
        World.OnLoop(() => World.Client.Gate = (_, name, _) => IsData(name) ? Hold() : Task.CompletedTask);
        return hold;

        async Task Hold()
        {
            Held++;
            await hold.Task;
        }
    }

    /// <summary>The operations that <see cref="HoldData"/> has held up.</summary>
    public int Held { get; private set; }

    public static bool IsData(string objectName) => objectName.Contains("data", StringComparison.Ordinal);

    /// <summary>Waits until a condition holds on the loop.</summary>
    public void Await(Func<bool> condition) =>
        Assert.True(
            SpinWait.SpinUntil(() => World.OnLoop(condition), TimeSpan.FromSeconds(20)),
            string.Join('\n', Problems)
        );

    public void AwaitProblem(string part) =>
        Await(() => Problems.Any(problem => problem.Contains(part, StringComparison.Ordinal)));

    public void Dispose()
    {
        try
        {
            World.OnLoop(() => Array.ForEach(Servers, server => server.Dispose()));
            Await(() => Servers.All(server => server.Connections == 0) && World.Directory.Watches == 0);
            Assert.True(Servers.All(server => server.Failures == 0), string.Join('\n', Problems));
            Assert.All(World.Gateways, gateway => Assert.Equal(0, gateway.Targets.Memory.Lent));
        }
        finally
        {
            World.Dispose();
        }
    }

    private IscsiServer Serve(TestGateway gateway, IscsiOptions? options)
    {
        var server = new IscsiServer(World.Loop, gateway.Targets, options);
        server.ConnectionFailed += (_, problem) => Problems.Enqueue(problem);
        server.Listen(new IPEndPoint(IPAddress.Loopback, 0));
        World.Portals.Edit(gateway.PortalId, portal => portal with { Port = ((IPEndPoint)server.LocalEndPoint).Port });
        return server;
    }
}
