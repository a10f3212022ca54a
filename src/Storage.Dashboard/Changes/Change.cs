using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Http;
using Storage.Coding;

namespace Storage.Dashboard;

/// <summary>What a form asks for, in the words of the command of <c>storage</c> that does the same. The user and the
/// cluster's log see that command; a <see cref="Button"/> does the work.</summary>
/// <param name="Verb">The command's name.</param>
/// <param name="Arguments">What follows it.</param>
internal sealed partial record Change(string[] Verb, string[] Arguments)
{
    /// <summary>The option by which guards are overruled.</summary>
    public const string Insist = "--yes-i-really-mean-it";

    private const int LongestValue = 1024;
    private const int LongestDocument = 32 << 10;
    private const int MostSubjects = 100;

    /// <summary>The form's fields, to send it again.</summary>
    public (string Name, string Value)[] Fields { get; private init; } = [];

    public bool WantsConfirmation { get; private init; }

    /// <summary>The arguments that are no options.</summary>
    public string[] Values { get; private init; } = [];

    public Privilege Needs => Button.NeedOf(string.Join(' ', Verb));

    /// <summary>The user has overruled a guard.</summary>
    public bool Insists => Options.Contains(Insist);

    /// <summary>The commands that it consists of, in order: one, or one for each row that the user has ticked.
    /// </summary>
    public IReadOnlyList<Change> Steps => Several ?? [this];

    private string[] Options { get; init; } = [];

    private Change[]? Several { get; init; }

    /// <exception cref="OperatorException">The form is none of ours.</exception>
    public static Change Of(IFormCollection form, bool takesFaults)
    {
        var button = Button.Find(form["verb"].ToString(), takesFaults);
        Change[] steps = [.. SubjectsOf(button, form).Select(subject => Fill(button, form, subject))];
        return Of(button.Command, [.. steps.SelectMany(step => step.Values)], steps[0].Options) with
        {
            Several = steps.Length > 1 && !button.TakesList ? steps : null,
            Fields = [.. form.SelectMany(field => field.Value.Select(value => (field.Key, value ?? "")))],
            WantsConfirmation = button.Pattern.StartsWith('!') && !form.ContainsKey("confirmed"),
        };
    }

    /// <summary>Values are never taken for options.</summary>
    public static Change Of(string verb, string[] values, params string[] options) =>
        new(
            verb.Split(' '),
            values.Any(value => value is ['-' or '/', _, ..]) ? [.. options, "--", .. values] : [.. values, .. options]
        )
        {
            Values = values,
            Options = options,
        };

    /// <summary>The value of an option that the button's pattern has, such as <c>size</c>.</summary>
    public string Option(string name) => FindOption(name) ?? throw new OperatorException($"--{name} is missing.");

    /// <summary>The value of an option that the user may leave out; null then.</summary>
    public string? FindOption(string name) =>
        Options.FirstOrDefault(option => option.StartsWith($"--{name}=", StringComparison.Ordinal))?.Split('=', 2)[1];

    /// <summary>The value of such an option as a count of some units, such as days.</summary>
    public int? FindCount(string name, string units) =>
        FindOption(name) is { } text ? (int)Math.Min(Amount.ParseCount(text, units), int.MaxValue) : null;

    /// <summary>The certificates that were pasted for <c>--ca-pem</c>; empty for none.</summary>
    /// <exception cref="OperatorException">The text is something else.</exception>
    public string FindAuthorities()
    {
        try
        {
            return Security.OutsideTrust.Check(FindOption("ca-pem") ?? "", "the field 'Private authority'");
        }
        catch (FormatException e)
        {
            throw new OperatorException(e.Message + ".", e);
        }
    }

    /// <summary>Whether the change has an option without a value, such as <c>read-only</c>.</summary>
    public bool Has(string flag) => Options.Contains($"--{flag}");

    /// <summary>Its arguments as they would be typed, without secrets.</summary>
    public IEnumerable<string> ShownArguments => Arguments.Select(Show).Where(word => word.Length > 0);

