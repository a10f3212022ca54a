using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

[Collection(ClusterCollection.Name)]
public sealed class BareContainerTests(ClusterFixture cluster)
{
    [FactAsRoot]
    public async Task CommandsAndDaemonsNeedNeitherAListOfUsersNorAHome()
    {
        const string WithoutUsers = """
            mkdir "$0"
            [ ! -d /etc/dotnet ] || cp -a /etc/dotnet "$0"
            printf '%s: files\n' passwd group hosts >"$0/nsswitch.conf"
            mount --bind "$0" /etc
            exec env -u HOME -u SUDO_USER "$@"
            """;
        await using OwnCluster own = OwnCluster.At(cluster, "bare", cluster.PortBase + 40);

        await RunBareAsync("up", ["cluster", "up", .. own.Making, "--mons", "1", "--single-process"]);
        await RunBareAsync("create", ["--data", own.Data, "volume", "create", "nameless", "--size", "1MiB"]);

        Assert.Matches(@"uid \d+", (await own.StorageAsync("audit", "ls", "nameless")).Expect().Output);

        async Task RunBareAsync(string step, string[] arguments)
        {
            string[] launcher = ["--mount", "sh", "-ec", WithoutUsers, cluster.TempFile($"etc-{step}")];
            string program = Path.Combine(cluster.Root, "cluster/storage");
            (await Tool.RunAsync("unshare", [.. launcher, program, .. arguments])).Expect();
        }
    }
}
