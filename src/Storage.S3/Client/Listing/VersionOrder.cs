namespace Storage.S3Client.Listing;

/// <summary>Orders the versions of one key. The listing's order and <c>IsLatest</c> count, not the times: Ceph before
/// Reef renews a version's time whenever its tags or its access control list are set.</summary>
internal static class VersionOrder
{
    /// <summary>Takes the versions in the order of the listing, and puts the current one first.</summary>
    internal static ListedVersion[] NewestFirst(ListedVersion[] listed)
    {
        int changesOfKind = listed.Skip(1).Where((one, before) => one.IsMarker != listed[before].IsMarker).Count();
        return [.. (changesOfKind == 1 ? Merge(listed) : listed).OrderBy(one => !one.IsLatest)];
    }

    // Some stores list versions and delete markers apart. Each kind is in order then, and only the times tell how the
    // two interleave.
    private static ListedVersion[] Merge(ListedVersion[] listed)
    {
        var first = new Queue<ListedVersion>(listed.Where(one => one.IsMarker == listed[0].IsMarker));
        var second = new Queue<ListedVersion>(listed.Skip(first.Count));
        var merged = new List<ListedVersion>(listed.Length);
        while (first.Count > 0 && second.Count > 0)
        {
            merged.Add(second.Peek().Modified > first.Peek().Modified ? second.Dequeue() : first.Dequeue());
        }

        return [.. merged, .. first, .. second];
    }
}
