using System.Text.Json;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests;

[Collection(ClusterCollection.Name)]
public sealed class IncidentTests(ClusterFixture shared)
{
    [Fact]
    public async Task AnIncidentTellsOfAKilledOsdAndHoldsNoSecretAndNoName()
    {
        await shared.WholeAsync();
        string volume = await shared.VolumeAsync("4MiB"),
            file = shared.TempFile("killed.incident");
        (await shared.StorageAsync("config", "set", "global", "x_incident", shared.SecretKey)).Expect();
        await shared.KillAsync("osd.1");
        await shared.StartAsync("osd.1");
        (await shared.StorageAsync("incident", "save", file, "--since", "2m", "--no-logs")).Expect();
        (await shared.StorageAsync("config", "rm", "global", "x_incident")).Expect();

        using JsonDocument story = await shared.JsonAsync("incident", "show", file, "--all");
        Assert.Contains(story.RootElement.GetProperty("faults").EnumerateArray(), fault =>
            fault.GetProperty("kind").GetString() == "crash" && fault.GetProperty("subject").GetString() == "osd.1"
        );
        Assert.Superset((await shared.DaemonNamesAsync()).ToHashSet(), Strings(story, "daemons").ToHashSet());
        Assert.NotEmpty(story.RootElement.GetProperty("map").GetProperty("settings").EnumerateObject());
        Assert.DoesNotContain(shared.SecretKey, story.RootElement.GetRawText(), StringComparison.Ordinal);
        Assert.DoesNotContain(volume, story.RootElement.GetRawText(), StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Length", "long")]
    public async Task OnlyAnAdministratorGathersFromOtherMachinesAndNeedsNoQuorum()
    {
        await using OwnCluster cluster = await OwnCluster.UpAsync(shared, "incident", 50, "--mons", "3");
        await cluster.OkAsync("cluster", "secure", "--recovery-file", Path.Combine(cluster.Data, "recovery.pem"));
        string admin = Path.Combine(cluster.Data, "boss"),
            viewer = Path.Combine(cluster.Data, "viewer"),
            file = Path.Combine(cluster.Data, "remote.incident");
        await cluster.OkAsync("auth", "create", "boss", "--allow", "admin", "--out", admin);
        await cluster.OkAsync("auth", "create", "viewer", "--allow", "cluster r", "--out", viewer);
        Assert.Contains(
            "needs 'admin'",
            (await shared.PlainAsync("incident", "save", file, "--data", viewer)).Expect(1).Error,
            StringComparison.Ordinal
        );
        (await shared.PlainAsync("incident", "save", file, "--data", admin)).Expect();

        // These folders hold only an identity, so the dead daemons' records have to come through their neighbours.
        await cluster.OkAsync("daemon", "kill", "mon.b", "mon.c", "osd.2");
        (await shared.PlainAsync("incident", "save", file, "--data", admin)).Expect();
        using JsonDocument story = await cluster.JsonAsync("incident", "show", file);
        Assert.Superset(
            new HashSet<string> { "mon.a", "mon.b", "mon.c", "osd.0", "osd.1", "osd.2" },
            Strings(story, "daemons").ToHashSet()
        );
        Assert.Contains(Strings(story, "missing"), what => what.StartsWith("health", StringComparison.Ordinal));
        Assert.Equal(3, story.RootElement.GetProperty("map").GetProperty("osds").GetArrayLength());
    }

    private static IEnumerable<string> Strings(JsonDocument story, string field) =>
        story.RootElement.GetProperty(field).EnumerateArray().Select(item => item.GetString()!);
}
