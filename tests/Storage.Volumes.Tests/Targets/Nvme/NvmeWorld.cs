using System.Collections.Concurrent;
using System.Net;
using Storage.Gateway;
using Storage.Nvme;
using Storage.Tests.Kit.Nvme;
using Storage.Volumes;
using Xunit;

namespace Storage.Targets.Tests.Nvme;

/// <summary>Two gateways that serve the subsystem "disk" to two hosts. When it is disposed of, no server may have
/// failed, and all memory and all watches must come back.</summary>
internal sealed class NvmeWorld : IDisposable
{
    public const string First = "nqn.2026-01.test:first";
    public const string Second = "nqn.2026-01.test:second";
    public const long Size = 64 << 20;

    private readonly List<IDisposable> _open = [];

    public NvmeWorld(NvmeOptions? options = null, int blockSize = 512)
    {
        Target = Site.OnLoop(() =>
            Site.AddTargetAsync("disk", TargetProtocol.Nvme, [new(First), new(Second)], Size, blockSize)
        );
        Site.OnLoop(() =>
        {
            foreach (TestGateway gateway in Site.Gateways)
            {
                var server = new NvmeServer(Site.Loop, gateway.Targets, options);
                server.ConnectionFailed += (_, problem) => Problems.Enqueue(problem);
                int port = ((IPEndPoint)server.Listen(new IPEndPoint(IPAddress.Loopback, 0))).Port;
                Site.Portals.Edit(gateway.PortalId, portal => portal with { Port = port });
                Servers.Add(server);
                Ports.Add(port);
            }
        });
    }

    public LoopbackTargetWorld Site { get; } = new();

    public Target Target { get; }

    public List<NvmeServer> Servers { get; } = [];

    public List<int> Ports { get; } = [];

    public ConcurrentQueue<string> Problems { get; } = new();

    /// <summary>Operations that have come to <see cref="HoldData"/>.</summary>
    public int HeldOperations { get; private set; }

    public int ExpectedFailures { get; set; }

    public static byte[] Pattern(int length, int seed = 1)
    {
        byte[] bytes = new byte[length];
        new Random(seed).NextBytes(bytes);
        return bytes;
    }

    public ConnectRequest Request(string host = First) =>
        new(Target.Name, host, new Guid(Pattern(16, host.Length), bigEndian: true));

    public RawHost Connect(string host = First, int gateway = 0) => Keep(new RawHost(Ports[gateway], Request(host)));

    public RawHost Connect(ConnectRequest request, int digests = 0, int alignment = 0) =>
        Keep(new RawHost(Ports[0], request, digests, alignment));

    public RawQueue Dial() => Keep(new RawQueue(Ports[0]));

    /// <summary>Holds back the operations on the volume's data until the result is called.</summary>
    public Action HoldData()
    {
        var released = new TaskCompletionSource();
        Site.OnLoop(() =>
        {
            Site.Client.Gate = (_, name, _) =>
            {
                HeldOperations += IsData(name) ? 1 : 0;
                return IsData(name) ? released.Task : Task.CompletedTask;
            };
        });
        return () => Site.OnLoop(released.SetResult);
    }

    public static bool IsData(string objectName) => objectName.Contains("data", StringComparison.Ordinal);

    /// <summary>Waits for a condition that is judged on the loop.</summary>
    public void Until(Func<bool> condition) =>
        Assert.True(
            SpinWait.SpinUntil(() => Site.OnLoop(condition), TimeSpan.FromSeconds(30)),
            string.Join('\n', Problems)
        );

    public void Dispose()
    {
        try
        {
            _open.ForEach(one => one.Dispose());
            Until(() => Servers.All(server => server.Connections == 0) && Site.Directory.Watches == 0);
            Until(() => Site.Gateways.All(gateway => gateway.Targets.Memory is { Lent: 0, IsShort: false }));
            Assert.True(Servers.Sum(server => server.Failures) == ExpectedFailures, string.Join('\n', Problems));
        }
        finally
        {
            Site.OnLoop(() => Servers.ForEach(server => server.Dispose()));
            Site.Dispose();
        }
    }

    private T Keep<T>(T one)
        where T : IDisposable
    {
        _open.Add(one);
        return one;
    }
}
