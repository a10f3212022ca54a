using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>What a transaction does to one data object of a volume and its clones. It tells how little has to be
/// measured before and after the transaction: an object may have a thousand clones, of which a write changes
/// one.</summary>
/// <param name="head">The live object.</param>
/// <param name="volume">Its volume.</param>
/// <param name="isShard">Offsets are those of a shard, and the <see cref="BlockMap"/> says what the object
/// takes.</param>
internal sealed class ObjectChange(ObjectId head, ulong volume, bool isShard)
{
    // Clones' numbers, and NoSnapshot for the live object, whose blocks or existence may change.
    private readonly HashSet<ulong> _changed = [];
    private long _from = long.MaxValue;
    private long _to;
    private bool _isWhole;
    private bool _replacesSet;
    private SnapSet? _newSet; // null also if it comes with another object, and is not known

    // The clone that the transaction begins with: it has the blocks that the live object had.
    private ulong? _copyOfHead;

    /// <summary>Collects the changes that a transaction makes to volumes' objects.</summary>
    /// <param name="transaction">What this member does.</param>
    /// <param name="store">Does not have the transaction yet.</param>
    /// <param name="collection">The PG's.</param>
    /// <param name="layout">The pool's erasure code; null for copies.</param>
    public static List<ObjectChange> Of(
        Transaction transaction,
        IObjectStore store,
        CollectionId collection,
        StripeLayout? layout
    )
    {
        var changes = new List<ObjectChange>();
        var byHead = new Dictionary<ObjectId, ObjectChange>();
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (step.Code is TransactionCode.Clone or TransactionCode.CloneRange or TransactionCode.Move)
            {
                For(step.Destination!)?.NoteTarget(in step);
            }

            if (step.Object is { } id && step.Code is not (TransactionCode.Clone or TransactionCode.CloneRange))
            {
                For(id)?.Note(in step, store, collection);
            }
        }

        changes.RemoveAll(change => change._changed.Count == 0 && !change._replacesSet);
        return changes;

        ObjectChange? For(ObjectId id)
        {
            if (!StoredIds.IsContent(id) || !VolumeObjects.TryParseData(id.Name, out ulong volume))
            {
                return null;
            }

            ObjectId live = id.WithSnapshot(ObjectId.NoSnapshot);
            if (!byHead.TryGetValue(live, out ObjectChange? change))
            {
                changes.Add(byHead[live] = change = new ObjectChange(live, volume, layout is not null));
            }

            return change;
        }
    }

    /// <summary>What has to be measured. The store must not have the transaction yet.</summary>
    public ObjectExtent ExtentIn(IObjectStore store, CollectionId collection)
    {
        SnapSet before = SnapSet.ReadOrEmpty(store, collection, head);
        SnapSet after = _replacesSet ? _newSet ?? SnapSet.Empty : before;
        var successors = new Dictionary<ulong, ulong>();
        for (int i = 0; i < after.Clones.Length; i++)
        {
            successors[after.Clones[i].Id] = after.VersionAfter(i);
        }

        var unchanged = new HashSet<ulong>();
        for (int i = 0; i < before.Clones.Length; i++)
        {
            (ulong clone, ulong next) = (before.Clones[i].Id, before.VersionAfter(i));
            if (
                !_changed.Contains(clone)
                && successors.TryGetValue(clone, out ulong then)
                && (then == next ? !_changed.Contains(next) : next == ObjectId.NoSnapshot && then == _copyOfHead)
            )
            {
                unchanged.Add(clone);
            }
        }

        return _isWhole || _replacesSet
            ? new ObjectExtent(head, volume, UnchangedClones: unchanged)
            : new ObjectExtent(head, volume, Math.Min(_from, _to), Math.Max(0, _to - _from), unchanged);
    }

    private void NoteTarget(in TransactionStep step)
    {
        ulong target = step.Destination!.Snapshot;
        bool copiesHead = step.Code == TransactionCode.Clone && step.Object == head && _changed.Count == 0;
        NoteChanged(target);
        _isWhole = true;
        if (target == ObjectId.NoSnapshot && step.Code != TransactionCode.CloneRange)
        {
            (_replacesSet, _newSet) = (true, null);
        }
        else if (copiesHead)
        {
            _copyOfHead = target;
        }
    }

    private void Note(in TransactionStep step, IObjectStore store, CollectionId collection)
    {
        ObjectId id = step.Object!;
        bool isHead = id.Snapshot == ObjectId.NoSnapshot;
        switch (step.Code)
        {
            case TransactionCode.Write or TransactionCode.Zero when !isShard:
                NoteChanged(id.Snapshot);
                _from = Math.Min(_from, Math.Max(0, step.Offset));
                _to = Math.Max(_to, step.Offset + Math.Min(step.Length, long.MaxValue - Math.Max(0, step.Offset)));
                break;
            case TransactionCode.Truncate when !isShard:
            case TransactionCode.SetAttribute
            or TransactionCode.RemoveAttribute when isShard && step.Name == BlockMap.Attribute:
                NoteChanged(id.Snapshot);
                _isWhole = true;
                break;
            case TransactionCode.Remove or TransactionCode.Move:
                NoteChanged(id.Snapshot);
                _isWhole = true;
                (_replacesSet, _newSet) = isHead ? (true, null) : (_replacesSet, _newSet);
                break;
            case TransactionCode.SetAttribute
            or TransactionCode.RemoveAttribute when isHead && step.Name == SnapSet.Attribute:
                (_replacesSet, _newSet) = (true, SnapSet.DecodeOrEmpty(step.Value.Span));
                break;
            default:
                // Such a step creates an object that is not there, without blocks.
                if (!_changed.Contains(id.Snapshot) && !store.TryStat(collection, id, out _))
                {
                    NoteChanged(id.Snapshot);
                }

                break;
        }
    }

    private void NoteChanged(ulong version)
    {
        _changed.Add(version);
        _copyOfHead = _copyOfHead == version ? null : _copyOfHead;
    }
}
