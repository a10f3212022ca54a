using System.Diagnostics;
using System.Net.Sockets;

namespace Storage.EndToEnd.Tests.Kit;

/// <summary>Another S3 gateway of the shared cluster, with caches of its own.</summary>
public sealed class SecondS3Gateway : IDisposable
{
    private readonly ClusterFixture _cluster;
    private readonly string[] _options;
    private Process _process;

    private SecondS3Gateway(ClusterFixture cluster, string[] options)
    {
        (_cluster, _options) = (cluster, options);
        _process = Begin();
    }

    public string Address => $"127.0.0.1:{_cluster.PortBase + 60}";

    public static async Task<SecondS3Gateway> StartAsync(ClusterFixture cluster, params string[] options)
    {
        var gateway = new SecondS3Gateway(cluster, options);
        await gateway.ListensAsync();
        return gateway;
    }

    public async Task KillAndStartAsync()
    {
        _process.Kill(entireProcessTree: true);
        AwaitEnd();
        _process = Begin();
        await ListensAsync();
    }

    /// <summary>Stops it in order: a gateway that is killed would leave a warning for the tests after this
    /// one.</summary>
    public void Dispose()
    {
        using Process signal = Process.Start("kill", ["-TERM", $"{_process.Id}"]);
        signal.WaitForExit();
        AwaitEnd();
    }

    private void AwaitEnd()
    {
        _process.WaitForExit();
        _process.Dispose();
    }

    private Process Begin() =>
        Process.Start(
            Path.Combine(_cluster.Root, "cluster/storage"),
            ["s3", "run", "--data", _cluster.Data, "--listen", Address, "--log-level", "Error", .. _options]
        );

    private Task ListensAsync() => _cluster.WaitAsync($"a gateway at {Address}", async () =>
        {
            Assert.False(_process.HasExited, "the gateway has ended");
            using var socket = new TcpClient();
            try
            {
                await socket.ConnectAsync("127.0.0.1", _cluster.PortBase + 60);
                return true;
            }
            catch (SocketException)
            {
                return false;
            }
        });
}
