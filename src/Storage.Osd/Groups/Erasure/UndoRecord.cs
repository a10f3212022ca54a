using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Keeps what a write replaces of one member's object, in an undo object beside it, and puts it back. Data is shared
/// with the object, not copied. There are three forms:
/// <list type="bullet">
/// <item>for a plain overwrite, the old rows alone, since the log entry says the rest; nothing on a shard that it does
/// not touch;</item>
/// <item>for a write that replaces the object, or much of its omap, the whole object;</item>
/// <item>else the old rows, and an attribute with the steps that bring them and all metadata back.</item>
/// </list>
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
internal sealed class UndoRecord(IGroupEnvironment host, GroupState state, GroupStore store)
{
    private const string Attribute = "u";
    private const int MostBytes = 256 << 10;
    private const int MostRemovedKeys = 1024;

    private CollectionId Collection => state.Collection;

    /// <summary>Adds the steps that keep an entry's object, ahead of the entry's own.</summary>
    /// <param name="entry">The entry.</param>
    /// <param name="steps">What this member does for it.</param>
    /// <param name="to">The transaction.</param>
    /// <returns>The undo object; null if none is needed.</returns>
    public ObjectId? Save(in PgLogEntry entry, Transaction steps, Transaction to)
    {
        ObjectId id = entry.Object;
        RowRange rows = entry.IsPlain ? RowsOf(in entry) : default;
        long length = 0;
        if (entry.IsPlain ? rows.IsEmpty : !host.Store.TryStat(Collection, id, out length))
        {
            return null;
        }

        ObjectId undo = StoredIds.UndoOf(id, entry.Version);
        if (entry.IsPlain)
        {
            to.CloneRange(Collection, id, undo, rows.Offset, rows.Bytes, 0);
            return undo;
        }

        Transaction inverse = host.Pools.TakeTransaction();
        if (TryInvertMetadata(id, steps, inverse))
        {
            InvertData(id, undo, length, steps, inverse, to);
            WireWriter record = host.Scratch();
            inverse.Encode(record);
            to.SetAttribute(Collection, undo, Attribute, record.WrittenSpan);
        }
        else if (steps.Steps[0].Code == TransactionCode.Remove && steps.Steps[0].Object == id)
        {
            to.Move(Collection, id, Collection, undo);
        }
        else
        {
            to.Clone(Collection, id, undo);
        }

        host.Pools.Return(inverse);
        return undo;
    }

    /// <summary>Adds the steps that take an entry's object back to its prior version.</summary>
    /// <param name="entry">The entry; the steps so far leave the object in its version.</param>
    /// <param name="to">The transaction.</param>
    /// <param name="snapshots">The object's packed snapshot set, which follows.</param>
    /// <returns>False if nothing was kept.</returns>
    public bool TryRestore(in PgLogEntry entry, Transaction to, ref ReadOnlyMemory<byte> snapshots)
    {
        (ObjectId id, ObjectId undo) = (entry.Object, StoredIds.UndoOf(entry.Object, entry.Version));
        if (entry.Prior == PgVersion.Zero)
        {
            to.Remove(Collection, id);
            snapshots = default;
            return true;
        }

        if (entry.IsPlain)
        {
            RowRange rows = RowsOf(in entry);
            store.SetVersion(to, id, entry.Prior);
            if (!rows.IsEmpty)
            {
                to.CloneRange(Collection, undo, id, 0, rows.Bytes, rows.Offset);
            }

            return rows.IsEmpty || host.Store.TryStat(Collection, undo, out _);
        }

        if (!host.Store.TryGetAttribute(Collection, undo, Attribute, out ReadOnlyMemory<byte> record))
        {
            to.Move(Collection, undo, Collection, id);
            host.Store.TryGetAttribute(Collection, undo, SnapSet.Attribute, out snapshots);
            return store.VersionOf(undo) == entry.Prior;
        }

        var inverse = new Transaction();
        var reader = new WireReader(record.Span);
        inverse.Decode(ref reader, default);
        foreach (TransactionStep step in inverse.Steps)
        {
            to.Append(step with { Collection = Collection }, default); // the PG may have been split since
            snapshots = step.Name == SnapSet.Attribute ? step.Value : snapshots;
        }

        return true;
    }

