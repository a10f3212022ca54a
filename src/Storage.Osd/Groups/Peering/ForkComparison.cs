using Storage.Cluster;

namespace Storage.Osd;

/// <summary>
/// Compares the primary's objects with those of a copy that has writes which the PG forgot. An object and its clones
/// count as one. What only the forgotten writes have changed is adopted. What the PG has changed too stays as it is,
/// because a late write must not land on a newer one, and is named.
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The primary's, with the log that counts.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="theirs">The other copy.</param>
/// <param name="fork">The last write that both sides account for.</param>
internal sealed class ForkComparison(
    IGroupEnvironment host,
    GroupState state,
    GroupStore store,
    VersionListing theirs,
    PgVersion fork
)
{
    // The entries go into one transaction and one message, as those of the longest log do.
    private const int LogsAtOnce = 8;

    private readonly PgInfo _source = theirs.Source.Info;

    /// <summary>The log entries that adopt objects.</summary>
    public List<PgLogEntry> Entries { get; } = [];

    /// <summary>The objects that both sides have changed.</summary>
    public List<ObjectId> Outdated { get; } = [];

    /// <summary>Compares, up to the most entries that one interval may begin with.</summary>
    /// <returns>False if objects are left for another interval.</returns>
    public bool Run()
    {
        var own = new List<ObjectId>();
        host.Store.ListObjects(state.Collection, null, int.MaxValue, own);
        HashSet<ObjectId> ours =
        [
            .. own.Concat(state.Missing.Keys).Where(id => StoredIds.IsContent(id) && state.Holds(id.Hash)),
        ];
        ILookup<ObjectId, PgLogEntry> written = state
            .Log.Since(fork, state.Info.LogTail)
            .Entries.Where(entry => !entry.IsAdopted && IsNew(entry.Version))
            .ToLookup(entry => HeadOf(entry.Object));
        foreach (IGrouping<ObjectId, ObjectId> ids in ours.Union(theirs.Versions.Keys).Order().GroupBy(HeadOf))
        {
            // Only these need their versions read from the disk.
            bool mayDiffer = ids.Any(id => TheirsOf(id) > fork || TheirsOf(id) == PgVersion.Zero);
            if (mayDiffer && !VolumeObjects.IsSignOfLife(ids.Key.Name))
            {
                if (Entries.Count >= host.Options.LogEntries * LogsAtOnce)
                {
                    return false;
                }

                Compare(ids.Key, [.. ids], [.. written[ids.Key]]);
            }
        }

        return true;
    }

    private static ObjectId HeadOf(ObjectId id) => id.WithSnapshot(ObjectId.NoSnapshot);

    private PgVersion TheirsOf(ObjectId id) => theirs.Versions.GetValueOrDefault(id);

    // Written in an interval that the other copy has not seen.
    private bool IsNew(PgVersion version) => version.Epoch > _source.LastEpochStarted;

    private void Compare(ObjectId head, ObjectId[] ids, PgLogEntry[] written)
    {
        (ObjectId Id, PgVersion Ours, PgVersion Theirs)[] all = Array.ConvertAll(ids, id =>
            (id, store.LoggedVersionOf(id), TheirsOf(id))
        );
        var forgotten = Array.FindAll(all, one => IsForgotten(one.Id, one.Ours, one.Theirs, written));
        bool isChangedHere =
            written.Length > 0
            || Array.Exists(all, one => IsNew(one.Ours) || (one.Ours == PgVersion.Zero && one.Theirs <= fork));
        if (!isChangedHere)
        {
            foreach ((ObjectId id, PgVersion prior, PgVersion version) in forgotten)
            {
                PgVersion next = new(state.Interval, state.NextVersion.Number + (ulong)Entries.Count);
                Entries.Add(PgLogEntry.Adopting(next, id, prior, version));
            }
        }
        else if (Array.Exists(forgotten, one => one.Id != head || one.Ours != PgVersion.Zero))
        {
            Outdated.Add(head); // a later removal would have ended the live object in any case, but not its clones
        }
    }

    private bool IsForgotten(ObjectId id, PgVersion ours, PgVersion other, PgLogEntry[] written) =>
        other != PgVersion.Zero
            ? other > fork && (other > ours || IsNew(ours))
            : _source.Covers(id) && (IsNew(ours) ? WasThereAtFork(id, written) : ours <= _source.LastUpdate);

    // The other copy has removed an object that was written here, unless it was also made here.
    private bool WasThereAtFork(ObjectId id, PgLogEntry[] written) =>
        written is [var first, ..]
        && first.Object == id
        && first.Prior != PgVersion.Zero
        && first.Prior <= _source.LastUpdate
        && !Array.Exists(written, entry => entry.Kind == LogEntryKind.Delete);
}
