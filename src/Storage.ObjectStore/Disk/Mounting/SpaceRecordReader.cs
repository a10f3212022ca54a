using Storage.Cluster;
using Storage.ObjectStore.Metadata;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>Reads what <see cref="SpaceRecordWriter"/> has written. Each method throws
/// <see cref="MalformedDataException"/> if its records are missing or damaged.</summary>
/// <param name="at">A view of the database; is moved.</param>
/// <param name="state">The sums that belong to the records.</param>
internal sealed class SpaceRecordReader(MetadataIterator at, SpaceState state)
{
    private readonly WireWriter _key = new();

    /// <summary>Reads the byte of each page.</summary>
    public byte[] ReadSummary()
    {
        byte[] summary = new byte[SpaceMap.PagesOf(state.Units)];
        MetadataKeys.WriteSpace(_key, SpaceRecord.Summary, 0);
        for (at.Seek(_key.WrittenSpan); at.IsValid && MetadataKeys.IsSpace(at.Key, SpaceRecord.Summary); at.Next())
        {
            long first = (long)MetadataKeys.ReadSpaceIndex(at.Key) * SpaceSummary.GroupPages;
            if (first < 0 || first + at.Value.Length > summary.Length)
            {
                throw Damaged("a summary of pages that the disk does not have");
            }

            at.Value.CopyTo(summary.AsSpan((int)first));
        }

        return SpaceSummary.IsValid(summary) ? summary : throw Damaged("a summary with an unknown grade");
    }

    /// <summary>Reads the counts of a page.</summary>
    public void ReadPage(SpacePage page, int index, byte summary)
    {
        MetadataKeys.WriteSpace(_key, SpaceRecord.Page, index);
        bool isThere = SpaceSummary.NeedsRecord(summary) && at.TrySeek(_key.WrittenSpan);
        SpacePageFormat.Read(page, index, summary, isThere ? at.Value : default);
    }

    /// <summary>Reads what each collection's data takes.</summary>
    /// <param name="bookOf">Gives the empty book that is to get it.</param>
    public void ReadBooks(Func<CollectionId, SpaceBook> bookOf)
    {
        MetadataKeys.WriteSpace(_key, SpaceRecord.Book, 0);
        for (at.Seek(_key.WrittenSpan); at.IsValid && MetadataKeys.IsSpace(at.Key, SpaceRecord.Book); at.Next())
        {
            SpaceBook book = bookOf(MetadataKeys.ReadSpaceBook(at.Key));
            for (var reader = new WireReader(at.Value); reader.Remaining > 0; )
            {
                book.Add(reader.ReadUInt16(), reader.ReadInt64(), reader.ReadInt64());
            }
        }
    }

    /// <summary>Reads the units that the pages count as taken although no block map refers to them.</summary>
    /// <returns>Their runs, in the order of the disk.</returns>
    public List<UnitRun> ReadUnreferenced()
    {
        var runs = new List<UnitRun>();
        for (int i = 0; i < state.UnreferencedRecords; i++)
        {
            for (var reader = new WireReader(Record(SpaceRecord.Unreferenced, i)); reader.Remaining > 0; )
            {
                var run = new UnitRun(reader.ReadInt64(), reader.ReadInt64());
                runs.Add(
                    run is { Start: > 0, Count: > 0 } && run.Count <= state.Units - run.Start + 1
                        ? run
                        : throw Damaged($"{run.Count} units from {run.Start} on, which the disk does not have")
                );
            }
        }

        runs.Sort();
        return runs;
    }

    /// <summary>Reads which block maps have blocks in the journal.</summary>
    public List<(CollectionId Collection, ObjectId Id, int Chunk)> ReadOverlaid()
    {
        var chunks = new List<(CollectionId, ObjectId, int)>();
        for (int i = 0; i < state.OverlaidRecords; i++)
        {
            for (var reader = new WireReader(Record(SpaceRecord.Overlaid, i)); reader.Remaining > 0; )
            {
                ReadOnlySpan<byte> key = reader.ReadBytes();
                chunks.Add((MetadataKeys.ReadCollection(key), MetadataKeys.ReadObject(key), reader.ReadInt32()));
            }
        }

        return chunks;
    }

    private ReadOnlySpan<byte> Record(SpaceRecord kind, int index)
    {
        MetadataKeys.WriteSpace(_key, kind, index);
        return at.TrySeek(_key.WrittenSpan) ? at.Value : throw Damaged($"a list without its record {index}");
    }

    private static MalformedDataException Damaged(string what) => new($"the space map has {what}; {SpaceState.Remedy}");
}
