using System.Numerics;
using Storage.ObjectStore.Metadata;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// What has changed of the space map and of collections' books, and its way into a checkpoint. The snapshot takes them
/// as of the same moment as the block maps, in slices; what is about to change before its turn is written down first.
/// Loop only.
/// </summary>
/// <param name="records">Writes them down.</param>
internal sealed class SpaceChanges(SpaceRecordWriter records)
{
    private const int RunsPerWork = 64;
    private const int EntriesPerWork = 64;
    private readonly List<UnitRun> _unreferenced = [];
    private List<SpacePage> _pages = [];
    private List<SpacePage> _takenPages = [];
    private List<DiskCollection> _books = [];
    private List<DiskCollection> _takenBooks = [];
    private SpaceState? _taking;
    private long _generation = 1; // the checkpoint that is to write down what changes now
    private long _durable;
    private int _nextPage;
    private int _nextBook;
    private int _nextRun;

    /// <summary>Bytes of the pages that stay in memory until the next checkpoint.</summary>
    public long PinnedBytes { get; private set; }

    /// <summary>False makes the next mount count the space anew.</summary>
    public bool IsTrusted { get; set; } = true;

    /// <summary>True if the database has a page as it is in memory.</summary>
    public bool IsDurable(SpacePage page) => page.ChangedIn <= _durable;

    /// <summary>A page is about to change.</summary>
    public void Mark(SpacePage page)
    {
        if (page.ChangedIn != _generation)
        {
            Write(page);
            page.ChangedIn = _generation;
            _pages.Add(page);
            PinnedBytes += page.Bytes;
        }
    }

    /// <summary>A collection's book is about to change.</summary>
    public void Mark(DiskCollection collection)
    {
        if (collection.Space.ChangedIn != _generation)
        {
            Write(collection);
            collection.Space.ChangedIn = _generation;
            _books.Add(collection);
        }
    }

    /// <summary>Fixes the moment of a snapshot.</summary>
    /// <param name="changes">Gets the records.</param>
    /// <param name="state">The sums at this moment.</param>
    /// <returns>An empty list, which the caller fills at once with the units that are counted as taken, but are on
    /// their way to the free space.</returns>
    public List<UnitRun> Take(MetadataChanges changes, SpaceState state)
    {
        records.Changes = changes;
        (_takenPages, _pages) = (_pages, _takenPages);
        (_takenBooks, _books) = (_books, _takenBooks);
        (_nextPage, _nextBook, _nextRun) = (0, 0, 0);
        (_taking, PinnedBytes) = (state, 0);
        _generation++;
        return _unreferenced;
    }

    /// <summary>Notes the blocks that a chunk has in the journal at the snapshot's moment. A stored block map does not
    /// name the units that these blocks keep to return to, so a mount frees them.</summary>
    public void AddOverlaid(Onode onode, Chunk chunk)
    {
        records.AddOverlaid(onode.Collection.Id, onode.Id, chunk.Index);
        for (ulong left = chunk.OverlayMask; left != 0; left &= left - 1)
        {
            if (chunk.OverlayAt(BitOperations.TrailingZeroCount(left))!.Home is not 0 and long home)
            {
                records.AddUnreferenced(new UnitRun(home, 1));
            }
        }
    }

    /// <summary>Writes a slice of the snapshot down.</summary>
    /// <param name="work">How much; a page counts 1.</param>
    /// <returns>The work that is left; above 0 only if all is written.</returns>
    public int Continue(int work)
    {
        for (; work > 0 && _nextPage < _takenPages.Count; work--)
        {
            Write(_takenPages[_nextPage++]);
        }

        while (work > 0 && _nextBook < _takenBooks.Count)
        {
            work -= 1 + (_takenBooks[_nextBook].Space.ByHash.Count / EntriesPerWork);
            Write(_takenBooks[_nextBook++]);
        }

        for (; work > 0 && _nextRun < _unreferenced.Count; work--)
        {
            for (int end = Math.Min(_nextRun + RunsPerWork, _unreferenced.Count); _nextRun < end; _nextRun++)
            {
                records.AddUnreferenced(_unreferenced[_nextRun]);
            }
        }

        while (work > 0 && records.WriteGroup())
        {
            work--;
        }

        return work;
    }

    /// <summary>All of the snapshot is written down, the objects too.</summary>
    public void End()
    {
        records.End(IsTrusted ? _taking! : _taking! with { Checkpoint = [] });
        _taking = null;
        _takenPages.Clear();
        _takenBooks.Clear();
        _unreferenced.Clear();
    }

    /// <summary>The database has the last snapshot.</summary>
    public void OnDurable() => _durable = _generation - 1;

    private void Write(SpacePage page)
    {
        if (IsAwaited(page.ChangedIn, page.WrittenIn))
        {
            page.WrittenIn = page.ChangedIn;
            records.WritePage(page);
        }
    }

    private void Write(DiskCollection collection)
    {
        if (IsAwaited(collection.Space.ChangedIn, collection.Space.WrittenIn))
        {
            collection.Space.WrittenIn = collection.Space.ChangedIn;
            records.WriteBook(collection.Id, collection.Space);
        }
    }

    private bool IsAwaited(long changedIn, long writtenIn) => changedIn > writtenIn && changedIn < _generation;
}
