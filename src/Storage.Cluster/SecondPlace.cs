using System.Globalization;

namespace Storage.Cluster;

/// <summary>Where the small records on which volumes hang are kept a second time, so that they outlive the loss of one
/// PG. Clients write both places. OSDs only say when they cannot vouch for one.</summary>
public static class SecondPlace
{
    /// <summary>The attribute of a place that is whole and not older than it should be. A missing object lacks it too,
    /// and a PG that goes back to an older version of an object removes it. Its 8 bytes are drawn whenever a first
    /// place is made or restored.</summary>
    public const string VouchedAttribute = "vouched";

    private const string Suffix = ".second";

    /// <summary>The name of an object's second place. The lowest bit of a name's hash parts PGs in every pool that has
    /// at least two, before and after any split, and in each tier. The two names differ in that bit.</summary>
    public static string NameFor(string first) =>
        Choose(first, number => string.Create(CultureInfo.InvariantCulture, $"{first}{Suffix}{number}"));

    /// <summary>The first of some names whose hash differs from an object's in the lowest bit, which parts PGs at every
    /// number of them from two on.</summary>
    /// <param name="first">The object.</param>
    /// <param name="candidate">Gives a name for each number from 0.</param>
    public static string Choose(string first, Func<int, string> candidate)
    {
        uint hash = Placement.HashName(first);
        for (int number = 0; ; number++)
        {
            string name = candidate(number);
            if (((Placement.HashName(name) ^ hash) & 1) != 0)
            {
                return name;
            }
        }
    }

    /// <summary>The object whose second place has a name; any other name is returned as it is.</summary>
    public static string FirstOf(string name) =>
        name.LastIndexOf(Suffix, StringComparison.Ordinal) is > 0 and int at
        && name.Length <= ObjectId.LongestName / 4
        && NameFor(name[..at]) == name
            ? name[..at]
            : name;
}
