namespace Storage.Cli.Commands;

/// <summary>Released names of commands that have another one now. They keep working, and no help lists them.</summary>
internal static class FormerNames
{
    /// <summary>Each former name with the present one; of two that begin alike, the longer stands first.</summary>
    public static IReadOnlyList<(string Former, string Present)> All { get; } =
    [
        ("cluster finish-upgrade", "upgrade finish"),
        ("config help", "config explain"),
        ("config rm", "config reset"),
        ("daemons", "daemon ls"),
        ("fault list", "fault ls"),
        ("health help", "health explain"),
        ("osd crush remove", "crush rm"),
        ("osd crush tree", "osd tree"),
        ("osd crush", "crush"),
        ("osd remove", "osd rm"),
        ("pool tier rm", "pool tier drain"),
        ("store list", "store ls"),
        ("target show", "target info"),
        ("volume lock show", "volume lock info"),
    ];

    /// <summary>Puts the present name in place of a former one. Other command lines stay as they are.</summary>
    public static IReadOnlyList<string> Translate(IReadOnlyList<string> line)
    {
        // The options of all commands may stand before a command's words, and between them.
        List<int> places = [];
        for (int i = 0; i < line.Count && line[i] != "--"; i++)
        {
            if (line[i] == CommonOptions.Data.Name)
            {
                i++;
            }
            else if (line[i] is not ['-', ..])
            {
                places.Add(i);
            }
        }

        foreach ((string former, string present) in All)
        {
            string[] words = former.Split(' ');
            if (places.Take(words.Length).Select(place => line[place]).SequenceEqual(words))
            {
                int last = places[words.Length - 1];
                IEnumerable<string> before = line.Take(last).Where((_, place) => !places.Contains(place));
                return [.. before, .. present.Split(' '), .. line.Skip(last + 1)];
            }
        }

        return line;
    }
}
