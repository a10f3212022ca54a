using Storage.Coding;

namespace Storage.S3Client.Credentials;

/// <summary>A <c>credentials</c> or <c>config</c> file of the AWS CLI, as people save it: in any encoding of
/// <see cref="UserText"/>, with any line ends, with quotes and comments, and with names in any case.</summary>
internal sealed class ProfileFile
{
    /// <summary>The section of the lines that stand before the first heading.</summary>
    internal const string NoHeading = "";

    private const int LongestFile = 1 << 20;

    private readonly Dictionary<string, Dictionary<string, string>> _sections = new(StringComparer.Ordinal);

    internal ProfileFile(ReadOnlyMemory<byte> content)
    {
        string section = NoHeading;
        (string Name, int Indent)? parent = null;
        foreach (string raw in UserText.Decode(content).Split('\r', '\n'))
        {
            string line = raw.Trim();
            int indent = raw.Length - raw.TrimStart().Length;
            if (line is ['[', ..] && line.IndexOf(']', StringComparison.Ordinal) is > 0 and var end)
            {
                section = HeadingOf(line[1..end]);
                parent = null;
            }
            else if (line is not (['#' or ';', ..]) && line.IndexOfAny(['=', ':']) is > 0 and var split)
            {
                string name = line[..split].Trim().ToLowerInvariant();
                name = name.StartsWith("export ", StringComparison.Ordinal) ? name[7..].Trim() : name;
                string value = line[(split + 1)..].Trim();

                // "s3 =" opens a group of indented lines, which become "s3.NAME".
                if (parent is { } group && indent > group.Indent)
                {
                    name = $"{group.Name}.{name}";
                }
                else
                {
                    parent = value.Length == 0 ? (name, indent) : null;
                }

                _sections.TryAdd(section, new Dictionary<string, string>(StringComparer.Ordinal));
                _sections[section][name] = name == "credential_process" ? value : Bare(value);
            }
        }
    }

    /// <summary>The sections that have settings; <c>[profile work]</c> is called <c>work</c>.</summary>
    internal IEnumerable<string> Sections => _sections.Keys;

    /// <summary>Reads a file; one that does not exist has no sections.</summary>
    /// <exception cref="StoreException">It exists and cannot be read.</exception>
    internal static ProfileFile Read(string path)
    {
        try
        {
            return new ProfileFile(Path.Exists(path) ? UserText.ReadFile(path, LongestFile) : default);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new StoreException($"{path} cannot be read: {error.Message}", error);
        }
    }

    /// <summary>A setting, by its name in lower case; null if it is missing or empty.</summary>
    internal string? Find(string section, string name) =>
        _sections.GetValueOrDefault(section)?.GetValueOrDefault(name) is { Length: > 0 } value ? value : null;

    private static string HeadingOf(string text) =>
        text.Split([' ', '\t'], 2, StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries) switch
        {
            ["profile", var name] => Bare(name),
            var words => string.Join(' ', words),
        };

    // A comment begins only behind white space, because secrets may hold '#' and ';'.
    private static string Bare(string value)
    {
        if (value is [('"' or '\'') and var quote, ..] && value.IndexOf(quote, 1) is > 0 and var end)
        {
            return value[1..end];
        }

        for (int i = 1; i < value.Length; i++)
        {
            if (value[i] is '#' or ';' && char.IsWhiteSpace(value[i - 1]))
            {
                return value[..i].TrimEnd();
            }
        }

        return value;
    }
}
