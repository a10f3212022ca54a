using System.Globalization;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests;

[Collection(ClusterCollection.Name)]
public sealed class SingleProcessTests(ClusterFixture cluster)
{
    [Fact]
    [Trait("Length", "long")]
    public async Task OneProcessIsAllDaemonsAndLosesNothingWhenItIsKilled()
    {
        await using OwnCluster own = await OwnCluster.UpAsync(cluster, "single", 40, "--single-process");
        int process = await ProcessAsync(own);
        string file = cluster.TempFile("single-object");
        string hash = await TestFiles.RandomAsync(file, 5_000_003, 7);
        await own.OkAsync("object", "put", "kept", file, "--pool", "volumes");
        await own.RefusedAsync("one process", "daemon", "kill", "osd.1");
        (await Tool.RunAsync("kill", "-9", process.ToString(CultureInfo.InvariantCulture))).Expect();
        (await own.UpAgainAsync()).Expect();
        Assert.NotEqual(process, await ProcessAsync(own));
        await own.OkAsync("object", "get", "kept", file + ".back", "--pool", "volumes");
        Assert.Equal(hash, await TestFiles.HashAsync(file + ".back"));
    }

    private static async Task<int> ProcessAsync(OwnCluster own)
    {
        int[] processes = await own.ProcessesAsync();
        Assert.Equal(8, processes.Length);
        return Assert.Single(processes.Distinct());
    }
}
