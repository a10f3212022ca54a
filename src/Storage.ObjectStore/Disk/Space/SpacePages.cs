using Storage.ObjectStore.Metadata;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>The pages of the space map that are in memory; the others are read from the database when they are asked
/// for. A page that has changed stays until a checkpoint has made it durable. Loop only.</summary>
/// <param name="database">Has all that is not here.</param>
/// <param name="records">Gets each page that goes, which takes a tenth of the memory there. What it has of a page
/// that is here may be old.</param>
/// <param name="summary">Says which pages have a record.</param>
/// <param name="changes">Says which pages may go.</param>
/// <param name="budget">Tells the bytes that pages may take.</param>
/// <param name="health">Learns of a damaged page.</param>
internal sealed class SpacePages(
    MetadataDatabase database,
    RecordCache records,
    SpaceSummary summary,
    SpaceChanges changes,
    Func<long> budget,
    StoreHealth health
)
{
    private const int LooksForEviction = 8;
    private readonly Dictionary<int, SpacePage> _pages = [];
    private readonly Queue<SpacePage> _order = new(); // in which they come by for eviction
    private readonly HashSet<int> _fetching = [];
    private readonly HashSet<int> _overtaken = []; // of those: read meanwhile, so what the fetch brings may be old
    private readonly WireWriter _key = new();
    private readonly WireWriter _value = new();
    private readonly WireWriter _evicted = new();
    private SpacePage? _last;

    /// <summary>What the pages take in memory, as estimated.</summary>
    public long Bytes { get; private set; }

    /// <summary>Is told how many bytes were allocated on the heap for a page that has come into memory.</summary>
    public Action<int>? Cached { get; set; }

    /// <summary>Pages that the loop had to wait for, since the store was opened.</summary>
    public long BlockingReads { get; private set; }

    /// <summary>True if <see cref="Get"/> would not have to wait for the database.</summary>
    public bool IsAtHand(int index) =>
        _last?.Index == index
        || !SpaceSummary.NeedsRecord(summary.Pages[index])
        || _pages.ContainsKey(index)
        || records.Contains(KeyOf(index));

    /// <summary>A page; valid until another one is asked for. Blocks unless it <see cref="IsAtHand"/>.</summary>
    /// <exception cref="MalformedDataException">Its record is damaged.</exception>
    public SpacePage Get(int index)
    {
        if (_last?.Index == index)
        {
            return _last;
        }

        if (_pages.TryGetValue(index, out SpacePage? page))
        {
            page.WasUsed = true;
            return _last = page;
        }

        if (_fetching.Contains(index))
        {
            _overtaken.Add(index);
        }

        _value.Clear();
        if (SpaceSummary.NeedsRecord(summary.Pages[index]) && !records.TryRead(KeyOf(index), _value))
        {
            BlockingReads++;
            database.Read(KeyOf(index), _value, cachedOnly: false);
        }

        return _last = Add(index, _value.WrittenSpan);
    }

    /// <summary>A page takes so many bytes more than before.</summary>
    public void CountGrowth(int bytes) => Bytes += bytes;

    /// <summary>Notes that another thread is about to read a page.</summary>
    public void BeginFetch(int index) => _fetching.Add(index);

    /// <summary>Takes what another thread has read of a page, unless the loop has read it meanwhile.</summary>
    /// <exception cref="MalformedDataException">Its record is damaged.</exception>
    public void EndFetch(int index, ReadOnlySpan<byte> value)
    {
        _fetching.Remove(index);
        if (!_overtaken.Remove(index))
        {
            Add(index, value).WasUsed = true;
        }
    }

    private SpacePage Add(int index, ReadOnlySpan<byte> value)
    {
        long allocated = GC.GetAllocatedBytesForCurrentThread();
        SpacePage page = Evict() ?? new SpacePage();
        try
        {
            SpacePageFormat.Read(page, index, summary.Pages[index], value);
        }
        catch (MalformedDataException error)
        {
            health.Fail(error); // callers further up would take it for a peer's bad message, and go on
            throw;
        }

        Cached?.Invoke((int)(GC.GetAllocatedBytesForCurrentThread() - allocated));
        _pages.Add(index, page);
        _order.Enqueue(page);
        Bytes += page.Bytes;
        return page;
    }

    // Looks at a few only; those that cannot go yet, or were used since they last came by, come by again.
    private SpacePage? Evict()
    {
        SpacePage? spare = null;
        for (int i = 0; i < LooksForEviction && _order.Count > 0 && Bytes > budget(); i++)
        {
            SpacePage victim = _order.Dequeue();
            if (victim.WasUsed || !changes.IsDurable(victim) || victim == _last)
            {
                victim.WasUsed = false;
                _order.Enqueue(victim);
                continue;
            }

            if (SpaceSummary.NeedsRecord(summary.Pages[victim.Index]))
            {
                SpacePageFormat.Write(_evicted, victim);
                records.Put(KeyOf(victim.Index), _evicted.WrittenSpan);
            }

            _pages.Remove(victim.Index);
            Bytes -= victim.Bytes;
            spare = victim;
        }

        return spare;
    }

    private ReadOnlySpan<byte> KeyOf(int index)
    {
        MetadataKeys.WriteSpace(_key, SpaceRecord.Page, index);
        return _key.WrittenSpan;
    }
}
