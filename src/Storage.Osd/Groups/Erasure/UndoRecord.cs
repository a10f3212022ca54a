using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Keeps what a write replaces of one member's object in an <see cref="UndoPlace"/>, and puts it back. Data is shared
/// with the object, not copied. There are three forms:
/// <list type="bullet">
/// <item>for a plain overwrite, the old rows and a record with the entry's version, since the log entry says the rest;
/// nothing on a shard that it does not touch;</item>
/// <item>for a write that replaces the object, or much of its omap, the whole object, and no record;</item>
/// <item>else the old rows, and a record with the version and the steps that bring rows and metadata back.</item>
/// </list>
/// </summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
internal sealed class UndoRecord(IPlacementGroupHost host, GroupState state, GroupStore store)
{
    private const int MostBytes = 256 << 10;
    private const int MostRemovedKeys = 1024;

    private CollectionId Collection => state.Collection;

    /// <summary>Adds the steps that keep an entry's object, ahead of the entry's own.</summary>
    /// <param name="entry">The entry.</param>
    /// <param name="steps">What this member does for it.</param>
    /// <param name="freeSlot">A slot that may be used, or <see cref="UndoPlace.SlotCount"/>.</param>
    /// <param name="room">The most bytes that a record with steps may have.</param>
    /// <param name="to">The transaction.</param>
    /// <returns>Null if nothing has to be kept.</returns>
    public UndoPlace? Save(in PgLogEntry entry, Transaction steps, int freeSlot, long room, Transaction to)
    {
        ObjectId id = entry.Object;
        RowRange rows = entry.IsPlain ? RowsOf(in entry) : default;
        long length = 0;
        if (entry.IsPlain ? rows.IsEmpty : !host.Store.TryStat(Collection, id, out length))
        {
            return null;
        }

        WireWriter record = host.Scratch();
        record.WriteVersion(entry.Version);
        var old = new DataExtent(rows.Offset, rows.Bytes);
        if (!entry.IsPlain && (!TryInvert(id, length, steps, record, out old) || record.Length > room))
        {
            return SaveWhole(in entry, steps, to);
        }

        // Blocks are shared only within a collection, and after a split the object may still lie in another one.
        bool fitsSlot =
            freeSlot < UndoPlace.SlotCount
            && old.Length <= UndoPlace.SlotBytes
            && record.Length <= UndoPlace.SlotRecordBytes
            && host.Splits.Locate(Collection, id) == Collection;
        UndoPlace place = fitsSlot
            ? new UndoPlace(entry.Version, UndoPlace.Slots, freeSlot, old.Length)
            : new UndoPlace(entry.Version, StoredIds.UndoOf(id, entry.Version));
        to.SetAttribute(Collection, place.Holder, place.Attribute, record.WrittenSpan);
        if (old.Length > 0)
        {
            to.CloneRange(Collection, id, place.Holder, old.Offset, old.Length, place.Offset);
        }

        return place with
        {
            RecordBytes = record.Length,
        };
    }

    /// <summary>Adds the steps that take an entry's object back to its prior version.</summary>
    /// <param name="entry">The entry; the steps so far leave the object in its version.</param>
    /// <param name="kept">What was kept for it, if anything.</param>
    /// <param name="to">The transaction.</param>
    /// <param name="snapshots">The object's packed snapshot set, which follows.</param>
    /// <returns>False if that is not enough.</returns>
    public bool TryRestore(in PgLogEntry entry, UndoPlace? kept, Transaction to, ref ReadOnlyMemory<byte> snapshots)
    {
        ObjectId id = entry.Object;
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
            if (kept is { } old)
            {
                to.CloneRange(Collection, old.Holder, id, old.Offset, rows.Bytes, rows.Offset);
            }

            return kept is not null || rows.IsEmpty;
        }

        if (kept is not { } place)
        {
            return false;
        }

        if (!host.Store.TryGetAttribute(Collection, place.Holder, place.Attribute, out ReadOnlyMemory<byte> record))
        {
            to.Move(Collection, place.Holder, Collection, id);
            host.Store.TryGetAttribute(Collection, place.Holder, SnapSet.Attribute, out snapshots);
            return store.VersionOf(place.Holder) == entry.Prior;
        }

        var inverse = new Transaction();
        var reader = new WireReader(record.Span);
        reader.ReadPgVersion();
        inverse.Decode(ref reader, default);

        // A split may have given the record another collection and another place since.
        foreach (TransactionStep step in inverse.Steps)
        {
            TransactionStep placed =
                step.Code == TransactionCode.CloneRange
                    ? step with
                    {
                        Object = place.Holder,
                        Offset = place.Offset,
                    }
                    : step;
            to.Append(placed with { Collection = Collection }, default);
            snapshots = step.Name == SnapSet.Attribute ? step.Value : snapshots;
        }

        return true;
    }

    private UndoPlace SaveWhole(in PgLogEntry entry, Transaction steps, Transaction to)
    {
        ObjectId undo = StoredIds.UndoOf(entry.Object, entry.Version);
        if (steps.Steps[0].Code == TransactionCode.Remove && steps.Steps[0].Object == entry.Object)
        {
            to.Move(Collection, entry.Object, Collection, undo);
        }
        else
        {
            to.Clone(Collection, entry.Object, undo);
        }

        return new UndoPlace(entry.Version, undo);
    }

    // Writes the inverse steps, and says which range of data they take back.
    private bool TryInvert(ObjectId id, long length, Transaction steps, WireWriter record, out DataExtent old)
    {
        Transaction inverse = host.Pools.TakeTransaction();
        bool isInverted = TryInvertMetadata(id, steps, inverse);
        old = isInverted ? InvertData(id, length, steps, inverse) : default;
        inverse.Encode(record);
        host.Pools.Return(inverse);
        return isInverted;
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

    private DataExtent InvertData(ObjectId id, long length, Transaction steps, Transaction inverse)
    {
        TouchedRange touched = TouchedRange.Of(steps, Collection, id);
        long bytes = Math.Min(touched.To, length) - touched.From;
        bool hadData = bytes > 0 && host.Store.Measure(Collection, id, null, touched.From, bytes).Bytes > 0;
        if (hadData)
        {
            inverse.CloneRange(Collection, UndoPlace.Slots, id, 0, bytes, touched.From);
        }
        else if (bytes > 0)
        {
            inverse.Zero(Collection, id, touched.From, bytes);
        }

        if (!touched.IsEmpty)
        {
            inverse.Truncate(Collection, id, length);
        }

        return hadData ? new DataExtent(touched.From, bytes) : default;
    }
}
