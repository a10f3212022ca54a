using System.CommandLine;
using System.CommandLine.Parsing;
using Storage.Rpc.Admin;

namespace Storage.Cli.Commands;

/// <summary>Says which commands the audit log has, and puts them into its words.</summary>
internal static class CommandWords
{
    // Verbs that change nothing, in any group. A command that is not listed counts as a change.
    private static readonly string[] s_reads =
    [
        .. "ls info show status watch usage du df top children verify attachments attach-line".Split(' '),
        .. "showmapped mounts get stat dump tree perf query explain last slow plan heat identify".Split(' '),
        .. "health endpoints rehearse simulate man-page autoscale-status list-inconsistent".Split(' '),
        .. "ok-to-stop safe-to-destroy keepalived compile decompile test export-pg clients sessions".Split(' '),
    ];

    // Whole commands, or their groups, that change nothing or that machines run by themselves.
    private static readonly string[] s_unrecorded =
    [
        .. "prove,incident,monitoring export,crush export,fault check,node check".Split(','),
        .. "node refresh,node smart,keys check,auth renew,mapper start,mapper serve,csi copy-identity".Split(','),
        .. "mon mkfs,osd mkfs,nbd mkfs,s3 mkfs".Split(','),
        "libvirt hold", // with 'thaw', a part of a snapshot's work that must need no monitor
        "libvirt thaw",
        "libvirt hook", // libvirt waits for it, also while the monitors are away
    ];

    // These start or stop daemons, or work on this machine's disks, and have to do so without a quorum.
    private static readonly string[] s_local =
    [
        .. "daemon,fault,store,mapper stop,node start,node stop,node maintenance,upgrade next".Split(','),
        .. "cluster up,cluster down,cluster shutdown,cluster readdress,cluster export".Split(','),
        .. "osd activate,osd deactivate,osd unlock".Split(','),
    ];

    private static readonly string[] s_secretFiles =
    [
        .. "--key-file --new-key-file --secret-file --target-secret-file --tls-key-file --credentials".Split(' '),
    ];

    private static readonly string[] s_neutral = ["--data", "--json", "--namespace"];

    /// <summary>The commands and groups that the rules name, each of which has to exist.</summary>
    internal static IEnumerable<string> Named => s_unrecorded.Concat(s_local);

    /// <summary>The entry for a command line, without its result; null if the command neither changes anything nor
    /// hands out keys.</summary>
    /// <param name="parsed">The command line.</param>
    /// <param name="reason">Why it has failed, which may quote a secret.</param>
    public static AuditEntry? Describe(ParseResult parsed, string reason = "")
    {
        var path = new List<string>();
        for (CommandResult at = parsed.CommandResult; at.Parent is CommandResult parent; at = parent)
        {
            path.Insert(0, at.Command.Name);
        }

        string action = string.Join(' ', path);
        OptionResult[] options =
        [
            .. parsed.CommandResult.Children.OfType<OptionResult>().Where(option => !option.Implicit),
        ];
        if (
            path.Count == 0
            || (parsed.CommandResult.Command is Verb { IsDaemon: true } && action != "bench")
            || !IsRecorded(action, path[^1], [.. options.Select(option => option.Option.Name)])
        )
        {
            return null;
        }

        // A volume's notes are its owner's business.
        string[] values =
        [
            .. from argument in parsed.CommandResult.Children.OfType<ArgumentResult>()
            let name = argument.Argument.Name
            from token in argument.Tokens
            select Show(name is "VALUE" && path[0] is "volume" ? "secret" : name, token.Value),
        ];
        IEnumerable<string> given =
            from option in options
            let name = option.Option.Name
            where name is not ("--data" or "--json")
            from value in option.Tokens.Select(token => "=" + Show(name, token.Value)).DefaultIfEmpty("")
            select name + value;
        if (path[0] is "store" && parsed.GetValue(CommonOptions.Data) is { } folder)
        {
            given = given.Append($"--data={ShellWord.Quote(folder)}"); // here it names the OSD, not the cluster
        }

        return new AuditEntry
        {
            Face = AuditText.CommandFace,
            Action = action,
            Subject = values.FirstOrDefault(""),
            Details = string.Join(' ', values.Skip(1).Concat(given)),
            Reason = reason,
        };

        string Show(string name, string value)
        {
            if (value.Length == 0 || !(AuditText.IsSecret(name) || IsMisplacedSecret(name, value)))
            {
                return ShellWord.Quote(value);
            }

            reason = reason.Replace(value, AuditText.Hidden, StringComparison.Ordinal);
            return AuditText.Hidden;
        }
    }

    /// <summary>Whether a command does its work also when no monitor answers.</summary>
    /// <param name="action">Its words, as in <c>daemon stop</c>.</param>
    public static bool IsLocal(string action) => IsAmong(action, s_local);

    // People type a secret in place of its file, and put passwords into addresses. The log itself takes those only out
    // of a well-formed URL.
    private static bool IsMisplacedSecret(string name, string value) =>
        name switch
        {
            "--smtp" => value.Contains('@', StringComparison.Ordinal),
            "--endpoint" or "URL" => value.LastIndexOf('@') is > 0 and var at
                && (!value[..at].Contains("://", StringComparison.Ordinal) || value[..at].Any(char.IsWhiteSpace)),
            _ => s_secretFiles.Contains(name) && value != "-" && !Path.Exists(value),
        };

    private static bool IsRecorded(string action, string verb, string[] options) =>
        action switch
        {
            "s3 user info" => true, // it prints the user's secret keys
            "target info" => options.Contains("--secrets"),
            "health crashes" => options.Contains("--acknowledge"),
            "store fsck" => options.Contains("--repair"),

            // These only show something unless an option says what to set.
            "volume qos" or "volume cache" or "target reservations" => options.Except(s_neutral).Any(),
            _ => !s_reads.Contains(verb) && !IsAmong(action, s_unrecorded),
        };

    private static bool IsAmong(string action, string[] commands) =>
        commands.Any(one => action == one || action.StartsWith(one + " ", StringComparison.Ordinal));
}
