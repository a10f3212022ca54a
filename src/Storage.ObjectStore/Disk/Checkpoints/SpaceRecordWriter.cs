using Storage.Cluster;
using Storage.ObjectStore.Metadata;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Writes the records of the space map; <see cref="SpaceRecordReader"/> reads them. It knows the summary as the
/// database has it. Lists are cut into records of about 16 KiB, so that no reader of a neighbouring key loads a large
/// one:
/// <code>
/// summary        a byte for each page of a group (SpaceSummary)
/// book           { low bits of the hash(2) units(8) saved units(8) }
/// unreferenced   { first unit(8) count(8) }
/// overlaid       { object's key(4 + n) chunk(4) }
/// </code>
/// Their version is that of <see cref="SpaceState"/>.
/// </summary>
/// <param name="pages">Of the disk.</param>
internal sealed class SpaceRecordWriter(int pages)
{
    private const int ListRecordBytes = 16 << 10;
    private readonly byte[] _summary = new byte[pages];
    private readonly HashSet<int> _changedGroups = [];
    private readonly WireWriter _key = new();
    private readonly WireWriter _value = new(4096);
    private readonly ListRecords _unreferenced = new(SpaceRecord.Unreferenced);
    private readonly ListRecords _overlaid = new(SpaceRecord.Overlaid);

    /// <summary>Gets the records.</summary>
    public MetadataChanges Changes { get; set; } = null!;

    /// <summary>At a mount: learns what the database has.</summary>
    public void Resume(SpaceState state, ReadOnlySpan<byte> summary)
    {
        summary.CopyTo(_summary);
        (_unreferenced.Stored, _overlaid.Stored) = (state.UnreferencedRecords, state.OverlaidRecords);
    }

    public void WritePage(SpacePage page)
    {
        byte summary = SpaceSummary.Of(page);
        MetadataKeys.WriteSpace(_key, SpaceRecord.Page, page.Index);
        if (SpaceSummary.NeedsRecord(summary))
        {
            SpacePageFormat.Write(_value, page);
            Changes.Put(_key.WrittenSpan, _value.WrittenSpan);
        }
        else if (SpaceSummary.NeedsRecord(_summary[page.Index]))
        {
            Changes.Delete(_key.WrittenSpan);
        }

        if (_summary[page.Index] != summary)
        {
            _summary[page.Index] = summary;
            _changedGroups.Add(page.Index / SpaceSummary.GroupPages);
        }
    }

    public void WriteBook(CollectionId collection, SpaceBook book)
    {
        MetadataKeys.WriteSpaceBook(_key, collection);
        _value.Clear();
        foreach ((ushort hash, (long units, long saved)) in book.ByHash)
        {
            _value.WriteUInt16(hash);
            _value.WriteInt64(units);
            _value.WriteInt64(saved);
        }

        if (_value.Length > 0)
        {
            Changes.Put(_key.WrittenSpan, _value.WrittenSpan);
        }
        else
        {
            Changes.Delete(_key.WrittenSpan);
        }
    }

    /// <summary>Notes units that the pages count as taken although no stored block map refers to them.</summary>
    public void AddUnreferenced(UnitRun run)
    {
        _unreferenced.Open.WriteInt64(run.Start);
        _unreferenced.Open.WriteInt64(run.Count);
        Flush(_unreferenced, ListRecordBytes);
    }

    /// <summary>Notes a block map that has blocks in the journal.</summary>
    public void AddOverlaid(CollectionId collection, ObjectId id, int chunk)
    {
        MetadataKeys.WriteObject(_key, collection, id);
        _overlaid.Open.WriteBytes(_key.WrittenSpan);
        _overlaid.Open.WriteInt32(chunk);
        Flush(_overlaid, ListRecordBytes);
    }

    /// <summary>Writes one group of the summary that has changed, once all pages are written.</summary>
    /// <returns>False if none was left.</returns>
    public bool WriteGroup()
    {
        foreach (int group in _changedGroups)
        {
            int first = group * SpaceSummary.GroupPages;
            MetadataKeys.WriteSpace(_key, SpaceRecord.Summary, group);
            Changes.Put(_key.WrittenSpan, _summary.AsSpan(first, Math.Min(SpaceSummary.GroupPages, pages - first)));
            _changedGroups.Remove(group);
            return true;
        }

        return false;
    }

    /// <summary>Ends the lists, which replace those of the last time, and writes the sums.</summary>
    public void End(SpaceState state)
    {
        state = state with { UnreferencedRecords = End(_unreferenced), OverlaidRecords = End(_overlaid) };
        state.Write(_value);
        Changes.Put(MetadataKeys.SpaceState, _value.WrittenSpan);
    }

    private int End(ListRecords list)
    {
        Flush(list, 1);
        for (int i = list.Written; i < list.Stored; i++)
        {
            MetadataKeys.WriteSpace(_key, list.Kind, i);
            Changes.Delete(_key.WrittenSpan);
        }

        (list.Stored, list.Written) = (list.Written, 0);
        return list.Stored;
    }

    private void Flush(ListRecords list, int leastBytes)
    {
        if (list.Open.Length >= leastBytes)
        {
            MetadataKeys.WriteSpace(_key, list.Kind, list.Written++);
            Changes.Put(_key.WrittenSpan, list.Open.WrittenSpan);
            list.Open.Clear();
        }
    }

    private sealed class ListRecords(SpaceRecord kind)
    {
        public SpaceRecord Kind => kind;

        /// <summary>The record that is being filled.</summary>
        public WireWriter Open { get; } = new();

        /// <summary>Records of the list that is being written.</summary>
        public int Written { get; set; }

        /// <summary>Records of the list before it.</summary>
        public int Stored { get; set; }
    }
}
