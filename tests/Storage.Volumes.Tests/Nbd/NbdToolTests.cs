using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using Storage.Block;
using Storage.Gateway;
using Storage.Nbd;
using Storage.Reactor;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Client;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Nbd.Tests;

/// <summary>The server as other people's clients see it: libnbd's tools and QEMU's.</summary>
[Trait("Clients", "both")]
public sealed class NbdToolTests : IDisposable
{
    private readonly LoopThread _thread = new("nbd-test", failure =>
        Environment.FailFast("the event loop ended", failure)
    );
    private readonly MemoryObjectClient _client = new("volumes:block", "fast:block");
    private readonly string _directory = Directory.CreateTempSubdirectory("storage-nbd-").FullName;
    private readonly NbdServer _server;
    private readonly string _uri;

    public NbdToolTests()
    {
        _server = OnLoop(async () =>
        {
            var store = new VolumeStore(
                _client,
                _thread.Loop.TimeProvider,
                new Random(1),
                new MemoryAuthority(_client)
            );
            await store.CreateAsync(VolumeName.Parse("disk"), 64 << 20);
            await store.CreateAsync(VolumeName.Parse("fast/other"), 1 << 20);
            await store.CreateAsync(VolumeName.Parse("large"), 64L << 30);
            return new NbdServer(
                _thread.Loop,
                new IPEndPoint(IPAddress.Loopback, 0),
                new GatewayCore(store, new("gateway"))
            );
        });
        _uri = $"nbd://{_server.LocalEndPoint}";
    }

