using Storage.Nodes.Administration;
using Storage.Rpc.Admin;

namespace Storage.Dashboard;

/// <summary>The buttons for receivers of notifications.</summary>
internal static class NotifyButtons
{
    public static IReadOnlyList<Button> All { get; } =
    [
        ClusterButtons.Of(
            "notify add",
            Privilege.Admin,
            "{name} --webhook={webhook}? --format={format}? --heartbeat={heartbeat}? --mail={mail}? --smtp={smtp}? "
                + "--from={from}? --tls={tls}? --smtp-user={user}? --secret={secret}? --label={label}? "
                + "--min-severity={severity}? --ca-pem={#authority}?",
            AddAsync
        ) with
        {
            Secrets = [("--secret", "--secret-file=FILE"), ("--ca-pem", "--ca-file=FILE")],
        },
        ClusterButtons.Of("notify test", Privilege.Admin, "{name}", async (admin, run) =>
            (await ReceiverTrial.RunAsync(run.Cluster, admin, run.Subject, CancellationToken.None)).Message
        ),
        ClusterButtons.Of("notify rm", Privilege.Admin, "!{name}", async (admin, run) =>
        {
            await admin.NotifyRemoveAsync(new() { Name = run.Subject });
            return $"receiver {run.Subject} is removed";
        }),
    ];

    private static async Task<string> AddAsync(AdminClient admin, ChangeRun run)
    {
        Change form = run.Change;
        var choices = new ReceiverChoices(run.Subject)
        {
            Webhook = form.FindOption("webhook"),
            Format = form.FindOption("format"),
            Heartbeat = form.FindOption("heartbeat"),
            Mail = form.FindOption("mail") is { } addresses ? [addresses] : [],
            Smtp = form.FindOption("smtp"),
            From = form.FindOption("from"),
            Tls = form.FindOption("tls"),
            User = form.FindOption("smtp-user"),
            Secret = form.FindOption("secret"),
            Label = form.FindOption("label"),
            MinSeverity = form.FindOption("min-severity"),
            Authority = form.FindAuthorities(),
        };
        await admin.NotifyAddAsync(new() { Receiver = choices.ToReceiver() });
        return $"receiver {run.Subject} is added; press Test to try it";
    }
}
