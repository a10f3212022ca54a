using System.Net;
using System.Text.Json.Nodes;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

[Collection(ClusterCollection.Name)]
public sealed class MirrorTests(ClusterFixture shared)
{
    [FactWith("nfs-cp", "nfs-ls")]
    [Trait("Length", "long")]
    public async Task AVolumeAndAShareFailOverWithNothingLost()
    {
        await using OwnCluster home = await OwnCluster.UpAsync(shared, "home", 40, "--mons", "1"),
            away = await OwnCluster.UpAsync(shared, "away", 70, "--mons", "1");
        string token = await RunAsync(home, "mirror peer create --site-name home");
        await RunAsync(away, "mirror peer import --site-name away " + token);
        await RunAsync(home, "volume create vm --size 1TiB");
        await WriteAsync(home, "vm", 0, 1);
        await RunAsync(home, "mirror enable vm --every 30d");
        string snapshot = (string)(await AwaitStateAsync(away, "ok"))["snapshot"]!;

        await RefusedAsync(home, $"volume snapshot rm vm@{snapshot}", "is the mirror's");
        await RefusedAsync(home, "volume rm vm --now", "is mirrored");
        await RefusedAsync(away, $"volume snapshot rollback vm@{snapshot}", "mirror's copy");
        await RefusedAsync(away, "mirror promote vm", "may still write");
        await Assert.ThrowsAnyAsync<Exception>(() => ReadAsync(away, "vm"));
        await RunAsync(away, "mirror test-failover vm");
        await WriteAsync(away, "vm-test", 1, 9);
        Assert.Equal("1 9 0", await ReadAsync(away, "vm-test"));

        await WriteAsync(home, "vm", 1, 2);
        await RunAsync(home, "daemon kill mon.a");
        await RefusedAsync(away, "mirror promote vm", "use --force");
        await RunAsync(away, "mirror promote vm --force");
        await WriteAsync(away, "vm", 2, 3);
        await RunAsync(home, "daemon start mon.a");
        await home.WaitAsync("health to tell", async () =>
        {
            string health = await RunAsync(home, "health --detail");
            Assert.Matches("MIRROR_(UNCHECKED|SPLIT)", health); // at no moment does the loser call its mirrors well
            return health.Contains("MIRROR_SPLIT");
        });
        using (await NbdClient.ConnectAsync(home.NbdPort, "vm"))
        {
            await RefusedAsync(home, "mirror demote vm", "is open");
        }

        await RunAsync(home, "volume disconnect vm");
        await RunAsync(away, "volume disconnect vm");
        await RunAsync(home, "mirror demote vm");
        await AwaitStateAsync(home, "diverged");
        string kept = (await RunAsync(home, "mirror resync vm")).Split(' ')[^1];
        await RunAsync(away, "mirror demote vm");
        await RunAsync(home, "mirror promote vm");
        Assert.Equal(("1 0 3", "1 2 0"), (await ReadAsync(home, "vm"), await ReadAsync(home, "vm@" + kept)));

        await RunAsync(home, "mirror disable vm");
        Assert.Empty((await AwaitStateAsync(away, "orphaned"))["needs"]!.AsArray());
        await RunAsync(away, "mirror disable vm");
        Assert.Equal("1 0 3", await ReadAsync(away, "vm"));

        await SwitchAShareOverAsync(home, away);

        await RunAsync(home, "mirror peer rm away");
        Assert.Contains("no peer of this cluster", await RunAsync(away, "mirror status"));
        await RefusedAsync(away, "mirror peer import " + token, "token is used");
        using var stranger = new HttpClient();
        Assert.Equal(
            HttpStatusCode.Unauthorized,
            (await stranger.PostAsync($"http://127.0.0.1:{away.PortBase + 15}/mirror/changes", null)).StatusCode
        );
    }

    private async Task SwitchAShareOverAsync(OwnCluster home, OwnCluster away)
    {
        string file = shared.TempFile("mirrored");
        await TestFiles.RandomAsync(file, 300_001, 5);
        NfsFiles first = await FilesAsync(home, "share create team --size 64MiB --allow 127.0.0.1", 38);
        await first.PutAsync(file, "before");
        await RunAsync(home, "mirror enable team --every 30d");
        await AwaitStateAsync(away, "ok");
        await first.PutAsync(file, "after");

        await home.WaitAsync("the share's gateway to close it", async () =>
        {
            Tool.Result demotion = await home.StorageAsync("mirror", "demote", "team");
            Assert.True(demotion.ExitCode == 0 || demotion.Error.Contains("unmount it"), demotion.Error);
            return demotion.ExitCode == 0;
        });
        await RunAsync(away, "mirror promote team");
        NfsFiles second = await FilesAsync(away, "share allow team 127.0.0.1", 39);
        await second.AssertSameAsync(file, "before");
        await second.AssertSameAsync(file, "after");
        await second.PutAsync(file, "away");
        await RunAsync(away, "share check team --read-data");

        await RunAsync(away, "mirror disable team");
        await AwaitStateAsync(home, "orphaned");
        await RunAsync(home, "mirror disable team");

        // The sites' own ranges for shares lie beyond the ports of this process.
        Task<NfsFiles> FilesAsync(OwnCluster site, string line, int portOffset) =>
            NfsFiles.OfAsync(site.JsonAsync($"{line} --port {shared.PortBase + portOffset}".Split(' ')), shared);
    }

    private static async Task<string> RunAsync(OwnCluster site, string line) =>
        (await site.StorageAsync(line.Split(' '))).Expect().Output.Trim();

    private static Task RefusedAsync(OwnCluster site, string line, string why) =>
        site.RefusedAsync(why, line.Split(' '));

    private static async Task<JsonNode> AwaitStateAsync(OwnCluster site, string state)
    {
        JsonNode? mirror = null;
        await site.WaitAsync(state, async () =>
            (string?)
                (
                    mirror = JsonNode.Parse(await RunAsync(site, "mirror status --json"))!["mirrors"]!
                        .AsArray()
                        .SingleOrDefault()
                )?["state"] == state
        );
        return mirror!;
    }

    // The three places are 256 GiB apart.
    private static async Task WriteAsync(OwnCluster site, string volume, long place, byte value)
    {
        using NbdClient guest = await NbdClient.ConnectAsync(site.NbdPort, volume);
        await guest.WriteAsync(place << 38, [value]);
    }

    private static async Task<string> ReadAsync(OwnCluster site, string volume)
    {
        using NbdClient guest = await NbdClient.ConnectAsync(site.NbdPort, volume);
        return $"{await AtAsync(0)} {await AtAsync(1)} {await AtAsync(2)}";

        async Task<byte> AtAsync(long place) => (await guest.ReadAsync(place << 38, 1))[0];
    }
}
