using System.Globalization;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests;

[Collection(ClusterCollection.Name)]
public sealed class ForbiddenIoUringTests(ClusterFixture cluster)
{
    [Fact]
    [Trait("Length", "long")]
    public async Task DaemonsSwitchToEpollByThemselvesAndLoseNothingWhenTheyAreKilled()
    {
        await using OwnCluster own = OwnCluster.At(cluster, "epoll", cluster.PortBase + 70);
        string launcher = Path.Combine(cluster.Root, "tests/Storage.EndToEnd.Tests/Kit/without-io-uring");
        string up = Path.Combine(cluster.Root, "cluster/up");
        (await Tool.RunAsync(launcher, [up, .. own.Making, "--mons", "1"])).Expect();
        int[] processes = await own.ProcessesAsync();
        Assert.Equal(6, processes.Length);
        foreach (int process in processes)
        {
            // A descriptor that is closed meanwhile has no target.
            string[] open =
            [
                .. Directory.GetFiles($"/proc/{process}/fd").Select(file => new FileInfo(file).LinkTarget ?? ""),
            ];
            Assert.DoesNotContain(open, name => name.Contains("io_uring", StringComparison.Ordinal));
            Assert.Contains(open, name => name.Contains("eventpoll", StringComparison.Ordinal));
        }

        Assert.Contains(
            "epoll",
            await File.ReadAllTextAsync(Directory.GetFiles(Path.Combine(own.Data, "log"), "osd.0*")[0]),
            StringComparison.Ordinal
        );
        string file = cluster.TempFile("epoll-object");
        string hash = await TestFiles.RandomAsync(file, 5_000_003, 8);
        await own.OkAsync("object", "put", "kept", file, "--pool", "volumes");
        (
            await Tool.RunAsync(
                "kill",
                ["-9", .. processes.Select(process => process.ToString(CultureInfo.InvariantCulture))]
            )
        ).Expect();
        (await Tool.RunAsync(launcher, up, "--data", own.Data)).Expect();
        await own.OkAsync("object", "get", "kept", file + ".back", "--pool", "volumes");
        Assert.Equal(hash, await TestFiles.HashAsync(file + ".back"));
    }
}
