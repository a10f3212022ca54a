using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>Writes one of the <see cref="LossMarks"/> into an object, as a write of the PG's own.</summary>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="writable">Tells which objects may change.</param>
/// <param name="writer">Replicates the marks.</param>
internal sealed class MarkWriter(GroupState state, GroupStore store, WriteGate writable, IEntryWriter writer)
{
    /// <summary>Changes attributes of an object that exists; false if it cannot be written now.</summary>
    public bool TryChange(ObjectId id, Action<Transaction, ObjectId> change)
    {
        if (!state.CanWrite || !writable.IsOpen(id) || writable.IsGathered(id))
        {
            return false;
        }

        InFlightWrite write = writer.Rent();
        write.Entry = new PgLogEntry(state.NextVersion, store.VersionOf(id), id, LogEntryKind.Modify, default, [], []);
        change(write.Transaction, id);
        store.SetVersion(write.Transaction, id, state.NextVersion);
        if (writer.TryCommit(write, 0, 0, null))
        {
            return true;
        }

        writer.Recycle(write);
        return false;
    }
}
