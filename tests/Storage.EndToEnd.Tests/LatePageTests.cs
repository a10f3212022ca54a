using System.Text.Json;
using Microsoft.Playwright;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>The dashboard's pages while the daemons that they need stand still.</summary>
[Collection(ClusterCollection.Name)]
public sealed class LatePageTests(ClusterFixture cluster)
{
    [FactWith("chromium")]
    [Trait("Length", "long")]
    public async Task APageThatGetsNoAnswerSaysSo()
    {
        await cluster.WholeAsync();
        using JsonDocument endpoints = await cluster.JsonAsync("endpoints");
        await using Browser browser = await Browser.OpenAsync(endpoints);

        await WhileFrozenAsync("osd.", async () =>
        {
            await ExpectRefusalAsync("/volume?name=volumes/demo", "The cluster does not answer in time");
            await ExpectRefusalAsync("/my/volume?name=volumes/demo", "the storage does not answer");
            await ExpectRefusalAsync("/schedules", "does not answer");
            await ExpectNoClaimAsync("/backups", "does not answer");
            await ExpectNoClaimAsync("/my/backups", "cannot be read now");
        });

        async Task ExpectRefusalAsync(string path, string text) =>
            Assert.Equal(503, (await GetAsync(path, text)).Status);

        async Task ExpectNoClaimAsync(string path, string text)
        {
            IAPIResponse answer = await GetAsync(path, text);
            Assert.DoesNotContain("No backup target", await answer.TextAsync(), StringComparison.Ordinal);
        }

        async Task<IAPIResponse> GetAsync(string path, string text)
        {
            IAPIResponse answer = await browser.Window.APIRequest.GetAsync(path, new() { Timeout = 90_000 });
            Assert.Contains(text, await answer.TextAsync(), StringComparison.Ordinal);
            return answer;
        }
    }

    [FactWith("chromium")]
    [Trait("Length", "long")]
    public async Task ATenantsPageWaitsForASlowGateway()
    {
        await cluster.WholeAsync();
        using JsonDocument endpoints = await cluster.JsonAsync("endpoints");
        await using Browser browser = await Browser.OpenAsync(endpoints);
        await browser.PressAsync("Log out", "Log in");
        (string, string)[] keys = [("S3 access key", cluster.AccessKey), ("Secret key", cluster.SecretKey)];
        await browser.PressAsync("Log in with the key", "My buckets", keys);

        Task loading = Task.CompletedTask;
        await WhileFrozenAsync("s3.", () =>
        {
            loading = browser.Page.GotoAsync("/my");
            return Task.Delay(TimeSpan.FromSeconds(6)); // the slowness itself: longer than an operator's page waits
        });

        await loading;
        await browser.SeeAsync("New bucket");
    }

    private async Task WhileFrozenAsync(string prefix, Func<Task> act)
    {
        using JsonDocument daemons = await cluster.JsonAsync("daemons");
        string[] frozen =
        [
            .. daemons
                .RootElement.EnumerateArray()
                .Where(daemon => $"{daemon.GetProperty("name")}".StartsWith(prefix, StringComparison.Ordinal))
                .Select(daemon => $"{daemon.GetProperty("pid")}"),
        ];
        (await Tool.RunAsync("kill", ["-STOP", .. frozen])).Expect();
        try
        {
            await act();
        }
        finally
        {
            (await Tool.RunAsync("kill", ["-CONT", .. frozen])).Expect();
        }
    }
}
