using System.Buffers.Binary;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>The group's log on disk: records in the log of its collection (<see cref="PgLogRecord"/>).</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's, with the log in memory.</param>
/// <param name="store">Whose transaction the records go into.</param>
internal sealed class LogRecords(IGroupEnvironment host, GroupState state, GroupStore store)
{
    // Older releases leave it as it is. It then lacks what they have forgotten, but says nothing untrue.
    private const string ForgottenAttribute = "forgotten";

    private readonly WireWriter _record = host.Pools.Record;

    // Places of the log on disk, to know from where on it is needed. All that lies before _forgetBefore goes with the
    // next write.
    private readonly Queue<PgLogMark> _marks = new();
    private long _lastMark;
    private long _forgetBefore;
    private int _entryAt;

    // Written as this PG's disk wrote logs before: converted once all is read.
    private bool _hasOldLog;

    /// <summary>The only record of a write; a write adds no other.</summary>
    /// <param name="entry">The write's.</param>
    /// <param name="logTail">What the log begins after from now on.</param>
    /// <param name="packed">The entry as the primary has sent it; empty to encode it.</param>
    public void AppendWrite(in PgLogEntry entry, PgVersion logTail, ReadOnlySpan<byte> packed = default)
    {
        _record.Clear();
        _entryAt = PgLogRecord.WriteEntry(_record, in entry, logTail, state.Info.Objects, state.Info.Bytes, packed);
        store.Transaction.AppendLog(state.Collection, _record.WrittenMemory);
        if (_forgetBefore > 0)
        {
            store.Transaction.TrimLog(state.Collection, _forgetBefore);
            PersistForgotten();
        }
    }

    /// <summary>What <see cref="AppendWrite"/> added was submitted just now: the log in memory follows.</summary>
    public void OnWriteAppended(in PgLogEntry entry)
    {
        _forgetBefore = 0;
        state.Log.AddPacked(
            _record.WrittenSpan[_entryAt..],
            new PgLogEntry.Outline(entry.Version, entry.Operation, entry.Object.Hash)
        );
    }

    /// <summary>Beside the info, in the same transaction.</summary>
    public void Append(in PgLogEntry entry)
    {
        _record.Clear();
        PgLogRecord.WriteEntry(_record, in entry, state.Info.LogTail, state.Info.Objects, state.Info.Bytes);
        store.Transaction.AppendLog(state.Collection, _record.ToArray());
    }

    public void AppendDuplicates(List<DuplicateEntry> duplicates)
    {
        if (duplicates.Count > 0)
        {
            _record.Clear();
            PgLogRecord.WriteDuplicates(_record, duplicates);
            store.Transaction.AppendLog(state.Collection, _record.ToArray());
        }
    }

    public void AppendCut(PgVersion after)
    {
        _record.Clear();
        PgLogRecord.WriteCut(_record, after);
        store.Transaction.AppendLog(state.Collection, _record.ToArray());
    }

    public void Clear()
    {
        store.Transaction.TrimLog(state.Collection, long.MaxValue);
        PersistForgotten();
        _marks.Clear();
        _forgetBefore = 0;
    }

    /// <summary>Goes with each transaction that takes records off the disk.</summary>
    public void PersistForgotten()
    {
        if (state.Log.Forgotten.Count > 0)
        {
            var writer = new WireWriter(); // the scratch writer may hold the write that is being sent
            state.Log.Forgotten.Stamp(state.Map.Epoch);
            state.Log.Forgotten.Encode(writer);
            store.Transaction.SetAttribute(
                state.Collection,
                GroupStore.MetaObject,
                ForgottenAttribute,
                writer.ToArray()
            );
        }
    }

    /// <summary>Writes all of the log anew.</summary>
    public void Rewrite()
    {
        Clear();
        AppendDuplicates([.. state.Log.Duplicates]);

        foreach (PgLogEntry entry in state.Log.Entries)
        {
            Append(entry);
        }
    }

    public void Trim(PgVersion to)
    {
        if (to <= state.Info.LogTail)
        {
            return;
        }

        host.Reached(RarePath.LogTrimmed);
        state.Log.Trim(to);
        state.Info.TrimTo(to);
        while (state.Log.TryDropDuplicate(host.Options.DuplicateEntries, out _))
        {
            host.Reached(RarePath.DuplicatesDropped);
        }

        // On disk entries become duplicates by the log tail alone. What no duplicate needs any more goes, as far as a
        // mark tells where it ends.
        long next = host.Store.GetLog(state.Collection).Next;
        if (next - _lastMark >= PgLogMark.Distance)
        {
            // A write of this interval is newer than all before it, also than those that were cut off.
            _marks.Enqueue(new PgLogMark(next, state.Info.LastUpdate));
            _lastMark = next;
        }

        PgVersion needed =
            state.Log.TryPeekDuplicate(out DuplicateEntry oldest) && oldest.Version < to ? oldest.Version : to;
        while (_marks.TryPeek(out PgLogMark mark) && mark.Newest < needed)
        {
            _marks.Dequeue();
            _forgetBefore = mark.Index;
        }
    }

    public void Load()
    {
        if (
            host.Store.TryGetAttribute(
                state.Collection,
                GroupStore.MetaObject,
                ForgottenAttribute,
                out ReadOnlyMemory<byte> kept
            )
        )
        {
            var reader = new WireReader(kept.Span);
            state.Log.Forgotten.Include(ref reader);
        }

        PgLogRecord.Load(host.Store, state.Collection, state.Log, state.Info, _marks);
        _lastMark = _marks.Count > 0 ? _marks.Last().Index : host.Store.GetLog(state.Collection).First;
        while (state.Log.TryDropDuplicate(host.Options.DuplicateEntries, out _)) { }

        PgVersion head = state.Log.Count > 0 ? state.Log.Newest : state.Info.LogTail;
        if (head != state.Info.LastUpdate)
        {
            throw new MalformedDataException(
                $"pg {state.Id}: the log ends at {head}, the info says {state.Info.LastUpdate}"
            );
        }

        if (_hasOldLog)
        {
            store.Transaction.RemoveOmapRange(
                state.Collection,
                GroupStore.MetaObject,
                "D"u8.ToArray(),
                "E"u8.ToArray()
            );
            store.Transaction.RemoveOmapRange(
                state.Collection,
                GroupStore.MetaObject,
                "L"u8.ToArray(),
                "M"u8.ToArray()
            );
            Rewrite();
            store.PersistInfo();
            store.SubmitMeta();
        }
    }

    /// <summary>Before collections had logs, it was in the omap of the PG's object: a letter and the version,
    /// big-endian.</summary>
    public void LoadOld(char letter, ReadOnlySpan<byte> key, ref WireReader value)
    {
        _hasOldLog = true;
        if (letter == 'L')
        {
            state.Log.Add(PgLogEntry.Decode(ref value));
            return;
        }

        var version = new PgVersion(
            new Epoch(BinaryPrimitives.ReadUInt32BigEndian(key)),
            BinaryPrimitives.ReadUInt64BigEndian(key[4..])
        );
        state.Log.AddDuplicate(
            new DuplicateEntry(
                new Messaging.OperationId(value.ReadUInt64(), value.ReadUInt64()),
                version,
                value.ReadUInt32()
            )
        );
    }
}
