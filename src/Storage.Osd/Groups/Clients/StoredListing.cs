using System.Text;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What the group stores, by name. Objects lie in the order of their reversed hashes, of which a group holds one run:
/// an answer says where the next group's run begins, so that whoever goes on from there misses nothing, however groups
/// are split meanwhile. An object that is removed between two pages, in the middle of its versions, leaves a clone that
/// was not there for the first page: so the names alone include what marks its place. In a pool with
/// tiers they also include stubs and arriving copies, which count as no object when a client asks for what is live.
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="snapshots">Tells which clones an object has.</param>
/// <param name="usage">What volumes take.</param>
internal sealed class StoredListing(
    IGroupEnvironment host,
    GroupState state,
    SnapshotClones snapshots,
    UsageCounters usage
)
{
    private const int MostLookedAt = 4096;
    private const int MostMeasured = 256; // their block maps are read, perhaps from the disk

    private readonly List<ObjectId> _listed = [];

    /// <summary>Answers with the names from some object on, and where to go on from.</summary>
    public ResultCode List(in OperationStep step, WireWriter reply)
    {
        if (step.Length < 1 || step.Key.IsEmpty || MetadataReads.ReadCursor(step.Key) is not { } from)
        {
            return ResultCode.Invalid;
        }

        if ((step.Offset & VolumeSums.Flag) != 0)
        {
            return ListSums(in step, reply);
        }

        bool measures = (step.Offset & OperationStep.MeasuresStored) != 0;
        bool knowsStubs = (step.Offset & OperationStep.KnowsStubs) != 0;
        if (measures && !knowsStubs && state.Pool.Tiering is { HasSeveral: true })
        {
            return ResultCode.NotSupported; // an older client would take this tier for all there is
        }

        uint last = (uint)step.Offset;
        string prefix = Encoding.UTF8.GetString(step.Value);
        if (
            state.History.LostLog.IsOpen
            && !measures
            && prefix.StartsWith(VolumeObjects.DataPrefix, StringComparison.Ordinal)
        )
        {
            return ResultCode.NotSupported; // an export would take lost objects for holes; now it asks for each
        }

        int mostLookedAt = OperationLimits.MostListedObjects(readsAttributes: knowsStubs && !measures);
        ObjectId? next = TakePage(from, (int)Math.Min(step.Length, mostLookedAt));

        int start = MetadataReads.BeginInline(reply);
        reply.WriteInt32(0);
        reply.WriteInt32(0);
        int count = 0,
            lookedAt = 0;
        foreach (ObjectId id in _listed)
        {
            if (
                id.SortHash > last
                || (measures && count == MostMeasured)
                || reply.Length - start > MetadataReads.ListBytes
            )
            {
                next = id;
                break;
            }

            lookedAt++;
            if (!StoredIds.IsContent(id) || !id.Name.StartsWith(prefix, StringComparison.Ordinal))
            {
                continue;
            }

            bool isElsewhere = knowsStubs && MayBeElsewhere(id);
            if (isElsewhere || !((measures || knowsStubs) && IsTombstone(id)))
            {
                id.Encode(reply);
                StoredSize size =
                    isElsewhere ? new StoredSize(OperationStep.StoredElsewhere, 0)
                    : measures && !state.Missing.ContainsKey(id)
                        ? state.Content.Measure(state.Collection, id, NewerThan(id))
                    : default;
                reply.WriteInt64(size.Bytes);
                reply.WriteInt64(size.OwnBytes);
                count++;
            }
        }

        next ??= FirstBehind();
        reply.WriteBoolean(next is not null);
        next?.Encode(reply);
        reply.PatchInt32(start, count);
        reply.PatchInt32(start + 4, lookedAt);
        reply.PatchInt32(start - 4, reply.Length - start);
        _listed.Clear();
        return ResultCode.Ok;
    }

    private ResultCode ListSums(in OperationStep step, WireWriter reply)
    {
        if (VolumeRange.Decode(step.Value) is not { } volumes)
        {
            return ResultCode.Invalid;
        }

        int start = MetadataReads.BeginInline(reply);
        reply.WriteInt32(0);
        reply.WriteInt32(0);
        ObjectId? next = FirstBehind();
        reply.WriteBoolean(next is not null);
        next?.Encode(reply);
        reply.WriteBoolean(AwaitsRecovery(volumes));
        if (usage.State.IsCounted)
        {
            usage.Current.List(volumes, (int)Math.Min(step.Length, MostLookedAt)).Encode(reply);
        }

        reply.PatchInt32(start - 4, reply.Length - start);
        return ResultCode.Ok;
    }

    // An object that only others miss may have dropped a clone that its snapshot set still names. The clone before
    // that one then seems to share nothing.
    private bool AwaitsRecovery(VolumeRange volumes) =>
        state
            .Peers.Values.Where(peer => peer.IsActivated && !state.Pool.RemovedSnapshots.IsEmpty)
            .SelectMany(peer => peer.Missing.Keys)
            .Concat(state.Missing.Keys)
            .Any(id => VolumeObjects.TryParseData(id.Name, out ulong volume) && volumes.Contains(volume));

    // Takes ids in order into the list: what is on the disk, and what belongs to the group but has yet to be brought
    // here. Says where the page ends, or null if nothing follows.
    private ObjectId? TakePage(ObjectId from, int limit)
    {
        _listed.Clear();
        ObjectId? next = host.Store.ListObjects(state.Collection, from, limit, _listed) ? Following(_listed[^1]) : null;
        int stored = _listed.Count;
        foreach (ObjectId id in state.Missing.Keys)
        {
            if (id >= from && (next is null || id < next) && !host.Store.TryStat(state.Collection, id, out _))
            {
                _listed.Add(id);
            }
        }

        if (_listed.Count > stored)
        {
            _listed.Sort();
            if (_listed.Count > limit)
            {
                next = _listed[limit];
                _listed.RemoveRange(limit, _listed.Count - limit);
            }
        }

        return next;
    }

    // Whether only another tier can say if this version exists. What has yet to be recovered may turn out to be a stub.
    private bool MayBeElsewhere(ObjectId id)
    {
        ObjectId head = id.WithSnapshot(ObjectId.NoSnapshot);
        return state.Pool.Tiering is not null
            && (
                state.Missing.ContainsKey(head)
                || (snapshots.Peek(head).Record is var record && (record.IsArriving || record.Forward != default))
            );
    }

    private bool IsTombstone(ObjectId id) =>
        id.Snapshot == ObjectId.NoSnapshot && !state.Missing.ContainsKey(id) && snapshots.Peek(id).IsTombstone;

    // What an object was after a clone: the next clone, or the live object; null behind the last.
    private ObjectId? NewerThan(ObjectId id)
    {
        if (id.Snapshot == ObjectId.NoSnapshot)
        {
            return null;
        }

        ObjectId head = id.WithSnapshot(ObjectId.NoSnapshot);
        SnapSet set = snapshots.Peek(head).ToSet();
        return Array.Find(set.Clones, clone => clone.Id > id.Snapshot) is { } next ? id.WithSnapshot(next.Id)
            : set.IsTombstone ? null
            : head;
    }

    // Nothing sorts between an id and the same with the next snapshot number.
    private static ObjectId Following(ObjectId id) =>
        id.Snapshot == ulong.MaxValue ? new ObjectId(id.Name + "\0", id.Hash, 0) : id.WithSnapshot(id.Snapshot + 1);

    // Where the next group's objects begin; null behind the last one's.
    private ObjectId? FirstBehind()
    {
        ulong length = 1UL << (32 - state.HashBits);
        ulong end = new ObjectId("", state.Id.Seed).SortHash + length;
        return end > uint.MaxValue ? null : ObjectId.FirstAt((uint)end);
    }
}