    private RowRange RowsOf(in PgLogEntry plain) =>
        state.Layout!.RowsOf(
            state.Info.Shard,
            (int)(plain.Touched.From / StripeLayout.BlockBytes),
            StripeLayout.BlocksOf(plain.Touched.To)
        );

    private bool TryInvertMetadata(ObjectId id, Transaction steps, Transaction inverse)
    {
        long bytes = 0;
        foreach (ref readonly TransactionStep step in steps.Steps)
        {
            int known = inverse.Count;
            if (step.Destination == id || (step.Object == id && !TryInvert(in step, inverse)))
            {
                return false;
            }

            foreach (ref readonly TransactionStep added in inverse.Steps[known..])
            {
                bytes += OperationLimits.SizeOf(in added);
            }

            if (bytes > MostBytes)
            {
                return false;
            }
        }

        return true;
    }

    // All values are read from before the whole transaction, so the order of the inverse steps does not matter.
    private bool TryInvert(in TransactionStep step, Transaction inverse)
    {
        ObjectId id = step.Object!;
        ReadOnlyMemory<byte> old;
        switch (step.Code)
        {
            case TransactionCode.SetAttribute
            or TransactionCode.RemoveAttribute when host.Store.TryGetAttribute(Collection, id, step.Name!, out old):
                inverse.SetAttribute(Collection, id, step.Name!, old.Span);
                return true;
            case TransactionCode.SetAttribute:
                inverse.RemoveAttribute(Collection, id, step.Name!);
                return true;
            case TransactionCode.SetOmap
            or TransactionCode.RemoveOmap when host.Store.TryGetOmap(Collection, id, step.Key.Span, out old):
                inverse.SetOmap(Collection, id, step.Key, old);
                return true;
            case TransactionCode.SetOmap:
                inverse.RemoveOmap(Collection, id, step.Key);
                return true;
            case TransactionCode.RemoveOmapRange:
                return TryInvertRange(in step, inverse);
            default:
                return step.Code is not (TransactionCode.Remove or TransactionCode.ClearOmap);
        }
    }

    private bool TryInvertRange(in TransactionStep step, Transaction inverse)
    {
        var entries = new List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>>();
        byte[] from = step.Key.ToArray();
        for (int page = 4, listed = 0; listed < MostRemovedKeys; listed += page, page *= 2)
        {
            entries.Clear();
            bool more = host.Store.ListOmap(Collection, step.Object!, from, page, entries);
            foreach ((ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value) in entries)
            {
                if (key.Span.SequenceCompareTo(step.Value.Span) >= 0)
                {
                    return true;
                }

                inverse.SetOmap(Collection, step.Object!, key, value);
            }

            if (!more)
            {
                return true;
            }

            from = [.. entries[^1].Key.Span, 0];
        }

        return false;
    }

    private void InvertData(
        ObjectId id,
        ObjectId undo,
        long length,
        Transaction steps,
        Transaction inverse,
        Transaction to
    )
    {
        TouchedRange touched = TouchedRange.Of(steps, Collection, id);
        long bytes = Math.Min(touched.To, length) - touched.From;
        if (bytes > 0 && host.Store.Measure(Collection, id, null, touched.From, bytes).Bytes > 0)
        {
            to.CloneRange(Collection, id, undo, touched.From, bytes, 0);
            inverse.CloneRange(Collection, undo, id, 0, bytes, touched.From);
        }
        else if (bytes > 0)
        {
            inverse.Zero(Collection, id, touched.From, bytes);
        }

        if (!touched.IsEmpty)
        {
            inverse.Truncate(Collection, id, length);
        }
    }
}
