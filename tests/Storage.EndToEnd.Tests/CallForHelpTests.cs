using System.Text.Json;
using System.Text.Json.Nodes;
using Amazon.Runtime;
using Amazon.S3;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Receivers;

namespace Storage.EndToEnd.Tests;

/// <summary>What an operator learns without looking: notifications, and the audit log.</summary>
[Collection(ClusterCollection.Name)]
public sealed class CallForHelpTests(ClusterFixture cluster)
{
    [Fact]
    [Trait("Length", "long")]
    public async Task ADeadOsdMakesOneMessageAndItsReturnAnotherBesideAReceiverThatHangs()
    {
        await cluster.WholeAsync();
        using LoopbackReceiver hook = LoopbackReceiver.Webhook(),
            mail = LoopbackReceiver.Mail(),
            beat = LoopbackReceiver.Webhook(),
            hanging = LoopbackReceiver.Hanging();
        await RunAsync($"notify add a-stuck --webhook http://{hanging.Address}/");
        await RunAsync($"notify add chat --webhook http://{hook.Address}/hush");
        await RunAsync($"notify add ops --mail ann@ops.test --smtp {mail.Address}");
        await RunAsync($"notify add pulse --heartbeat http://{beat.Address}/ --every 5s");
        try
        {
            await cluster.KillAsync("osd.1");
            Assert.Contains("has taken a test", await RunAsync("notify test ops"), StringComparison.Ordinal);
            Assert.DoesNotContain("hush", await RunAsync("notify ls --json"), StringComparison.Ordinal);
            await cluster.WaitAsync("the message", () => Task.FromResult(Events().Length > 0));
            Assert.Matches(
                @"^HEALTH_WARN osd.1 on \S+ is down since \d\d:\d\d UTC; clients go on",
                await RunAsync("health")
            );
            foreach (string list in (string[])["volume ls", "volume info demo", "pool ls"])
            {
                Assert.Contains(" degraded", await RunAsync(list), StringComparison.Ordinal);
            }

            await cluster.StartAsync("osd.1");
            await cluster.WaitAsync("its end", () => Task.FromResult(Events().Length > 1 && Mails().Length > 1));

            Assert.Equal(["began", "ended"], Events());
            Assert.Equal(2, Mails().Length);
            Assert.True(beat.Messages.Length > 2);
        }
        finally
        {
            foreach (string name in (string[])["a-stuck", "chat", "ops", "pulse"])
            {
                await RunAsync($"notify rm {name}");
            }
        }

        string[] Events() =>
            [
                .. from message in hook.Messages
                let body = JsonNode.Parse(LoopbackReceiver.BodyOf(message))!
                where $"{body["cause"]}" == "osd.1"
                select $"{body["event"]}",
            ];
        string[] Mails() => [.. mail.Messages.Where(text => text.Contains("osd.1 on", StringComparison.Ordinal))];
    }

    [Fact]
    public async Task ATestComesFromEveryMonitorAndFailsIfOneOfThemIsRefused()
    {
        await cluster.WholeAsync();
        using var hook = LoopbackReceiver.Webhook();
        hook.Judge = body => body.Contains("mon.b", StringComparison.Ordinal) ? 403 : null;
        await RunAsync($"notify add tried --webhook http://{hook.Address}/");
        try
        {
            Tool.Result test = await cluster.StorageAsync("notify", "test", "tried");

            Assert.Equal(1, test.ExitCode);
            Assert.Matches(
                @"has taken a test from mon.a\s.*has not taken a test from mon.b: "
                    + @"it answers 403.*\s.*has taken a test from mon.c",
                test.Error
            );
        }
        finally
        {
            await RunAsync("notify rm tried");
        }
    }

