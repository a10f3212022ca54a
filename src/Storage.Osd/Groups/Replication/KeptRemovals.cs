using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Whole copies usually keep nothing of what a write replaces, because a member that lacks the write has the old
/// object. That does not hold for the removal of an object that a member misses:
/// <list type="number">
/// <item>A and B remove the object, and fail before C has the entry. C has never had the object.</item>
/// <item>C goes on with its own log, in which the object exists.</item>
/// <item>A returns and undoes the entry. Nobody would have the object now.</item>
/// </list>
/// So A and B keep the object under another id until the entry can no longer be undone. Shards have their
/// <see cref="UndoLog"/> for this. Changes go into the group's transaction, which the caller submits.
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="store">Has a record of each kept object.</param>
internal sealed class KeptRemovals(IGroupEnvironment host, GroupState state, GroupStore store)
{
    /// <summary>Begins a record's key. The kept object's id follows, and the value is the entry's version.</summary>
    public const char Letter = 'K';

    private readonly List<Removal> _kept = [];

    private sealed record Removal(ObjectId Object, PgVersion Entry)
    {
        public ObjectId Holder => StoredIds.UndoOf(Object, Entry);
    }

    public int Count => _kept.Count;

    /// <summary>On the primary: whether the members have to keep the object of a new entry.</summary>
    public bool IsNeededFor(in PgLogEntry entry) =>
        state.RecoveryLacksRoom
        && state.Layout is null
        && entry is { IsLost: false, Object.Snapshot: ObjectId.NoSnapshot }
        && state.IsMissedByAnyone(entry.Object);

    /// <summary>Sets an object aside, ahead of the entry's own steps. <see cref="Add"/> follows if the store takes
    /// them.</summary>
    /// <returns>False if this copy does not have the object.</returns>
    public bool TrySave(in PgLogEntry entry)
    {
        if (state.Missing.ContainsKey(entry.Object) || store.VersionOf(entry.Object) != entry.Prior)
        {
            return false;
        }

        var removal = new Removal(entry.Object, entry.Version);
        store.Transaction.Move(state.Collection, removal.Object, state.Collection, removal.Holder);
        WriteRecord(removal);
        return true;
    }

    /// <summary>The store has a record of an object that an entry has removed.</summary>
    public void Add(ObjectId id, PgVersion entry) =>
        _kept.Add(new Removal(id.WithSnapshot(ObjectId.NoSnapshot), entry));

    /// <summary>All members have every entry up to this one: frees their objects, and submits that.</summary>
    public void OnCommitted(PgVersion version)
    {
        if (_kept.Count > 0)
        {
            PgVersion committed = version; // captured only here, so that a write without kept objects allocates nothing
            Free(removal => removal.Entry <= committed);
        }
    }

    /// <summary>Frees the objects of entries that a later interval has started with, and submits that.</summary>
    public void Tick()
    {
        if (_kept.Count > 0)
        {
            PgInfo info = state.Info;
            Free(removal =>
                removal.Entry.Epoch < info.LastUpdate.Epoch
                || (
                    removal.Entry.Epoch < info.LastEpochStarted
                    && info.LastEpochStarted == state.History.LastEpochStarted
                )
            );
        }
    }

    /// <summary>The entry that has removed an object in a version; null if that version is not kept.</summary>
    public PgVersion? EntryOf(ObjectId id, PgVersion version) => Find(id, version)?.Entry;

    /// <summary>Brings an object back, if it is kept in this version.</summary>
    public bool TryRestore(ObjectId id, PgVersion version)
    {
        if (Find(id, version) is not { } removal)
        {
            return false;
        }

        Restore(removal);
        return true;
    }

    /// <summary>Drops what is left of the entries after a version, which are out of the log.</summary>
    public void RemoveAfter(PgVersion version) => _kept.FindAll(removal => removal.Entry > version).ForEach(Drop);

    /// <summary>The copy forgets its log, and cannot tell which removals stand. The objects come back unless newer
    /// ones have their names, and backfill removes those that nobody needs.</summary>
    public void Reset()
    {
        _kept.FindAll(removal => store.VersionOf(removal.Object) <= removal.Entry).ForEach(Restore);
        RemoveAfter(PgVersion.Zero);
    }

    /// <summary>After a split: takes over the records of the objects that belong to this PG now.</summary>
    public void Inherit(KeptRemovals parent)
    {
        _kept.AddRange(parent._kept.Where(removal => state.Holds(removal.Object.Hash)));
        _kept.ForEach(WriteRecord);
    }

    /// <summary>After a split: forgets the objects that went to other PGs.</summary>
    public void KeepOwn() => _kept.FindAll(removal => !state.Holds(removal.Object.Hash)).ForEach(Forget);

    private Removal? Find(ObjectId id, PgVersion version) =>
        _kept.Find(removal => removal.Object == id && store.VersionOf(removal.Holder) == version);

    private void Free(Predicate<Removal> stands)
    {
        foreach (Removal removal in _kept.FindAll(stands))
        {
            Drop(removal);
            store.SubmitMeta();
        }
    }

    private void Restore(Removal removal)
    {
        CollectionId collection = state.Collection;
        host.Store.TryGetAttribute(collection, removal.Object, SnapSet.Attribute, out ReadOnlyMemory<byte> before);
        host.Store.TryGetAttribute(collection, removal.Holder, SnapSet.Attribute, out ReadOnlyMemory<byte> after);
        SnapshotIndex.Update(store.Transaction, collection, removal.Object, before.Span, after.Span);
        store.Transaction.Move(collection, removal.Holder, collection, removal.Object);
        Forget(removal);
    }

    private void Drop(Removal removal)
    {
        store.Transaction.Remove(state.Collection, removal.Holder);
        Forget(removal);
    }

    private void Forget(Removal removal)
    {
        store.Transaction.RemoveOmap(state.Collection, GroupStore.MetaObject, store.ObjectKey(Letter, removal.Holder));
        _kept.Remove(removal);
    }

    private void WriteRecord(Removal removal)
    {
        byte[] key = store.ObjectKey(Letter, removal.Holder);
        WireWriter value = host.Scratch();
        value.WriteVersion(removal.Entry);
        store.Transaction.SetOmap(state.Collection, GroupStore.MetaObject, key, value.ToArray());
    }
}
