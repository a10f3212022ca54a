using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Storage.Coding;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;
using Storage.Tests.Kit.Receivers;
using Xunit;

namespace Storage.Observability.Tests;

public sealed class NoticeSenderTests : IDisposable
{
    private const string Title = "[Berlin] CRITICAL: host3 is down; writes to pool <!channel> wait";

    private static readonly Notice s_began = new()
    {
        Kind = NoticeKind.Began,
        Sequence = 7,
        TimeUnixMs = 1_700_000_020_000,
        BeganUnixMs = 1_700_000_000_000,
        Cause = new HealthCause
        {
            Id = "host/host3",
            What = "host3 is down",
            Effect = "writes to pool <!channel> wait",
            NextStep = "check its power",
            Harm = "read-only",
            Severity = HealthStatus.Warn,
        },
    };

    private static readonly Notice s_ended = new(s_began) { Kind = NoticeKind.Ended, TimeUnixMs = 1_700_000_300_000 };

    private readonly NoticeSender _sender = new(TimeSpan.FromSeconds(30));
    private readonly LoopbackReceiver _hook = LoopbackReceiver.Webhook();

    [Fact]
    public async Task JsonHasTheCauseAndAUrlsUserLogsIn()
    {
        JsonNode body = await PostAsync(Hook("json") with { Webhook = $"http://ann:p%40ss@{_hook.Address}/in?a=1" });

        Assert.Equal(
            ("began", "host/host3", "critical", Title),
            ($"{body["event"]}", $"{body["cause"]}", $"{body["severity"]}", $"{body["title"]}")
        );
        Assert.StartsWith("POST /in?a=1 ", _hook.Messages[0], StringComparison.Ordinal);
        Assert.Contains("Authorization: Basic YW5uOnBAc3M=", _hook.Messages[0], StringComparison.Ordinal);
    }

    [Fact]
    public async Task SlackAndTeamsTakeNamesAsText()
    {
        Assert.Contains(
            "pool &lt;!channel&gt; wait",
            $"{(await PostAsync(Hook("slack")))["text"]}",
            StringComparison.Ordinal
        );

        JsonNode run = (await PostAsync(Hook("teams")))["attachments"]![0]!["content"]!["body"]![0]!["inlines"]![0]!;
        Assert.Equal(("TextRun", Title), ($"{run["type"]}", $"{run["text"]}"));
    }

