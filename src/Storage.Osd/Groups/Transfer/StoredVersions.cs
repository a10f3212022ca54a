using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>Finds the versions that this OSD stores under an object's name, which are its clones and the live object,
/// and tells on which of them a copy that arrives may be built.</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="faults">Knows which copies cannot be trusted.</param>
internal sealed class StoredVersions(IGroupEnvironment host, GroupState state, ObjectFaults faults)
{
    private const int FirstPage = 16;

    /// <summary>Lists the versions, oldest first. Some of them may be absent or outdated.</summary>
    /// <param name="id">Any version of the object.</param>
    /// <param name="wait">If given, the metadata is fetched. The list is incomplete while that is pending.</param>
    public List<ObjectId> List(ObjectId id, FetchWait? wait = null)
    {
        if (state.Pool.SnapshotSequence == 0)
        {
            return [id];
        }

        ObjectId head = id.WithSnapshot(ObjectId.NoSnapshot);
        if (!state.Info.Covers(head) || state.Missing.ContainsKey(head))
        {
            return Search(head, wait);
        }

        if (wait is not null)
        {
            host.Store.Fetcher.FetchAttributes(state.Collection, head, wait);
        }

        SnapSet set = wait is { IsPending: true }
            ? SnapSet.Empty
            : SnapSet.ReadOrEmpty(host.Store, state.Collection, head);
        return [.. set.Clones.Select(clone => id.WithSnapshot(clone.Id)), head];
    }

    /// <summary>Fetches the list of an object's versions, and in a later round their attributes.</summary>
    public void Fetch(ObjectId id, FetchWait wait) =>
        List(id, wait).ForEach(version => host.Store.Fetcher.FetchAttributes(state.Collection, version, wait));

    /// <summary>The other versions that a sender may use as bases for an object.</summary>
    /// <param name="id">The object that is wanted.</param>
    /// <param name="clonesOnly">Leaves out the live object, which clients may change before the copy arrives.</param>
    public List<HeldVersion> ListBases(ObjectId id, bool clonesOnly) =>
        state.Map.Level < FormatLevel.SharedHistories
            ? []
            :
            [
                .. List(id)
                    .Where(other => other != id && !(clonesOnly && other.Snapshot == ObjectId.NoSnapshot))
                    .Select(other => new HeldVersion(other.Snapshot, faults.BaseVersionOf(other)))
                    .Where(held => CanBuild(id, held)),
            ];

    /// <summary>Whether a copy of an object may take blocks from a version.</summary>
    public bool CanBuild(ObjectId id, HeldVersion held)
    {
        ObjectId other = id.WithSnapshot(held.Snapshot);
        if (held.Version == PgVersion.Zero || faults.BaseVersionOf(other) != held.Version)
        {
            return false;
        }

        // A read finds a bad block in one version, which alone is marked. The other versions that share the block look
        // sound, and a repair that was built on them would have the bad block again.
        StoredSize bad =
            faults.BaseVersionOf(id) == PgVersion.Zero ? host.Store.Measure(state.Collection, id, other) : default;
        return bad.OwnBytes == bad.Bytes;
    }

    /// <summary>Counts the other versions of an arriving object that are here to stay.</summary>
    public int CountOthers(ObjectId id, PgVersion arriving) =>
        List(id)
            .Count(other =>
                other != id
                && !state.Missing.ContainsKey(other)
                && faults.BaseVersionOf(other) is var held
                && (other.Snapshot == ObjectId.NoSnapshot ? held >= arriving : held != PgVersion.Zero)
            );

    // Without a current live object there is no snapshot set that names the clones.
    private List<ObjectId> Search(ObjectId head, FetchWait? wait)
    {
        ObjectId first = head.WithSnapshot(0);
        for (int limit = FirstPage; ; limit *= 8)
        {
            var ids = new List<ObjectId>();
            if (wait is not null)
            {
                host.Store.Fetcher.FetchListing(state.Collection, first, limit, wait);
            }

            if (
                wait is { IsPending: true }
                || !host.Store.ListObjects(state.Collection, first, limit, ids)
                || ids[^1] >= head
            )
            {
                return ids.FindAll(id => id <= head && StoredIds.IsContent(id));
            }
        }
    }
}
