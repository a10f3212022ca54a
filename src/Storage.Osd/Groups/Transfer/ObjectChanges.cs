using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// An OSD that was away has most of each object still. It gets what was written since, as far as the log tells which
/// bytes that may be, and takes the rest from the version that it has.
/// </summary>
/// <param name="host">For options.</param>
/// <param name="state">The group's, with the log.</param>
internal sealed class ObjectChanges(IGroupEnvironment host, GroupState state)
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

    /// <summary>Which bytes of an object may differ between two versions of it: whole blocks, in order, apart from each
    /// other. False where the log does not tell, or where it is most of the object. In an erasure-coded PG the size
    /// and the ranges are those of the shard.</summary>
    public bool TryFind(ObjectId id, PgVersion since, PgVersion to, long size, int shard, List<DataExtent> changed)
    {
        changed.Clear();
        if (since == to || !TryFollowBack(id, since, to, _touched))
        {
            return false;
        }

        for (int i = 0; i < _touched.Count; i++)
        {
            TouchedRange touched = state.Layout is { } layout ? _touched[i].InShard(layout, shard) : _touched[i];
            if (!touched.IsEmpty && touched.From < size)
            {
                long from = touched.From / StoreLimits.BlockSize * StoreLimits.BlockSize;
                long blocks = (Math.Min(touched.To, size) - from + StoreLimits.BlockSize - 1) / StoreLimits.BlockSize;
                changed.Add(new DataExtent(from, Math.Min(blocks * StoreLimits.BlockSize, size - from)));
            }
        }

        Unite(changed, host.Options.RecoveryChunkBytes / 256);
        long bytes = 0;
        foreach (DataExtent extent in changed)
        {
            bytes += extent.Length;
        }

        return bytes <= size / 4 * 3;
    }

    // Ranges that lie close together go as one: a read and a write more cost as much as the bytes between them.
    private static void Unite(List<DataExtent> extents, long near)
    {
        extents.Sort((a, b) => a.Offset.CompareTo(b.Offset));
        int kept = 0;
        for (int i = 1; i < extents.Count; i++)
        {
            DataExtent last = extents[kept],
                next = extents[i];
            if (next.Offset <= last.Offset + last.Length + near)
            {
                extents[kept] = last with { Length = Math.Max(last.Length, next.Offset + next.Length - last.Offset) };
            }
            else
            {
                extents[++kept] = next;
            }
        }

        extents.RemoveRange(Math.Min(kept + 1, extents.Count), Math.Max(0, extents.Count - kept - 1));
    }
}
