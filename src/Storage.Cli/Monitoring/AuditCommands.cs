using System.CommandLine;
using Grpc.Core;
using Storage.Cli.Commands;
using Storage.Rpc.Admin;

namespace Storage.Cli.Monitoring;

/// <summary><c>audit</c>: who has changed what.</summary>
internal static class AuditCommands
{
    private const int Page = 1000;

    public static Command Build() =>
        StorageCommand.Group("audit", "Who has changed what, and whose login was refused.", List());

    private static Verb List()
    {
        var verb = new Verb(
            "ls",
            "The newest entries of the audit log, oldest first.",
            "storage audit ls vm1",
            "storage audit ls 'pool rm' --calls",
            "storage audit ls --result refused --since 2h",
            "storage audit ls --who s3:alice --limit 0 --json"
        );
        var text = verb.Argument<string?>(
            "TEXT",
            "A part of a command or of one of its calls, such as 'pool rm' or a volume's name.",
            ArgumentArity.ZeroOrOne
        );
        var who = verb.Option<string?>("--who", "An identity, a person's login, or s3:USER.");
        var from = verb.Option<string?>("--from", "The caller's IP address.");
        var face = verb.Option<string?>(
            "--face",
            "The way by which the request came; 'admin' lists the calls that the monitors have seen."
        );
        var result = verb.Option<string?>("--result", "How it has ended.");
        var since = verb.Option<string?>("--since", "A moment, or a time before now such as 2h.");
        var until = verb.Option<string?>("--until", "The same, for the end.");
        var limit = verb.Option<uint>("--limit", "How many of the newest entries; 0 for all.", byDefault: _ => 100);
        var calls = verb.Option<bool>("--calls", "Show below each command what the monitors have seen it do.");
        face.AcceptOnlyFromAmong(
            "admin",
            "command",
            "api",
            "dashboard",
            "s3",
            "csi",
            "mirror",
            "nbd",
            "iscsi",
            "nvme",
            "daemon"
        );
        result.AcceptOnlyFromAmong([.. AuditResults.All, AuditResults.Unfinished]);
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new AuditListRequest
                {
                    Text = WithPresentName(run.Get(text) ?? ""),
                    Who = run.Get(who) ?? "",
                    From = run.Get(from) ?? "",
                    Face = run.Get(face) ?? "",
                    Result = run.Get(result) ?? "",
                    SinceUnixMs = MomentOf(run.Get(since)),
                    UntilUnixMs = MomentOf(run.Get(until)),
                    ByCommand = run.Get(face) != "admin",
                };
                await KeptAuditEntry.DeliverAllAsync(run.Cluster, TimeSpan.FromSeconds(5));
                AuditListReply all = await ReadAsync(
                    run,
                    request,
                    run.Get(limit) is > 0 and var most ? most : long.MaxValue,
                    cancellation
                );
                run.Print(all, console => Show(all, run.Get(calls)).Print(console));
                if (all.More && !run.Json)
                {
                    ServiceCalls.Warn("older entries match too; --limit 0 shows all");
                }
            }
        );
    }

    private static async Task<AuditListReply> ReadAsync(
        Invocation run,
        AuditListRequest request,
        long most,
        CancellationToken cancellation
    )
    {
        var pages = new Stack<AuditListReply>();
        do
        {
            request.Count = (uint)Math.Min(Page, most);
            pages.Push(await ReadPageAsync(run, request, cancellation));
            most -= request.Count;
            request.BeforeSequence = pages.Peek().Entries.FirstOrDefault()?.Sequence ?? 0;
        } while (pages.Peek().More && most > 0);

        return new AuditListReply { Entries = { pages.SelectMany(page => page.Entries) }, More = pages.Peek().More };
    }

    private static async Task<AuditListReply> ReadPageAsync(
        Invocation run,
        AuditListRequest request,
        CancellationToken cancellation
    )
    {
        try
        {
            return await run.Admin.AuditListAsync(request, cancellationToken: cancellation);
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.InvalidArgument && request.ByCommand)
        {
            // A monitor of release 1.5 refuses the field, and has no commands to show as one.
            request.ByCommand = false;
            return await run.Admin.AuditListAsync(request, cancellationToken: cancellation);
        }
    }

    // A command is recorded under its present name, whichever was typed. A single word may be a volume's name.
    private static string WithPresentName(string text) =>
        text.Split(' ') is { Length: > 1 } words ? string.Join(' ', FormerNames.Translate(words)) : text;

    // A date has a hyphen, a slash or a colon, and a duration has none.
    private static long MomentOf(string? text) =>
        text is null ? 0
        : text.AsSpan().ContainsAny("-/:") ? Dates.ParseMoment(text, ServiceCalls.Warn).ToUnixTimeMilliseconds()
        : DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()
            - (long)Durations.Parse(text, warn: ServiceCalls.Warn).TotalMilliseconds;

    private static LongTable Show(AuditListReply all, bool showsCalls)
    {
        var table = new LongTable("TIME", "WHO", "LOGIN", "FROM", "FACE", "RESULT", ">CALLS", "WHAT")
        {
            IsPlain = true,
        };
        foreach (AuditEntry entry in all.Entries)
        {
            Add(entry, "");
            foreach (AuditEntry call in entry.Calls.Where(_ => showsCalls))
            {
                Add(call, "  ");
            }
        }

        return table;

        void Add(AuditEntry entry, string indent) =>
            table.Row(
                Amount.LocalTime(entry.TimeUnixMs),
                OrDash(entry.Who),
                OrDash(entry.Login),
                OrDash(entry.From),
                entry.Face,
                entry.Result + (entry.Count > 1 ? $" ({entry.Count}×)" : ""),
                entry.Calls.Count > 0 ? entry.Calls.Count : "-",
                indent + AuditText.DeedOf(entry) + (entry.Reason.Length > 0 ? $": {entry.Reason}" : "")
            );

        static string OrDash(string text) => text.Length > 0 ? text : "-";
    }
}
