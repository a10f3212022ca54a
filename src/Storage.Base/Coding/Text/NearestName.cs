namespace Storage.Coding;

/// <summary>What somebody who mistyped a name may have meant.</summary>
public static class NearestName
{
    /// <summary>Finds the name that is most like another one.</summary>
    /// <param name="typed">What was written.</param>
    /// <param name="names">Names that there are.</param>
    /// <returns>The nearest one; null if none is near.</returns>
    public static string? Find(string typed, IEnumerable<string> names)
    {
        ArgumentNullException.ThrowIfNull(typed);
        if (typed.Length > 64)
        {
            return null;
        }

        // Of two that are as near, the one that lacks nothing of what was typed: letters are left out more often than
        // mistaken.
        string? nearest = names.MinBy(name => (Distance(name, typed), Keeps(name, typed) ? 0 : 1));
        int tolerance = Math.Max(typed.Length > 4 ? 3 : 1, typed.Length / 3);
        return nearest is not null && Distance(nearest, typed) <= tolerance ? nearest : null;
    }

    /// <summary>The end of a complaint about a name that there is not.</summary>
    /// <param name="typed">What was written.</param>
    /// <param name="names">Names that there are.</param>
    /// <returns>The nearest one, or all of them if none is near.</returns>
    public static string Suggest(string typed, IEnumerable<string> names)
    {
        string[] all = [.. names];
        string hint = Hint(typed, all);
        return hint.Length > 0 ? hint : $"; there are {string.Join(", ", all)}";
    }

    /// <summary>As <see cref="Suggest"/>, where there may be too many names to list.</summary>
    /// <param name="typed">What was written.</param>
    /// <param name="names">Names that there are.</param>
    /// <returns>The nearest one, or an empty text if none is near.</returns>
    public static string Hint(string typed, IEnumerable<string> names) =>
        Find(typed, names) is { } nearest ? $"; did you mean '{nearest}'?" : "";

    private static bool Keeps(string name, string typed)
    {
        int found = 0;
        foreach (char letter in name)
        {
            found += found < typed.Length && typed[found] == letter ? 1 : 0;
        }

        return found == typed.Length;
    }

    // Letters to put in, take out, replace, or swap with their neighbour.
    private static int Distance(string a, string b)
    {
        int[][] steps = [.. Enumerable.Range(0, a.Length + 1).Select(_ => new int[b.Length + 1])];
        for (int i = 0; i <= a.Length; i++)
        {
            for (int j = 0; j <= b.Length; j++)
            {
                steps[i][j] =
                    i == 0 || j == 0
                        ? i + j
                        : Math.Min(
                            Math.Min(steps[i - 1][j], steps[i][j - 1]) + 1,
                            steps[i - 1][j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1)
                        );
                if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                {
                    steps[i][j] = Math.Min(steps[i][j], steps[i - 2][j - 2] + 1);
                }
            }
        }

        return steps[a.Length][b.Length];
    }
}