    public void Dispose()
    {
        OnLoop(() =>
        {
            _server.Dispose();
            return Task.FromResult(0);
        });
        _thread.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    [FactWith("nbdinfo", "qemu-img")]
    public void NbdinfoListsAndDescribesExports()
    {
        string list = Call("nbdinfo", "--list", _uri);
        Assert.Contains("export=\"disk\"", list, StringComparison.Ordinal);
        Assert.Contains("export=\"fast/other\"", list, StringComparison.Ordinal);
        string info = Call("nbdinfo", _uri + "/disk");
        Assert.Contains("export-size: 67108864", info, StringComparison.Ordinal);
        Assert.Contains("can_multi_conn: true", info, StringComparison.Ordinal);
        Assert.Contains("base:allocation", info, StringComparison.Ordinal);
        (int code, string text) = Run("qemu-img", "info", _uri + "/nothing");
        Assert.NotEqual(0, code);
        Assert.Contains("no volume nothing", text, StringComparison.Ordinal);
    }

    [FactWith("nbdinfo")]
    public void AUnixSocketServesAsWell()
    {
        string path = Path.Combine(_directory, "socket");
        OnLoop(() =>
        {
            _server.Listen(new UnixDomainSocketEndPoint(path));
            return Task.FromResult(0);
        });
        Assert.Contains(
            "67108864",
            Call("nbdinfo", "--size", $"nbd+unix:///disk?socket={path}"),
            StringComparison.Ordinal
        );
    }

    [FactWith("qemu-io")]
    public void QemuIoWritesReadsZeroesAndDiscards()
    {
        string output = Call(
            "qemu-io",
            "-f",
            "raw",
            _uri + "/disk",
            "-c",
            "write -P 0x5a 4093k 2M",
            "-c",
            "flush",
            "-c",
            "read -P 0x5a 4093k 2M",
            "-c",
            "write -f -P 0x11 100 1000",
            "-c",
            "write -z -u 4500k 512k",
            "-c",
            "read -P 0 4500k 512k",
            "-c",
            "discard 4M 1M",
            "-c",
            "read -P 0 4M 400k",
            "-c",
            "read -P 0x5a 5120k 1000k",
            "-c",
            "read -P 0x5a 4093k 3k"
        );
        Assert.DoesNotContain("failed", output, StringComparison.OrdinalIgnoreCase);
        Assert.Equal(
            0x11,
            _client.Find(1, _client.Names(1).First(name => name.EndsWith("0000", StringComparison.Ordinal)))!.Blocks[0][
                100
            ]
        );
    }

    [FactWith("nbdcopy", "nbdinfo", "qemu-img")]
    public void ACopyInAndOutIsTheSameAndSparse()
    {
        string source = Path.Combine(_directory, "in");
        string target = Path.Combine(_directory, "out");
        using (FileStream file = File.Create(source))
        {
            var bytes = new byte[5_000_000];
            new Random(3).NextBytes(bytes);
            file.Write(bytes);
            file.Position = 40_000_000;
            file.Write(bytes);
            file.SetLength(64 << 20);
        }

        Call("nbdcopy", source, _uri + "/disk");
        Call("nbdcopy", _uri + "/disk", target);
        Assert.True(File.ReadAllBytes(source).AsSpan().SequenceEqual(File.ReadAllBytes(target)));
        string map = Call("nbdinfo", "--map", _uri + "/disk");
        Assert.Contains("hole,zero", map, StringComparison.Ordinal);
        Call("qemu-img", "compare", "-f", "raw", "-F", "raw", source, _uri + "/disk");
        // The tools end without waiting for the server to see their sockets close.
        Assert.True(
            SpinWait.SpinUntil(() => OnLoop(() => Task.FromResult(_server.Connections)) == 0, TimeSpan.FromSeconds(30))
        );
    }

    /// <summary>Only this shows that the second run of these tests has other clients than the first.</summary>
    [FactWith("qemu-io")]
    public void QemuUsesExtendedHeadersFromRelease8Point2AndWorksBeyond32Bits()
    {
        var release = Version.Parse(Call("qemu-io", "--version").Split(' ', '\n')[2]);
        Assert.True(Programs.NewerClients is null || release.Major >= 10, $"the newer QEMU is {release}");
        string[] commands =
        [
            "write -P 7 40G 1M",
            "write -P 8 63G 1M",
            "read -P 7 40G 1M",
            "write -z -u -n 39G 2000M",
            "read -P 0 40G 1M",
            "read -P 8 63G 1M",
            "map",
        ];
        string output = Call(
            "qemu-io",
            [
                "-T",
                "nbd_send_option_request",
                "-f",
                "raw",
                _uri + "/large",
                .. commands.SelectMany(one => new[] { "-c", one }),
            ]
        );
        Assert.Equal(release >= new Version(8, 2), output.Contains("(extended headers)", StringComparison.Ordinal));
        Assert.Equal(release < new Version(8, 2), output.Contains("(structured reply)", StringComparison.Ordinal));
        Assert.Matches(
            @"(?m)^0xfc0000000 +0x100000 +0xfc0000000 ",
            Call("qemu-img", "map", "-f", "raw", _uri + "/large")
        );
    }

    [FactWith("nbdsh")]
    public void LibnbdUsesEveryOptionCommandAndFlagThatIsOffered()
    {
        string script = Path.Combine(Checkout.Root, "tests/system/clients/nbd_features.py");
        var port = ((IPEndPoint)_server.LocalEndPoint).Port;
        string path = $"PATH={Programs.NewerClients}/usr/bin:/bin"; // Debian 12's nbdsh takes the first python3
        string output = Call(
            "env",
            path,
            "nbdsh",
            "-n",
            "-c",
            $"import runpy; runpy.run_path('{script}')['use_all']({port})"
        );
        Assert.Equal("extended: used\nstructured: used\nsimple: used\noldest: used\n", output);
    }

    [FactWith("nbdkit", "nbdcopy")]
    public void NbdkitPassesACopyOnToTheServer()
    {
        string source = Path.Combine(_directory, "in");
        string target = Path.Combine(_directory, "out");
        byte[] bytes = new byte[1 << 20];
        new Random(4).NextBytes(bytes.AsSpan(300_000, 400_000));
        File.WriteAllBytes(source, bytes);
        string copies = $"nbdcopy --flush {source} \"$uri\" && nbdcopy \"$uri\" {target}";
        Call("nbdkit", "-U", "-", "nbd", $"uri={_uri}/fast/other", "--run", copies);
        Assert.Equal(bytes, File.ReadAllBytes(target));
    }

    [FactWith("nbdinfo")]
    public void GarbageEndsOnlyItsOwnConnection()
    {
        var random = new Random(5);
        for (int i = 0; i < 20; i++)
        {
            using var peer = new TcpClient();
            peer.Connect((IPEndPoint)_server.LocalEndPoint);
            NetworkStream stream = peer.GetStream();
            var bytes = new byte[random.Next(1, 4000)];
            random.NextBytes(bytes);
            stream.Write(bytes);
            peer.Client.Shutdown(SocketShutdown.Send);
            peer.ReceiveTimeout = 5000;
            try
            {
                var answer = new byte[4096];
                while (stream.Read(answer) > 0) { }
            }
            catch (IOException exception)
                when (exception.InnerException is SocketException { SocketErrorCode: SocketError.ConnectionReset })
            {
                // Closed with our bytes unread.
            }
        }

        Assert.Contains("67108864", Call("nbdinfo", "--size", _uri + "/disk"), StringComparison.Ordinal);
    }

    private static string Call(string program, params string[] arguments)
    {
        (int code, string text) = Run(program, arguments);
        Assert.True(code == 0, $"{program} {string.Join(' ', arguments)} exited with {code}: {text}");
        return text;
    }

    private static (int Code, string Text) Run(string program, params string[] arguments)
    {
        using var process = Process.Start(
            new ProcessStartInfo(program, arguments) { RedirectStandardOutput = true, RedirectStandardError = true }
        )!;
        Task<string> error = process.StandardError.ReadToEndAsync();
        string output = process.StandardOutput.ReadToEnd();
        if (!process.WaitForExit(30_000))
        {
            process.Kill();
            Assert.Fail($"{program} does not end");
        }

        return (process.ExitCode, output + error.GetAwaiter().GetResult());
    }

    private T OnLoop<T>(Func<Task<T>> work) =>
        _thread.InvokeAsync(work).WaitAsync(TimeSpan.FromSeconds(30)).GetAwaiter().GetResult();
}
