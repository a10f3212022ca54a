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

    /// <summary>The form's fields, to send it again.</summary>
    public (string Name, string Value)[] Fields { get; private init; } = [];

    public bool WantsConfirmation { get; private init; }

    /// <summary>The arguments that are no options.</summary>
    public string[] Values { get; private init; } = [];

    public Privilege Needs => Button.NeedOf(string.Join(' ', Verb));

    /// <summary>The user has overruled a guard.</summary>
    public bool Insists => Options.Contains(Insist);

    private string[] Options { get; init; } = [];

    /// <exception cref="OperatorException">The form is none of ours.</exception>
    public static Change Of(IFormCollection form, bool takesFaults)
    {
        string verb = form["verb"].ToString();
        string pattern = Button.Find(verb, takesFaults).Pattern;
        ILookup<bool, string> words = pattern
            .TrimStart('!')
            .Split(' ', StringSplitOptions.RemoveEmptyEntries)
            .Where(word => !word.EndsWith('?') || form.ContainsKey(word[2..^1]))
            .Select(word => word.TrimEnd('?'))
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
            Options = options,
        };

    /// <summary>The value of an option that the button's pattern has, such as <c>size</c>.</summary>
    public string Option(string name) =>
        Options.First(option => option.StartsWith($"--{name}=", StringComparison.Ordinal)).Split('=', 2)[1];

    /// <summary>Whether the change has an option without a value, such as <c>read-only</c>.</summary>
    public bool Has(string flag) => Options.Contains($"--{flag}");

    /// <summary>As it would be typed.</summary>
    public override string ToString() => string.Join(' ', ["storage", .. Verb, .. Arguments.Select(ShellWord.Quote)]);

    private static string Beside(string other, string name) =>
        name.Length == 0 || name.Contains('/') ? name : other[..(other.LastIndexOf('/') + 1)] + name;

    [GeneratedRegex(@"\{([%+]?)(\w+)\}")]
    private static partial Regex Field();
}
