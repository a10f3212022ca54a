using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Http;
using Storage.Coding;

namespace Storage.Dashboard;

/// <summary>What a form asks for, as a command of <c>storage</c>. So the dashboard has the command line's guards and
/// words, and no way of its own to change anything.</summary>
/// <param name="Verb">The command's name.</param>
/// <param name="Arguments">What follows it.</param>
internal sealed partial record Change(string[] Verb, string[] Arguments)
{
    /// <summary>The option by which guards are overruled.</summary>
    public const string Insist = "--yes-i-really-mean-it";

    private const int LongestValue = 1024;

    // {name} is a field of the form. With '!' the operator is asked first. Commands without a pattern have no form.
    private static readonly Dictionary<string, (Privilege Needs, string? Pattern)> s_commands = new()
    {
        ["osd out"] = (Privilege.Cluster, "!{osd}"),
        ["osd in"] = (Privilege.Cluster, "{osd}"),
        ["osd identify"] = (Privilege.Cluster, "{osd}"),
        ["osd safe-to-destroy"] = (Privilege.Cluster, "{osd}"),
        ["gateway rm"] = (Privilege.Cluster, "!{gateway}"),
        ["pg deep-scrub"] = (Privilege.Cluster, "{pg}"),
        ["pg repair"] = (Privilege.Cluster, "!{pg}"),
        ["volume create"] = (Privilege.Volumes, "{name} --size={size}"),
        ["volume resize"] = (Privilege.Volumes, "{volume} --size={size}"),
        ["volume rm"] = (Privilege.Volumes, "!{volume} --with-snapshots"),
        ["volume clone"] = (Privilege.Volumes, "{snapshot} {+name}"),
        ["volume snapshot create"] = (Privilege.Volumes, "{volume}@{name}"),
        ["volume snapshot rm"] = (Privilege.Volumes, "!{snapshot}"),
        ["volume snapshot rollback"] = (Privilege.Volumes, "!{snapshot}"),
        ["volume trash restore"] = (Privilege.Volumes, "{volume}"),
        ["volume trash purge"] = (Privilege.Volumes, "!{volume}"),
        ["prove volume"] = (Privilege.Cluster, "{volume} --now"),
        ["prove bucket"] = (Privilege.Cluster, "{bucket} --now"),
        ["s3 bucket create"] = (Privilege.Buckets, "{name} --owner={owner}"),
        ["s3 bucket rm"] = (Privilege.Buckets, "!{bucket}"),
        ["s3 bucket recount"] = (Privilege.Buckets, "{bucket}"),
        ["s3 bucket rm-object"] = (Privilege.Buckets, "!{bucket} {%key}"),
        ["s3 user create"] = (Privilege.Admin, "{name}"),
        ["s3 user info"] = (Privilege.Admin, "{name}"),
        ["s3 user rm"] = (Privilege.Admin, "!{name}"),
        ["dashboard user"] = (Privilege.Admin, "!{name} --role={role}"),
        ["auth caps"] = (Privilege.Admin, "!{name} --allow={allow}"),
        ["auth rm"] = (Privilege.Admin, "!{name}"),
        ["config set"] = (Privilege.Admin, "{who} {key} {value}"),
        ["config reset"] = (Privilege.Admin, "{who} {key}"),
        ["health mute"] = (Privilege.Cluster, "{code} --for={time}"),
        ["health unmute"] = (Privilege.Cluster, "{code}"),
        ["volume export"] = (Privilege.Volumes, null),
        ["volume import"] = (Privilege.Volumes, null),
    };

    // These need Privilege.Admin.
    private static readonly Dictionary<string, string> s_faults = new()
    {
        ["daemon kill"] = "!{daemon}",
        ["daemon start"] = "{daemon}",
        ["fault pause"] = "!{daemon} --for=30s",
        ["fault cut"] = "!{daemon} --from-all --for=30s",
        ["fault heal"] = "",
        ["fault run"] = "!{%scenario}",
        ["simulate"] = "--seed={seed}",
    };

    /// <summary>The form's fields, to send it again.</summary>
    public (string Name, string Value)[] Fields { get; private init; } = [];

    public bool WantsConfirmation { get; private init; }

    /// <summary>The arguments that are no options.</summary>
    public string[] Values { get; private init; } = [];

    public Privilege Needs => NeedOf(string.Join(' ', Verb));

    /// <summary>What a command needs; one that the table lacks is for administrators.</summary>
    public static Privilege NeedOf(string verb) =>
        s_commands.TryGetValue(verb, out var command) ? command.Needs : Privilege.Admin;

    /// <exception cref="OperatorException">The form is none of ours.</exception>
    public static Change Of(IFormCollection form, bool takesFaults)
    {
        string verb = form["verb"].ToString();
        string pattern = s_commands.GetValueOrDefault(verb).Pattern
            ?? (takesFaults ? s_faults.GetValueOrDefault(verb) : null)
            ?? throw new OperatorException("the dashboard has no such command.");
        ILookup<bool, string> words = pattern
            .TrimStart('!')
            .Split(' ', StringSplitOptions.RemoveEmptyEntries)
            .ToLookup(word => word[0] == '-', word => Field().Replace(word, Fill));
        return Of(
            verb,
            [.. words[false]],
            [.. words[true], .. form.ContainsKey("insist") ? [Insist] : Array.Empty<string>()]
        ) with
        {
            Fields = [.. form.Select(field => (field.Key, field.Value.ToString()))],
            WantsConfirmation = pattern.StartsWith('!') && !form.ContainsKey("confirmed"),
        };

        // {%name} comes percent-encoded and is taken as it is: browsers change line ends in fields.
        // {+name} names a volume in the pool and namespace of the snapshot, unless it has a pool of its own.
        string Fill(Match field)
        {
            string name = field.Groups[2].Value,
                text = form[name].ToString();
            string value = field.Groups[1].Value switch
            {
                "%" => Uri.UnescapeDataString(text),
                "+" => Beside(form["snapshot"].ToString().Trim(), text.Trim()),
                _ => text.Trim(),
            };
            return value.Length is > 0 and <= LongestValue && !value.Contains('\0')
                ? value
                : throw new OperatorException($"'{name}' takes 1 to {LongestValue} characters.");
        }
    }

    /// <summary>Values are never taken for options.</summary>
    public static Change Of(string verb, string[] values, params string[] options) =>
        new(
            verb.Split(' '),
            values.Any(value => value is ['-' or '/', _, ..]) ? [.. options, "--", .. values] : [.. values, .. options]
        )
        {
            Values = values,
        };

    /// <summary>As it would be typed.</summary>
    public override string ToString() => string.Join(' ', ["storage", .. Verb, .. Arguments.Select(Show.Quote)]);

    private static string Beside(string other, string name) =>
        name.Length == 0 || name.Contains('/') ? name : other[..(other.LastIndexOf('/') + 1)] + name;

    [GeneratedRegex(@"\{([%+]?)(\w+)\}")]
    private static partial Regex Field();
}
