using System.Buffers.Binary;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>What has changed in objects since a snapshot, known from the blocks that clones share: no data is
/// read.</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="snapshots">Tells which clones an object has.</param>
internal sealed class SnapshotChanges(IGroupEnvironment host, GroupState state, SnapshotClones snapshots)
{
    private static readonly string s_own = MetadataReads.UserPrefix + OwnBlocks.Attribute;

    private readonly List<DataExtent> _changes = [];

    /// <summary>Answers with the ranges in which an object may differ from what it was.</summary>
    /// <param name="id">The live object.</param>
    /// <param name="target">What is read of it: itself, or a clone.</param>
    /// <param name="step">The snapshot, and the range of interest.</param>
    /// <param name="reply">Takes the answer.</param>
    /// <param name="namesClone">The step names a clone by its id, as movers do, and not a snapshot.</param>
    public ResultCode List(ObjectId id, ObjectId target, in OperationStep step, WireWriter reply, bool namesClone)
    {
        if (step.Key.Length != sizeof(ulong) || step.Offset < 0 || step.Length < 0)
        {
            return ResultCode.Invalid;
        }

        ulong since = BinaryPrimitives.ReadUInt64LittleEndian(step.Key);
        if (
            since == 0
            || since > state.Pool.SnapshotSequence
            || (!namesClone && state.Pool.RemovedSnapshots.Contains(since))
        )
        {
            return ResultCode.Invalid;
        }

        // Nothing lies behind the largest object, and owners are compared block by block up to the end.
        long largest = host.Options.LargestObjectBytes;
        long end = step.Length > largest - step.Offset ? largest : step.Offset + step.Length;
        _changes.Clear();
        ulong shown =
            namesClone ? since
            : host.Store.TryStat(state.Collection, id, out _) ? snapshots.Peek(id).ToSet().Resolve(since)
            : 0;
        ObjectId older = shown == ObjectId.NoSnapshot ? id : id.WithSnapshot(shown);
        if (namesClone && state.Missing.ContainsKey(older))
        {
            return ResultCode.NotFound; // the mover tries later: a copy of everything would share nothing, for good
        }

        if (older != target && state.Missing.ContainsKey(older))
        {
            _changes.Add(new DataExtent(0, long.MaxValue)); // it has yet to be brought here
        }
        else if (older != target)
        {
            state.Content.ListChanges(state.Collection, target, older, _changes);
            if (!step.Value.IsEmpty)
            {
                AddOwners(target, older, end);
            }

            // Lost bytes are holes in the store, which may seem not to have changed. A mover copies which bytes are
            // lost, but may have copied the older version before it lost them.
            LostRanges lost = LostRanges.Of(host.Store, state.Collection, target);
            LostRanges before = LostRanges.Of(host.Store, state.Collection, older);
            (namesClone ? before.Without(lost) : before.With(lost.Ranges)).AddTo(_changes, 0, end);
        }

        int start = MetadataReads.BeginInline(reply);
        reply.WriteInt32(0);
        int count = 0;
        long at = step.Offset;
        foreach (DataExtent change in _changes)
        {
            long from = Math.Max(at, change.Offset);
            long to = change.Offset > end - change.Length ? end : change.Offset + change.Length;
            if (from < to)
            {
                reply.WriteInt64(from);
                reply.WriteInt64(to - from);
                at = to;
                count++;
            }
        }

        reply.PatchInt32(start, count);
        reply.PatchInt32(start - 4, reply.Length - start);
        return ResultCode.Ok;
    }

    // A clone's block that was its parent's and is its own now, or the other way round.
    private void AddOwners(ObjectId target, ObjectId older, long end)
    {
        (bool all, ReadOnlyMemory<byte> own) = OwnOf(target);
        (bool hadAll, ReadOnlyMemory<byte> had) = OwnOf(older);
        long blocks = (end + OwnBlocks.BlockSize - 1) / OwnBlocks.BlockSize;
        for (long block = 0; block < blocks && !(all && hadAll); block++)
        {
            if ((all || OwnBlocks.Contains(own.Span, block)) != (hadAll || OwnBlocks.Contains(had.Span, block)))
            {
                _changes.Add(new DataExtent(block * OwnBlocks.BlockSize, OwnBlocks.BlockSize));
            }
        }

        _changes.Sort((one, other) => one.Offset.CompareTo(other.Offset));
    }

    private (bool All, ReadOnlyMemory<byte> Own) OwnOf(ObjectId id) =>
        !host.Store.TryStat(state.Collection, id, out _) ? (false, default)
        : host.Store.TryGetAttribute(state.Collection, id, s_own, out ReadOnlyMemory<byte> own) ? (false, own)
        : (true, default);
}