    [Fact]
    public async Task NtfyGetsTextAPriorityAndItsToken()
    {
        Assert.Null(await SendAsync(Hook("ntfy") with { Secret = "tk_1" }, s_began));

        Assert.Contains("Priority: urgent", _hook.Messages[0], StringComparison.Ordinal);
        Assert.Contains("Authorization: Bearer tk_1", _hook.Messages[0], StringComparison.Ordinal);
        Assert.StartsWith(
            Title + "\nWhat to do: check its power.",
            LoopbackReceiver.BodyOf(_hook.Messages[0]),
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task AlertmanagerGetsTheSameLabelsAtTheEndWithATimeThatIsOver()
    {
        JsonNode firing = (await PostAsync(Hook("alertmanager")))[0]!,
            resolved = (await PostAsync(Hook("alertmanager"), s_ended))[0]!;

        Assert.StartsWith("POST /api/v2/alerts ", _hook.Messages[0], StringComparison.Ordinal);
        Assert.Equal(firing["labels"]!.ToJsonString(), resolved["labels"]!.ToJsonString());
        Assert.True((DateTimeOffset)firing["endsAt"]! > DateTimeOffset.UtcNow.AddHours(1));
        Assert.True((DateTimeOffset)resolved["endsAt"]! <= DateTimeOffset.UtcNow);
    }

    [Fact]
    public async Task TheMailOfAnEndAnswersThatOfItsBeginningAndAClosedMailboxStopsNeither()
    {
        using var server = LoopbackReceiver.Mail();
        var choices = new ReceiverChoices("ops")
        {
            Mail = ["gone@ops.test, ann@ops.test"],
            Smtp = server.Address,
            User = "me@ops.test",
            Secret = "pw",
        };

        Assert.Null(await SendAsync(choices, s_began));
        Assert.Null(await SendAsync(choices, s_ended));

        string[] mails = [.. server.Messages.Select(mail => mail.Replace("\n\t", " ", StringComparison.Ordinal))];
        string id = System.Text.RegularExpressions.Regex.Match(mails[0], @"Message-Id:\s+(\S+)").Groups[1].Value;
        Assert.Matches(
            @"(?s)AUTH PLAIN .*MAIL FROM:<me@ops.test>.*RCPT TO:<ann@ops.test>.*Subject: .*CRITICAL: host3",
            mails[0]
        );
        Assert.Matches($@"In-Reply-To:\s+{id}", mails[1]);
        Assert.Contains("RESOLVED: host3 is down", mails[1], StringComparison.Ordinal);
        Assert.Contains(
            "gone@ops.test",
            await SendAsync(choices, new Notice(s_began) { Kind = NoticeKind.Test }),
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task AServerWithoutTheDemandedTlsGetsNoMail()
    {
        using var server = LoopbackReceiver.Mail();

        string? problem = await SendAsync(
            new ReceiverChoices("ops")
            {
                Mail = ["ann@ops.test"],
                Smtp = server.Address,
                Tls = "starttls",
            },
            s_began
        );

        Assert.Contains("STARTTLS", problem, StringComparison.Ordinal);
        Assert.Empty(server.Messages);
    }

    [Theory]
    [InlineData("abc \r\n")]
    [InlineData("\uFEFFBearer abc\n")]
    [InlineData("authorization: bearer  abc")]
    public async Task ATokenIsReadAsItIsMeant(string written)
    {
        await PostAsync(Hook("json") with { Secret = written });

        Assert.Contains("Authorization: Bearer abc", _hook.Messages[0].Split('\n'));
    }

    [Theory]
    [InlineData(" \n", "empty")]
    [InlineData("Bearer\n", "no token")]
    [InlineData("abc\ndef", "several lines")]
    [InlineData("Basic YTpi", "another scheme")]
    [InlineData("\"abc\"", "quotes")]
    public void WhatIsNoTokenIsRefusedWithTheCause(string written, string cause) =>
        Assert.Contains(
            cause,
            Assert.Throws<OperatorException>((Hook("json") with { Secret = written }).ToReceiver).Message,
            StringComparison.Ordinal
        );

    [Fact]
    public async Task ARefusalHasTheServersReasonAndNoSecretThatItRepeats()
    {
        (_hook.Status, _hook.Answer) = (400, "no_text\r\nin /T0/hush-hush with tk_1");

        Assert.Equal(
            "it answers 400 BadRequest: no_text in (hidden) with (hidden)",
            await SendAsync(
                Hook("json") with
                {
                    Webhook = $"http://{_hook.Address}/T0/hush-hush",
                    Secret = "tk_1",
                },
                s_began
            )
        );
    }

    [Theory]
    [InlineData("json")]
    [InlineData("slack")]
    [InlineData("teams")]
    [InlineData("ntfy")]
    [InlineData("alertmanager")]
    public async Task AMessageThatIsTooLongArrivesInBriefWithItsRemedy(string format)
    {
        var notice = new Notice(s_began);
        notice.Cause.What = $"jobs have failed ({new string('x', 9000)}; name its authority)";
        _hook.Judge = body => body.Length > 4096 ? 413 : null;

        Assert.Null(await SendAsync(Hook(format), notice));

        Assert.Matches("(?s)jobs have failed .*name its authority.*check its power", Assert.Single(_hook.Messages));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task APrivateAuthorityCountsOnlyIfItIsGivenAndOnlyForItsNames(bool isMail)
    {
        using X509Certificate2 own = SelfSigned("127.0.0.1"),
            other = SelfSigned("192.0.2.1");
        using LoopbackReceiver server = isMail ? LoopbackReceiver.Mail() : LoopbackReceiver.Webhook();
        ReceiverChoices choices = isMail
            ? new("ops")
            {
                Mail = ["ann@ops.test"],
                Smtp = server.Address,
                Tls = "implicit",
            }
            : new("ops") { Webhook = $"https://{server.Address}/" };
        ReceiverChoices trusting = choices with { Authority = other.ExportCertificatePem() };

        server.Certificate = other;
        Assert.EndsWith("192.0.2.1, not for 127.0.0.1", await SendAsync(trusting, s_began), StringComparison.Ordinal);
        server.Certificate = own;
        Assert.Matches("unknown authority .*--ca-file", await SendAsync(choices, s_began));
        Assert.NotNull(await SendAsync(trusting, s_began));
        Assert.Empty(server.Messages);

        Assert.Null(await SendAsync(choices with { Authority = own.ExportCertificatePem() }, s_began));
        Assert.Single(server.Messages);
    }

    [Theory]
    [InlineData(302)]
    [InlineData(404)]
    public async Task ARedirectIsARefusalLikeAnyOther(int status)
    {
        _hook.Status = status;

        Assert.StartsWith($"it answers {status}", await SendAsync(Hook("json"), s_began), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task AReceiverThatHangsIsGivenUp(bool isMail)
    {
        using var server = LoopbackReceiver.Hanging();
        var hasty = new NoticeSender(TimeSpan.FromSeconds(0.2));
        ReceiverChoices choices = isMail
            ? new("ops") { Mail = ["ann@ops.test"], Smtp = server.Address }
            : new("ops") { Webhook = $"http://{server.Address}/" };

        DeliveryFailure? problem = await hasty.TrySendAsync(
            choices.ToReceiver(),
            new NoticeText(s_began, Guid.Empty, ""),
            default
        );

        Assert.StartsWith("no answer within", problem?.Reason, StringComparison.Ordinal);
    }

    [Fact]
    public async Task SyslogGetsOneCountedLineForEachEntry()
    {
        using var server = LoopbackReceiver.Syslog();
        AuditEntry[] entries = [new() { Who = "jörg", Result = "ok" }, new() { Action = "login", Result = "refused" }];

        await SyslogSender.SendAsync(new Uri($"tcp://{server.Address}"), entries, Guid.Empty, null, default);

        Assert.Matches(@"^<109>1 1970-01-01T00:00:00.000Z \S+ storage - audit - \{", server.Messages[0]);
        Assert.Equal("jörg", $"{JsonNode.Parse(server.Messages[0].Split(' ', 8)[7])!["who"]}");
        Assert.StartsWith("<108>1 ", server.Messages[1], StringComparison.Ordinal);
    }

    public void Dispose() => _hook.Dispose();

    private static X509Certificate2 SelfSigned(string address)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=private", key, HashAlgorithmName.SHA256);
        var names = new SubjectAlternativeNameBuilder();
        names.AddIpAddress(IPAddress.Parse(address));
        request.CertificateExtensions.Add(names.Build());
        return request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
    }

    private ReceiverChoices Hook(string format) => new("ops") { Webhook = $"http://{_hook.Address}", Format = format };

    private async Task<string?> SendAsync(ReceiverChoices choices, Notice notice) =>
        (
            await _sender.TrySendAsync(choices.ToReceiver(), new NoticeText(notice, Guid.Empty, "Berlin"), default)
        )?.Reason;

    private async Task<JsonNode> PostAsync(ReceiverChoices choices, Notice? notice = null)
    {
        Assert.Null(await SendAsync(choices, notice ?? s_began));
        return JsonNode.Parse(LoopbackReceiver.BodyOf(_hook.Messages[^1]))!;
    }
}