    /// <summary>What <c>storage rehearse</c> would be given to forecast it.</summary>
    public string RehearsalWords =>
        Verb switch
        {
            ["node", "maintenance", "enter"] => $"stop host {Values[0]}",
            ["node", "rm"] => $"drain host {Values[0]}",
            _ => string.Join(' ', [.. Verb, .. Values])
                + (FindOption("failure-domain") is { } domain ? $" --failure-domain={domain}" : "")
                + (Has("now") ? " --now" : ""),
        };

    /// <summary>As it would be typed, with a line for each step.</summary>
    public override string ToString() =>
        Several is null
            ? string.Join(' ', ["storage", .. Verb, .. ShownArguments])
            : string.Join('\n', Several.Select(step => step.ToString()));

    /// <summary>The same for the cluster's log, which viewers read too.</summary>
    public string ToPublicString() =>
        Button.HidesArguments(string.Join(' ', Verb))
            ? string.Join(' ', ["storage", .. Verb, ShellWord.Quote(Values[0]), "…"])
            : ToString();

    private string Show(string argument) =>
        Options.Contains(argument) && argument.Split('=', 2) is [var name, _]
            ? Button.FindTyped(string.Join(' ', Verb), name)
                ?? (
                    Rpc.Admin.AuditText.IsSecret(name)
                        ? $"{name}={Rpc.Admin.AuditText.Hidden}"
                        : ShellWord.Quote(argument)
                )
            : ShellWord.Quote(argument);

    private static string[] SubjectsOf(Button button, IFormCollection form)
    {
        if (Field().Matches(button.Pattern).FirstOrDefault(field => field.Groups["several"].Success) is not { } list)
        {
            return [""];
        }

        string[] subjects = [.. form[list.Groups["name"].Value].OfType<string>().Distinct()];
        return subjects.Length is > 0 and <= MostSubjects
            ? subjects
            : throw new OperatorException($"tick 1 to {MostSubjects} rows of the list, and press the button again.");
    }

    private static Change Fill(Button button, IFormCollection form, string subject)
    {
        ILookup<bool, string> words = button
            .Pattern.TrimStart('!')
            .Split(' ', StringSplitOptions.RemoveEmptyEntries)
            .Where(word => !word.EndsWith('?') || IsGiven(word))
            .Select(word => word.TrimEnd('?'))
            .ToLookup(word => word[0] == '-', word => Field().Replace(word, ValueOf));
        return Of(
            button.Command,
            [.. words[false]],
            [.. words[true], .. form.ContainsKey("insist") ? [Insist] : Array.Empty<string>()]
        );

        bool IsGiven(string word) =>
            Field().Match(word) is { Success: true } field
                ? form[field.Groups["name"].Value].ToString() is var text
                    && (field.Groups["kind"].Value == "=" ? text : text.Trim()).Length > 0
                : form.ContainsKey(word[2..^1]);

        // {%name} comes percent-encoded and is taken as it is: browsers change line ends in fields.
        // {+name} names a volume in the pool and namespace of the form's snapshot, backup, volume or place, unless it
        // has a pool of its own. {#name} is a document, {=name} keeps its spaces, and {name|word} is that word if
        // the field is empty.
        string ValueOf(Match field)
        {
            string name = field.Groups["name"].Value;
            string text = field.Groups["several"].Success ? subject : form[name].ToString();
            string value = field.Groups["kind"].Value switch
            {
                "%" => Uri.UnescapeDataString(text),
                "=" => text,
                "+" => Beside($"{form["snapshot"]}{form["backup"]}{form["volume"]}{form["place"]}".Trim(), text.Trim()),
                _ => text.Trim() is { Length: > 0 } typed ? typed : field.Groups["otherwise"].Value,
            };
            int longest = field.Groups["kind"].Value == "#" ? LongestDocument : LongestValue;
            return value.Length > 0 && value.Length <= longest && !value.Contains('\0')
                ? value
                : throw new OperatorException($"'{name}' takes 1 to {longest} characters.");
        }
    }

    private static string Beside(string other, string name) =>
        name.Length == 0 || name.Contains('/') ? name : other[..(other.LastIndexOf('/') + 1)] + name;

    [GeneratedRegex(@"\{(?<several>\*)?(?<kind>[%+#=]?)(?<name>\w+)(\|(?<otherwise>\w+))?\}")]
    private static partial Regex Field();
}
