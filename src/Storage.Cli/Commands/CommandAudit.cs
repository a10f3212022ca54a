using System.CommandLine;
using System.CommandLine.Parsing;
using Storage.Rpc.Admin;

namespace Storage.Cli.Commands;

/// <summary>Tells the audit log of a command that has worked on volumes, buckets or their users. Such a command goes
/// to the OSDs itself, so no monitor sees what it does.</summary>
internal static class CommandAudit
{
    // Each monitor whose machine is off takes two seconds of it.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(12);

    private static readonly string[] s_groups =
    [
        "volume",
        "share",
        "target",
        "job",
        "schedule",
        "mirror",
        "s3",
        "lost",
        "libvirt",
        "bench",
    ];

    // A command that is not listed counts as a change.
    private static readonly string[] s_reads =
    [
        "hold", // with 'thaw', a part of a snapshot's work that must need no monitor
        "thaw",
        "ls",
        "info",
        "show",
        "status",
        "watch",
        "usage",
        "du",
        "top",
        "children",
        "verify",
        "attachments",
        "attach-line",
        "showmapped",
        "hook", // libvirt waits for it, also while the monitors are away
        "agent",
    ];

    // These only show something unless an option says what to set.
    private static readonly string[] s_showOrSet = ["qos", "cache", "reservations"];
    private static readonly string[] s_neutral = ["--data", "--json", "--namespace"];

    /// <summary>The entry for a command line, without its result; null if the command changes nothing.</summary>
    /// <param name="parsed">The command line.</param>
    /// <param name="reason">Why it has failed, which may quote a secret.</param>
    public static AuditEntry? Describe(ParseResult parsed, string reason = "")
    {
        var path = new List<CommandResult>();
        for (CommandResult at = parsed.CommandResult; at.Parent is CommandResult parent; at = parent)
        {
            path.Insert(0, at);
        }

        string[] words = [.. path.Select(step => step.Command.Name)];
        OptionResult[] options =
        [
            .. parsed.CommandResult.Children.OfType<OptionResult>().Where(option => !option.Implicit),
        ];
        if (
            words is not ([var group, ..] and [.., var verb])
            || !s_groups.Contains(group)
            || s_reads.Contains(verb)
            || (s_showOrSet.Contains(verb) && options.All(option => s_neutral.Contains(option.Option.Name)))
        )
        {
            return null;
        }

        // A volume's notes are its owner's business.
        string[] values =
        [
            .. from argument in parsed.CommandResult.Children.OfType<ArgumentResult>()
            from token in argument.Tokens
            select Show(argument.Argument.Name is "VALUE" ? "secret" : argument.Argument.Name, token.Value),
        ];
        IEnumerable<string> given =
            from option in options
            let name = option.Option.Name
            where name is not ("--data" or "--json")
            from value in option.Tokens.Select(token => "=" + Show(name, token.Value)).DefaultIfEmpty("")
            select name + value;
        return new AuditEntry
        {
            Face = "command",
            Action = string.Join(' ', words),
            Subject = values.FirstOrDefault(""),
            Details = string.Join(' ', values.Skip(1).Concat(given)),
            Reason = reason,
        };

        string Show(string name, string value)
        {
            if (!AuditText.IsSecret(name) || value.Length == 0)
            {
                return ShellWord.Quote(value);
            }

            reason = reason.Replace(value, AuditText.Hidden, StringComparison.Ordinal);
            return AuditText.Hidden;
        }
    }

    /// <summary>Reports how a command has ended, if it has reached the cluster.</summary>
    /// <param name="parsed">The command line.</param>
    /// <param name="run">Its run, whose own client is closed by now.</param>
    /// <param name="result">One of <see cref="AuditResults"/>.</param>
    /// <param name="reason">Why it has failed.</param>
    public static async Task ReportAsync(ParseResult parsed, Invocation run, string result, string reason = "")
    {
        if (
            run.Session?.Inner.Map is not { Level: >= Cluster.FormatLevel.Audit }
            || Describe(parsed, reason) is not { } entry
        )
        {
            return;
        }

        (entry.Result, entry.Id) = (result, ClientSession.RandomId());
        await using ClientSession session = await ClientSession.OpenAsync(run.Cluster, failure =>
            ServiceCalls.Warn(failure.Message)
        );
        if (!await session.ReportAsync(new AuditReportRequest { Entries = { AuditText.Clean(entry) } }, s_patience))
        {
            ServiceCalls.Warn("the monitors have not confirmed that this command is in the audit log");
        }
    }
}
