using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests;

[Collection(ClusterCollection.Name)]
public sealed class InconsistentStartTests(ClusterFixture shared)
{
    [Fact]
    [Trait("Length", "long")]
    public async Task AClusterWithInconsistentPgsStartsAndIsRepaired()
    {
        await using OwnCluster own = await OwnCluster.UpAsync(shared, "inconsistent", 50, "--mons", "1");
        string file = shared.TempFile("inconsistent-object");
        string hash = await TestFiles.RandomAsync(file, 4_000_000, 29);
        await own.OkAsync("object", "put", "kept", file, "--pool", "volumes");
        await own.OkAsync("config", "set", "osd", "osd_scrub_auto_repair", "false");
        await own.OkAsync("fault", "bit-flip", "osd.1", "--count", "64", "--seed", "5");
        await own.OkAsync("pg", "deep-scrub", "volumes");
        await own.WaitAsync("the damage", IsDamagedAsync);
        (await own.DownAsync()).Expect();

        (await own.UpAgainAsync()).Expect();

        Assert.True(await IsDamagedAsync());
        await own.OkAsync("pg", "repair", "all");
        await own.WaitAsync("the repair", async () => !await IsDamagedAsync());
        await own.OkAsync("object", "get", "kept", file + ".back", "--pool", "volumes");
        Assert.Equal(hash, await TestFiles.HashAsync(file + ".back"));

        async Task<bool> IsDamagedAsync() =>
            (await own.StorageAsync("health", "--detail")).Output.Contains("PG_DAMAGED", StringComparison.Ordinal);
    }
}
