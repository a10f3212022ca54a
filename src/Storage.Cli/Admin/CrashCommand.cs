using System.CommandLine;
using System.Globalization;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Rpc.Admin;

namespace Storage.Cli.Admin;

/// <summary><c>health crashes</c>: lists and acknowledges the crashes of daemons.</summary>
internal static class CrashCommand
{
    public static Verb Build()
    {
        var verb = new Verb(
            "crashes",
            "The crashes of OSDs, monitors and gateways in the last 30 days, newest first.",
            "storage health crashes",
            "storage health crashes osd.3 --acknowledge"
        );
        var name = verb.Argument<string>("NAME", "A daemon, as osd.3, or a node; default all.", byDefault: _ => "");
        var acknowledge = verb.Option<bool>(
            "--acknowledge",
            "Health no longer counts these crashes. They stay in the list."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new CrashNameRequest { Name = run.Get(name) };
                if (run.Get(acknowledge))
                {
                    ChangeReply done = await run.Admin.CrashAcknowledgeAsync(request, cancellationToken: cancellation);
                    run.Print(done, done.Message);
                    return;
                }

                CrashListReply reply = await run.Admin.CrashListAsync(request, cancellationToken: cancellation);
                run.Print(reply, console => Print(console, reply));
            }
        );
    }

    private static void Print(IAnsiConsole console, CrashListReply reply)
    {
        if (reply.Crashes.Count == 0)
        {
            console.WriteLine("No crash is recorded.");
            return;
        }

        Table table = Terminal.Table("RESTARTED", "DAEMON", "NODE", "BUILD", "ACKNOWLEDGED", "~REASON");
        foreach (Crash crash in reply.Crashes)
        {
            table.Row(
                DateTimeOffset
                    .FromUnixTimeMilliseconds(crash.RestartedUnixMs)
                    .ToString("yyyy-MM-dd HH:mm:ss 'UTC'", CultureInfo.InvariantCulture),
                crash.Daemon,
                crash.Host,
                crash.Build,
                crash.Acknowledged ? "yes" : "no",
                crash.Reason.Length > 0 ? crash.Reason : "none given, as after a kill or a power cut"
            );
        }

        console.Write(table);
    }
}
