using Storage.Cluster;

namespace Storage.Osd;

/// <summary>How one kind of redundancy tells good members from bad ones.</summary>
internal interface IObjectComparison
{
    /// <summary>Finds what is wrong with one object.</summary>
    /// <param name="id">The object.</param>
    /// <param name="row">What each member has of it; null for nothing.</param>
    /// <param name="log">The version that the PG log names, if it knows the object.</param>
    /// <param name="trusted">An OSD that the operator trusts where nothing is certain, or none.</param>
    /// <returns>Null if all is right.</returns>
    ScrubFinding? Judge(ObjectId id, ScrubEntry?[] row, PgVersion? log, OsdId trusted);
}

/// <summary>Goes through the members' scrub maps of one range, object by object. Pure.</summary>
internal static class ScrubComparison
{
    /// <summary>Compares.</summary>
    /// <param name="copies">Each member's map of the same range, in order of OSD.</param>
    /// <param name="expected">What the PG log says of the objects that it knows: the version, Zero for deleted.</param>
    /// <param name="trusted">An OSD whose copy the operator trusts where none is certain, or none.</param>
    /// <param name="redundancy">Judges each object.</param>
    /// <returns>Objects with errors, in order.</returns>
    public static List<ScrubFinding> Compare(
        IReadOnlyList<(OsdId Osd, ScrubMap Map)> copies,
        IReadOnlyDictionary<ObjectId, PgVersion> expected,
        OsdId trusted,
        IObjectComparison redundancy
    )
    {
        var findings = new List<ScrubFinding>();
        var at = new int[copies.Count];
        var row = new ScrubEntry?[copies.Count];
        while (true)
        {
            ObjectId? next = null;
            for (int i = 0; i < copies.Count; i++)
            {
                List<ScrubEntry> entries = copies[i].Map.Entries;
                if (at[i] < entries.Count && (next is null || entries[at[i]].Object < next))
                {
                    next = entries[at[i]].Object;
                }
            }

            if (next is null)
            {
                break;
            }

            for (int i = 0; i < copies.Count; i++)
            {
                List<ScrubEntry> entries = copies[i].Map.Entries;
                row[i] = at[i] < entries.Count && entries[at[i]].Object == next ? entries[at[i]++] : null;
            }

            PgVersion? log = expected.TryGetValue(next, out PgVersion version) ? version : null;
            if (redundancy.Judge(next, row, log, trusted) is { } finding)
            {
                findings.Add(finding);
            }
        }

        // What the log has and no copy does.
        foreach ((ObjectId id, PgVersion version) in expected)
        {
            if (version != PgVersion.Zero && copies.All(copy => !Contains(copy.Map.Entries, id)))
            {
                findings.Add(
                    new ScrubFinding(
                        id,
                        OsdId.None,
                        version,
                        false,
                        false,
                        [.. copies.Select(copy => new BadCopy(copy.Osd, ScrubErrors.Missing | ScrubErrors.Log))]
                    )
                );
            }
        }

        findings.Sort(static (a, b) => a.Object.CompareTo(b.Object));
        return findings;
    }

    private static bool Contains(List<ScrubEntry> entries, ObjectId id)
    {
        int low = 0,
            high = entries.Count - 1;
        while (low <= high)
        {
            int middle = (low + high) >>> 1;
            int order = entries[middle].Object.CompareTo(id);
            if (order == 0)
            {
                return true;
            }

            (low, high) = order < 0 ? (middle + 1, high) : (low, middle - 1);
        }

        return false;
    }
}
