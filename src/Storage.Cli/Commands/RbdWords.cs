namespace Storage.Cli.Commands;

/// <summary>Takes the words of <c>rbd mirror</c> and <c>rbd group</c> as ours.</summary>
internal static class RbdWords
{
    private static readonly string[] s_withValue =
    [
        "--data",
        "--site-name",
        "--direction",
        "--address",
        "--every",
        "--promise",
        "--peer",
        "--limit",
        "--pool",
        "-p",
        "--image",
    ];

    /// <summary>Other command lines stay as they are.</summary>
    public static string[] Translate(string[] line)
    {
        List<string> words = [],
            options = [];
        string? pool = null,
            image = null;
        for (int i = 0; i < line.Length; i++)
        {
            string word = line[i];
            string? value = s_withValue.Contains(word) && i + 1 < line.Length ? line[++i] : null;
            if (value is not null && word is "--pool" or "-p" or "--image")
            {
                (word == "--image" ? ref image : ref pool) = value;
            }
            else
            {
                (word is ['-', _, ..] ? options : words).AddRange(value is null ? [word] : [word, value]);
            }
        }

        if (words is ["group", ..] && (pool ?? image) is null)
        {
            List<string> rest = [.. line];
            rest.Insert(rest.IndexOf("group"), "volume");
            return [.. rest];
        }

        string? named =
            image is not null ? $"{pool ?? "volumes"}/{image}"
            : pool is not null ? pool + "/"
            : null;
        return words is ["mirror", ..] && Translate(words[1..], named) is { } ours
            ? ["mirror", .. ours, .. options.Where(one => one != "--verbose")]
            : line;
    }

    private static string[]? Translate(List<string> words, string? named) =>
        (words, named) switch
        {
            (["pool", "peer", "bootstrap", "create", ..] and { Count: <= 5 }, _) => ["peer", "create"],
            (["pool", "peer", "bootstrap", "import", .., var token] and { Count: <= 6 }, _) =>
            [
                "peer",
                "import",
                token,
            ],
            (["pool", "enable", _, "image"] or ["pool", "info", _], null) => ["peer", "ls"], // all pools are ready
            (["pool", "enable", var pool, "pool"], null) => ["enable", pool + "/"],
            (["pool", var verb, var pool], null) => [verb, pool + "/"],
            (["image", "enable", var image, .. [] or ["snapshot"]], null) => ["enable", image, "--volume"],
            (["image" or "group", var verb, var name], null) => [verb, name],
            (["image" or "pool", var verb], not null) when named.EndsWith('/') == (words[0] == "pool") => [verb, named],
            (["snapshot", "schedule", "add", var interval], [.., not '/']) =>
            [
                "enable",
                named,
                "--volume",
                "--every",
                interval,
            ],
            _ => null,
        };
}
