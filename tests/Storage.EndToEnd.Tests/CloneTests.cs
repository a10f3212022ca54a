using System.Text.Json;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>Golden images, copies and the trash, as an administrator uses them.</summary>
[Collection(ClusterCollection.Name)]
public sealed class CloneTests(ClusterFixture cluster)
{
    [Trait("Length", "long")]
    [FactWith("qemu-img")]
    public async Task ClonesOfAnImageOutliveItAndTravelAsStreams()
    {
        string image = cluster.TempFile("golden.img");
        await TestFiles.ExtImageAsync(image, 64);
        string golden = await cluster.VolumeAsync("1MiB") + "-golden",
            clone = golden + "-clone",
            copy = golden + "-copy";
        await RunAsync("volume", "import", image, golden);
        await RunAsync("volume", "snapshot", "create", $"{golden}@v1");
        await RunAsync("volume", "clone", $"{golden}@v1", clone, clone + "-2");
        Assert.Contains(clone, (await RunAsync("volume", "children", golden)).Output, StringComparison.Ordinal);
        await RunAsync("volume", "snapshot", "rm", $"{golden}@v1");
        await RunAsync("volume", "rm", golden, "--now");
        await CompareAsync(image, clone);

        // Both change alike.
        string changed = cluster.TempFile("changed.img");
        await TestFiles.ExtImageAsync(changed, 48);
        await RunAsync("volume", "snapshot", "create", $"{clone}@a");
        (await Tool.RunAsync("qemu-img", "convert", "-n", "-O", "raw", changed, $"{cluster.Nbd}/{clone}")).Expect();
        await RunAsync("volume", "snapshot", "create", $"{clone}@b");
        string all = cluster.TempFile("all.diff"),
            changes = cluster.TempFile("changes.diff");
        await RunAsync("volume", "export-diff", $"{clone}@a", all);
        await RunAsync("volume", "export-diff", $"{clone}@b", changes, "--from", "a");
        await RunAsync("volume", "import-diff", all, copy);
        await CompareAsync(image, copy);
        await RunAsync("volume", "import-diff", changes, copy);
        await CompareAsync($"{cluster.Nbd}/{clone}", copy);

        await RunAsync("volume", "flatten", clone);
        await CompareAsync($"{cluster.Nbd}/{copy}", clone);
        await RunAsync("volume", "rm", clone + "-2");
        await RunAsync("volume", "trash", "restore", clone + "-2");
        await CompareAsync(image, clone + "-2");
        using JsonDocument info = await cluster.JsonAsync("volume", "info", clone + "-2");
        Assert.Equal($"{golden}@v1", info.RootElement.GetProperty("parent").GetString());
    }

    private async Task CompareAsync(string expected, string volume) =>
        Assert.Contains(
            "identical",
            (await Tool.RunAsync("qemu-img", "compare", "-f", "raw", "-F", "raw", expected, $"{cluster.Nbd}/{volume}"))
                .Expect()
                .Output,
            StringComparison.Ordinal
        );

    private async Task<Tool.Result> RunAsync(params string[] arguments) =>
        (await cluster.StorageAsync(arguments)).Expect();
}
