using Storage.Cluster;

namespace Storage.Osd;

/// <summary>
/// A write that removes an object or a clone needs nothing of it. So a member that misses it carries the write out like
/// any other, and misses it no more. Otherwise a full disk would have to recover what it is about to delete.
/// </summary>
/// <param name="state">The group's, with what members miss.</param>
/// <param name="store">Has the records of what is missing here.</param>
/// <param name="forget">Drops all that this OSD knows of an object's faults and of its half-received copy.</param>
internal sealed class MissedRemovals(GroupState state, GroupStore store, Action<ObjectId> forget)
{
    /// <summary>Finds what an entry removes although a member misses it, and adds the end of this OSD's records of that
    /// to the group's transaction. Memory stays as it is, because the store may refuse the write.</summary>
    public ObjectId[] Prepare(in PgLogEntry entry)
    {
        if (entry.IsLost || state.MissingCopies == 0)
        {
            return [];
        }

        ObjectId[] missed = state.IsMissedByAnyone(entry.Object) ? [entry.Object] : [];
        foreach (CloneEffect effect in entry.Clones)
        {
            if (
                effect.Kind == LogEntryKind.Delete
                && entry.Object.WithSnapshot(effect.Snapshot) is var clone
                && state.IsMissedByAnyone(clone)
            )
            {
                missed = [.. missed, clone];
            }
        }

        foreach (ObjectId id in missed)
        {
            store.Transaction.RemoveOmap(state.Collection, GroupStore.MetaObject, store.ObjectKey('M', id));
            store.Transaction.RemoveOmap(state.Collection, GroupStore.MetaObject, store.ObjectKey('B', id));
        }

        return missed;
    }

    /// <summary>The store has taken the write.</summary>
    /// <param name="missed">From <see cref="Prepare"/>.</param>
    public void Complete(ObjectId[] missed)
    {
        if (missed.Length == 0)
        {
            return;
        }

        foreach (ObjectId id in missed)
        {
            foreach (PeerState peer in state.Peers.Values)
            {
                peer.Missing.Remove(id);
                peer.Held.Remove(id);
                peer.Damaged.Remove(id);
            }

            forget(id);
        }

        store.PersistInfo();
        store.SubmitMeta();
    }
}