    [Fact]
    public async Task EachFaceIsInTheAuditLogAndInSyslog()
    {
        await cluster.WholeAsync();
        using var syslog = LoopbackReceiver.Syslog();
        using AmazonS3Client s3 = cluster.S3Client(cluster.S3),
            guesser = ClusterFixture.S3Client(cluster.S3, new BasicAWSCredentials("AUDITEDKEY234567ABCD", "hush"));
        using var http = new HttpClient();
        using JsonDocument endpoints = await cluster.JsonAsync("endpoints");
        string api = endpoints.RootElement.GetProperty("api").GetString()!,
            dashboard = endpoints.RootElement.GetProperty("dashboard").GetString()!;

        await RunAsync($"config set mon audit_syslog_address tcp://{syslog.Address}");
        await RunAsync("config set mon x_audited 1");
        await RunAsync("volume create audited --size 1MiB");
        using var removal = new StringContent("""{"volume":"audited","now":true}""", null, "application/json");
        (await http.PostAsync($"{api}/v1/volumes/remove", removal)).EnsureSuccessStatusCode().Dispose();
        await s3.PutBucketAsync("audited");
        await s3.DeleteBucketAsync("audited");
        await Assert.ThrowsAsync<AmazonS3Exception>(() => guesser.ListBucketsAsync());
        using var login = new FormUrlEncodedContent([new("user", "admin"), new("password", "hush")]);
        (await http.PostAsync($"{dashboard}/login", login)).Dispose();

        string[] expected =
        [
            "anybody 127.0.0.1 admin ConfigSet x_audited ok",
            "anybody 127.0.0.1 command config set mon ok",
            "anybody  command volume create audited ok", // it reaches its own machine's monitor by a Unix socket
            "anybody 127.0.0.1 api RemoveVolume audited ok",
            "s3:demo 127.0.0.1 s3 CreateBucket audited ok",
            "s3:demo 127.0.0.1 s3 DeleteBucket audited ok",
            "AUDITEDKEY234567ABCD 127.0.0.1 s3 login  refused",
            "user.admin 127.0.0.1 dashboard login  refused",
        ];
        await cluster.WaitAsync("the entries", () =>
            Task.FromResult(
                syslog.Messages.Count(line => line.Contains("audited", StringComparison.OrdinalIgnoreCase)) >= 7
                    && syslog.Messages.Any(line => line.Contains("password is wrong", StringComparison.Ordinal))
            )
        );
        await RunAsync("config reset mon audit_syslog_address");
        await RunAsync("config reset mon x_audited");

        string listed = await RunAsync("audit ls --since 10m --json");
        JsonArray entries = JsonNode.Parse(listed)!["entries"]!.AsArray();
        Assert.Superset(
            expected.ToHashSet(),
            entries.Concat(entries.SelectMany(entry => entry!["calls"]!.AsArray())).Select(LineOf).ToHashSet()
        );
        Assert.Superset(
            expected.ToHashSet(),
            syslog.Messages.Select(line => LineOf(JsonNode.Parse(line.Split(' ', 8)[7]))).ToHashSet()
        );
        Assert.DoesNotContain("hush", listed, StringComparison.Ordinal);
        Assert.Contains("storage volume create audited", await RunAsync("log last"), StringComparison.Ordinal);

        static string LineOf(JsonNode? entry) =>
            string.Join(
                ' ',
                ((string[])["who", "from", "face", "action", "subject", "result"]).Select(field => entry![field])
            );
    }

    [Fact]
    public async Task ACommandThatStopsTheQuorumIsInTheAuditLogOnceTheMonitorsAreBack()
    {
        await cluster.WholeAsync();

        await RunAsync("daemon stop mon.a mon.b --yes-i-really-mean-it");
        await RunAsync("daemon start mon.a mon.b");
        await cluster.WholeAsync();

        string listed = await RunAsync("audit ls mon.a --face command --since 10m --json");
        JsonNode stop = JsonNode.Parse(listed)!["entries"]!
            .AsArray()
            .Single(entry => $"{entry!["action"]} {entry["details"]}" == "daemon stop mon.b --yes-i-really-mean-it")!;
        Assert.Equal("ok", (string?)stop["result"]);
        Assert.NotEmpty((string)stop["login"]!);
    }

    private async Task<string> RunAsync(string line) => (await cluster.StorageAsync(line.Split(' '))).Expect().Output;
}
