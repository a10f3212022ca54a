using System.Net;
using System.Text.Json;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests;

[Collection(ClusterCollection.Name)]
public sealed class DashboardRoleTests(ClusterFixture cluster)
{
    [Fact]
    [Trait("Length", "long")]
    public async Task AnOperatorManagesVolumesAndCannotMakeAnAdministrator()
    {
        await cluster.WholeAsync();
        using JsonDocument user = await cluster.JsonAsync("dashboard", "user", "otto", "--role", "operator");
        using var browser = new HttpClient { BaseAddress = new Uri($"http://127.0.0.1:{cluster.PortBase + 15}") };
        string password = user.RootElement.GetProperty("password").GetString()!;
        Assert.Equal(HttpStatusCode.OK, await PostAsync("/login", $"user=otto&password={password}"));

        Assert.Equal(HttpStatusCode.OK, await PostAsync("/change", "verb=volume+create&name=ottos&size=1GiB"));
        await cluster.WaitAsync("the volume", async () =>
            (await cluster.StorageAsync("volume", "info", "ottos")).ExitCode == 0
        );
        Assert.Equal(
            HttpStatusCode.Forbidden,
            await PostAsync("/change", "verb=auth+caps&name=user.otto&allow=admin&confirmed=1")
        );
        Assert.DoesNotContain("Make a password", await browser.GetStringAsync("/users"));
        foreach (string path in (string[])["/usage", "/mirrors"])
        {
            using HttpResponseMessage page = await browser.GetAsync(path);
            Assert.Equal((path, HttpStatusCode.Forbidden), (path, page.StatusCode));
        }

        // The monitors judge changes of pools by the user's own rights.
        using var pool = new StringContent(
            "verb=pool+create&name=ottos&redundancy=3&application=mirror&back=/api",
            null,
            "application/x-www-form-urlencoded"
        );
        using HttpResponseMessage refusal = await browser.PostAsync("/change", pool);
        await cluster.WaitAsync("the refusal", async () =>
            (await browser.GetStringAsync(refusal.RequestMessage!.RequestUri)).Contains("user.otto may not call")
        );
        Assert.Contains($":{cluster.NbdPort}", await browser.GetStringAsync("/machines"));
        (await cluster.StorageAsync("auth", "rm", "user.otto")).Expect();

        async Task<HttpStatusCode> PostAsync(string path, string form)
        {
            using var content = new StringContent(form, null, "application/x-www-form-urlencoded");
            using HttpResponseMessage answer = await browser.PostAsync(path, content);
            return answer.StatusCode;
        }
    }
}
