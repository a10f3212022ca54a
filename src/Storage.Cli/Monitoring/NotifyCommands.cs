using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Monitor.Notifications;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Cli.Monitoring;

/// <summary><c>notify</c>: whom the cluster calls for help.</summary>
internal static class NotifyCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "notify",
            "Whom the monitors tell of each failure, and of its end.",
            Add(),
            List(),
            Test(),
            Remove()
        );

    private static Argument<string> Name() => new("NAME") { Description = "The receiver's name." };

    private static Verb Add()
    {
        var verb = new Verb(
            "add",
            "Adds a receiver: a webhook, mail addresses or a heartbeat.",
            "storage notify add chat --webhook https://hooks.slack.com/services/T0/B0/XXXX",
            "storage notify add ops --mail ops@example.org --smtp mail.example.org --label Berlin",
            "storage notify add alive --heartbeat https://watch.example.org/ping/storage"
        );
        var name = verb.Takes(Name());
        var webhook = verb.Option<string?>("--webhook", "Post each message there.", "URL");
        var format = verb.Option<string?>(
            "--format",
            "json, slack, teams, ntfy or alertmanager. Default: by the URL's host, else json.",
            "FORMAT"
        );
        var mail = verb.Option<string[]>("--mail", "Send mail there; may be repeated.", "ADDRESS");
        var smtp = verb.Option<string?>("--smtp", "The mail server. Default: each monitor's own host.", "HOST[:PORT]");
        var from = verb.Option<string?>(
            "--from",
            "The sender. Default: the user if that is an address, else the first recipient.",
            "ADDRESS"
        );
        var user = verb.Option<string?>("--smtp-user", "Log in at the mail server.", "USER");
        var secret = verb.Option<string?>(
            "--secret-file",
            "Holds that user's password, or a webhook's bearer token; - for standard input.",
            "FILE"
        );
        var tls = verb.Option<string?>(
            "--tls",
            "For mail: starttls, implicit or none. Default: none on loopback, implicit on port 465, else starttls.",
            "MODE"
        );
        var heartbeat = verb.Option<string?>(
            "--heartbeat",
            "Call this URL while the monitors have a quorum, so that its silence can alarm you.",
            "URL"
        );
        var every = verb.Option<string?>("--every", "Between heartbeats. Default: 1m.", "TIME");
        var authority = verb.Option<string?>(
            "--ca-file",
            "The server's authorities, as PEM. Default: those of each monitor's host.",
            "FILE"
        );
        var severity = verb.Option<string?>(
            "--min-severity",
            "critical: send only errors and what harms clients. Default: warning.",
            "LEVEL"
        );
        var label = verb.Option<string?>("--label", "What messages call this cluster.", "TEXT");
        var replace = verb.Option<bool>("--replace", "Change the receiver if its name is taken.");
        return verb.Does(
            async (run, cancellation) =>
            {
                Receiver receiver = new ReceiverChoices(run.Get(name))
                {
                    Webhook = run.Get(webhook),
                    Format = run.Get(format),
                    Heartbeat = run.Get(heartbeat),
                    Every = run.Get(every),
                    Mail = run.Get(mail) ?? [],
                    From = run.Get(from),
                    Smtp = run.Get(smtp),
                    User = run.Get(user),
                    Secret = run.Get(secret) is { } file ? UserText.ReadSecret(file, 4096) : null,
                    Authority = OutsideTrust.ReadFile(run.Get(authority)),
                    MinSeverity = run.Get(severity),
                    Tls = run.Get(tls),
                    Label = run.Get(label),
                }.ToReceiver();
                var request = new NotifyAddRequest { Receiver = receiver, Replace = run.Get(replace) };
                run.Print(
                    await run.Admin.NotifyAddAsync(request, cancellationToken: cancellation),
                    $"receiver {receiver.Name} ({receiver.Kind}) is {ReceiverRules.TargetOf(receiver)}; "
                        + $"'storage notify test {receiver.Name}' tries it"
                );
            }
        );
    }

    private static Verb List() =>
        new Verb("ls", "The receivers, and whether their messages arrive. Shows no secret.", "storage notify ls").Does(
            async (run, cancellation) =>
            {
                NotifyListReply reply = await run.Admin.NotifyListAsync(
                    new NotifyListRequest(),
                    cancellationToken: cancellation
                );
                var table = new LongTable("NAME", "KIND", "TARGET", ">WAITING", "PROBLEM");
                foreach (ReceiverInfo one in reply.Receivers)
                {
                    table.Row(
                        one.Receiver.Name,
                        one.Receiver.Kind + (one.Receiver.OnlyCritical ? ", only critical" : ""),
                        ReceiverRules.TargetOf(one.Receiver),
                        one.Waiting,
                        one.Problem.Length > 0 ? one.Problem : "-"
                    );
                }

                run.Print(reply, table.Print);
            }
        );

    private static Verb Test()
    {
        var verb = new Verb(
            "test",
            "Has every monitor send a test. Exit code 1 unless the receiver takes them all.",
            "storage notify test ops"
        );
        var name = verb.Takes(Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                ChangeReply reply = await ReceiverTrial.RunAsync(run.Cluster, run.Admin, run.Get(name), cancellation);
                run.Print(reply, reply.Message);
            }
        );
    }

    private static Verb Remove()
    {
        var verb = new Verb("rm", "Removes a receiver, and the messages that wait for it.", "storage notify rm ops");
        var name = verb.Takes(Name());
        return verb.Does(
            async (run, cancellation) =>
                run.Print(
                    await run.Admin.NotifyRemoveAsync(
                        new NotifyNameRequest { Name = run.Get(name) },
                        cancellationToken: cancellation
                    ),
                    $"receiver {run.Get(name)} is removed"
                )
        );
    }
}
