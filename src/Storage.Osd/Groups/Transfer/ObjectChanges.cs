using Storage.Cluster;

namespace Storage.Osd;

/// <summary>
/// An OSD that was away has most of each object still. It gets what was written since, as far as the log tells which
/// bytes that may be, and takes the rest from the version that it has.
/// </summary>
/// <param name="state">The group's, with the log.</param>
internal sealed class ObjectChanges(GroupState state)
{
    private readonly List<TouchedRange> _touched = [];

    // What the writes between two versions of an object touched, the newest first: each entry names the version before
    // it. False where the log does not tell.
    private bool TryFollowBack(ObjectId id, PgVersion since, PgVersion to, List<TouchedRange> touched)
    {
        touched.Clear();
        if (since == PgVersion.Zero)
        {
            return false;
        }

        for (PgVersion at = to; at != since; )
        {
            if (
                at < since
                || state.Log.Find(at) is not { } entry
                || entry.Object != id
                || entry.Kind != LogEntryKind.Modify
                || entry.IsLost
            )
            {
                return false;
            }

            touched.Add(entry.Touched);
            at = entry.Prior;
        }

        return true;
    }

    /// <summary>What each write between two versions of an object touched; null where the log does not tell.</summary>
    public List<TouchedRange>? List(ObjectId id, PgVersion since, PgVersion to) =>
        TryFollowBack(id, since, to, _touched) ? [.. _touched] : null;

    /// <summary>What may have been written to an object after a version that a copy of it has; everything where the log
    /// does not tell.</summary>
    public TouchedRange TouchedSince(ObjectId id, PgVersion since, PgVersion to)
    {
        bool isKnown = TryFollowBack(id, since, to, _touched);
        TouchedRange all = isKnown ? TouchedRange.Nothing : TouchedRange.Everything;
        foreach (TouchedRange touched in _touched)
        {
            all = all.Union(touched);
        }

        return all;
    }
}
