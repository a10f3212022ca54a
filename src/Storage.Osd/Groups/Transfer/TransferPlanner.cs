using Storage.Cluster;
using Storage.Invariants;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// Decides which blocks of an object have to be sent. A block is left out if the object shares it with any version that
/// the receiver has already. So each block of a history travels once, in whatever order the versions are sent, and the
/// receiver's versions share what the sender's do. Of the rest, the receiver keeps what the log shows to be unchanged
/// since the outdated copy that it has.
/// </summary>
/// <param name="host">For options.</param>
/// <param name="state">The group's, with the log.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="changes">Reads the log.</param>
internal sealed class TransferPlanner(IGroupEnvironment host, GroupState state, GroupStore store, ObjectChanges changes)
{
    /// <summary>Plans the transfer of the version that this OSD has of an object.</summary>
    /// <param name="source">The object.</param>
    /// <param name="held">What the receiver has under the object's name.</param>
    public TransferPlan Plan(ITransferSource source, List<HeldVersion> held)
    {
        ObjectId id = source.Object;
        bool mayShare = state.Map.Level >= FormatLevel.SharedHistories;
        List<DataExtent> all = source.ListData(),
            data = all;
        var kept = new List<KeptRange>();

        // An overwrite keeps a block's tag. So an outdated shard may have the tags of a newer clone, and other bytes.
        bool isComparable = mayShare && !IsOutdated(id);
        List<HeldVersion> current = held.FindAll(other =>
            isComparable && other.Snapshot != id.Snapshot && IsHere(id.WithSnapshot(other.Snapshot), other.Version)
        );
        foreach (HeldVersion other in NearestFirst(current, id.Snapshot).TakeWhile(_ => data.Count > 0))
        {
            Keep(other, source.ListShared(id.WithSnapshot(other.Snapshot), data), RarePath.SharedBlocksKept);
        }

        foreach (HeldVersion older in held.Where(older => mayShare || older.Snapshot == id.Snapshot))
        {
            if (ListWrittenSince(source, older) is { } written)
            {
                Keep(older, ExtentLists.Subtract(data, written), RarePath.ChangesCopied);
            }
        }

        if (!mayShare && kept.Count > PushPiece.MostKept)
        {
            (kept, data) = ([], all); // older releases take kept ranges only with the first piece
        }

        Invariant.Holds(
            kept.Sum(range => range.Extent.Length) + data.Sum(range => range.Length) == all.Sum(range => range.Length),
            "a transfer leaves out data of its object"
        );
        kept.Sort((one, other) => one.Extent.Offset.CompareTo(other.Extent.Offset));
        bool passesOnCopies = source.ReadsOwnDisk && store.Unshared.Contains(id);
        return new TransferPlan(source.Size, kept, data, passesOnCopies ? 0 : current.Count);

        void Keep(HeldVersion from, List<DataExtent> ranges, RarePath path)
        {
            if (ranges.Count > 0)
            {
                host.Reached(path);
                kept.AddRange(ranges.Select(range => new KeptRange(from, range)));
                data = ExtentLists.Subtract(data, ranges);
            }
        }
    }

    // The two neighbours have nearly all that is shared, which leaves few blocks to compare with the others. Those
    // matter after a rollback.
    private static IEnumerable<HeldVersion> NearestFirst(List<HeldVersion> versions, ulong snapshot)
    {
        IEnumerable<HeldVersion> older = versions
            .Where(held => held.Snapshot < snapshot)
            .OrderByDescending(held => held.Snapshot);
        IEnumerable<HeldVersion> newer = versions
            .Where(held => held.Snapshot > snapshot)
            .OrderBy(held => held.Snapshot);
        return older.Index().Concat(newer.Index()).OrderBy(entry => entry.Index).Select(entry => entry.Item);
    }

    private bool IsHere(ObjectId id, PgVersion version) =>
        store.VersionOf(id) == version && !store.HasGarbledMap(id) && !IsOutdated(id);

    private bool IsOutdated(ObjectId id) =>
        !state.Info.Covers(id) || (state.Missing.TryGetValue(id, out PgVersion need) && need != store.VersionOf(id));

    // The blocks in which the object may differ from an earlier state of the live object; null if the log cannot tell.
    private List<DataExtent>? ListWrittenSince(ITransferSource source, HeldVersion older)
    {
        if (older.Snapshot != ObjectId.NoSnapshot)
        {
            return null;
        }

        ObjectId head = source.Object.WithSnapshot(ObjectId.NoSnapshot);
        PgVersion version = store.VersionOf(source.Object);
        if (older.Version >= version)
        {
            return null;
        }

        if (source.Object != head)
        {
            // A clone is what the live object was before the write that made it.
            if (state.Log.Find(version) is not { IsLost: false } made || made.Object != head)
            {
                return null;
            }

            version = made.Prior;
        }

        // One more read and write cost as much as a small gap between two ranges. But a gap that lies compressed on
        // the receiver's disk would take its space a second time.
        int gap = state.Pool.Compression == PoolCompression.None ? host.Options.RecoveryChunkBytes / 256 : 0;
        return changes.List(head, older.Version, version) is { } written
            ? ExtentLists.BlocksOf(written.Select(source.Translate), source.Size, gap)
            : null;
    }
}
