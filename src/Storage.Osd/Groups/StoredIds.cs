using Storage.Cluster;

namespace Storage.Osd;

/// <summary>What the ids in a group's collection stand for.</summary>
internal static class StoredIds
{
    /// <summary>Snapshot number of live objects that are being received; never listed, never a client's.</summary>
    public const ulong ReceivingSnapshot = ulong.MaxValue;

    /// <summary>Added to the snapshot number of clones that are being received.</summary>
    public const ulong ReceivingClone = 1UL << 63;

    // Snapshot ids have 62 bits, so no clone that is being received has the second of these.
    private const ulong UndoOfEntry = 0b110UL << 61;
    private const ulong UndoOfTrim = 0b111UL << 61;

    /// <summary>The id of what undoes an entry in an erasure-coded PG. It has the object's hash, and so follows the
    /// object through splits.</summary>
    public static ObjectId UndoOf(ObjectId id, PgVersion entry) => id.WithSnapshot(UndoOfEntry | entry.Number);

    /// <summary>The id under which a trimmed clone lies until the trim cannot be undone any more.</summary>
    public static ObjectId UndoOfClone(ObjectId clone) => clone.WithSnapshot(UndoOfTrim | clone.Snapshot);

    /// <summary>Whether an id is an object or a clone of it.</summary>
    public static bool IsOf(ObjectId head, ObjectId? id) =>
        id is not null
        && id.Hash == head.Hash
        && id.Name.Length > 0
        && string.Equals(id.Name, head.Name, StringComparison.Ordinal);

    /// <summary>The id under which an object lies while its pieces arrive; never listed, never a client's.</summary>
    public static ObjectId ReceivingOf(ObjectId id) =>
        id.WithSnapshot(id.Snapshot == ObjectId.NoSnapshot ? ReceivingSnapshot : id.Snapshot | ReceivingClone);

    private static bool IsReceiving(ObjectId id) =>
        id.Snapshot == ReceivingSnapshot || (id.Snapshot != ObjectId.NoSnapshot && id.Snapshot >= ReceivingClone);

    /// <summary>Whether an object is a client's, or a clone of one: not the group's own record, nor a half that is
    /// arriving, nor an undo object.</summary>
    public static bool IsContent(ObjectId id) => id.Name.Length > 0 && !IsReceiving(id);
}
