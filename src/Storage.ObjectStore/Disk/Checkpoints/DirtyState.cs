using Storage.Invariants;

namespace Storage.ObjectStore.Disk;

/// <summary>What an object that is gone left in the database.</summary>
/// <param name="Number">The number its block maps are under.</param>
/// <param name="Chunks">How many there may be.</param>
/// <param name="Omap">The number of its omap; 0 if it has none there.</param>
internal readonly record struct Burial(ulong Number, int Chunks, ulong Omap);

/// <summary>What is known in memory otherwise than the database has it, since the last snapshot. Loop only.</summary>
/// <param name="changed">Called when an object or a collection gets its first change.</param>
internal sealed class DirtyState(Action changed)
{
    private readonly List<DiskCollection> _collections = [];
    private readonly List<(ulong Log, long First)> _trimmedSegments = []; // the database has them, nobody needs them
    private List<Onode> _objects = [];
    private List<Burial> _burials = [];
    private bool _hasObjects; // that have changed, and are not only carried

    /// <summary>The checkpoint that is to write down what changes now; grows with each snapshot.</summary>
    public long Generation { get; private set; } = 1;

    /// <summary>True if there is anything to write down.</summary>
    public bool Any => _hasObjects || _collections.Count > 0;

    /// <summary>Objects that the next snapshot has to look at.</summary>
    public int Objects => _objects.Count;

    /// <summary>True if a block map has changed.</summary>
    public bool HasChunks { get; private set; }

    /// <summary>Notes a change of an object that the snapshot under way does not wait for any more.</summary>
    public void Mark(Onode onode)
    {
        if (onode.DirtyGeneration != Generation || !_hasObjects)
        {
            Carry(onode);
            _hasObjects = true;
            changed();
        }
    }

    /// <summary>Has the next snapshot look at an object, but does not ask for a checkpoint.</summary>
    public void Carry(Onode onode)
    {
        if (onode.DirtyGeneration != Generation)
        {
            Invariant.Holds(onode.DirtyGeneration == 0); // else it was not frozen
            onode.DirtyGeneration = Generation;
            _objects.Add(onode);
        }
    }

    public void Mark(Chunk chunk)
    {
        chunk.Dirty = true;
        HasChunks = true;
        Mark(chunk.Owner!);
    }

    public void Mark(DiskCollection collection)
    {
        if (collection.DirtyGeneration != Generation)
        {
            collection.DirtyGeneration = Generation;
            _collections.Add(collection);
            changed();
        }
    }

    /// <summary>Notes that a name got or lost its object.</summary>
    public void Unsettle(Onode onode)
    {
        onode.UnsettledGeneration = Generation;
        onode.Collection.Unsettled.Add(onode.Id);
        Mark(onode);
    }

    /// <summary>Notes what the database has of an object or an omap that is gone.</summary>
    public void Bury(Burial burial) => _burials.Add(burial);

    /// <summary>Notes a log's segment that nobody needs any more.</summary>
    public void Forget(CollectionLog log, CollectionLog.Segment segment)
    {
        if (segment.IsStored)
        {
            _trimmedSegments.Add((log.Number, segment.First));
        }
    }

    /// <summary>Hands everything to a snapshot; what changes from now on is the next one's.</summary>
    /// <param name="objects">An empty list, exchanged for that of the objects.</param>
    /// <param name="burials">Likewise.</param>
    /// <param name="collections">Gets the collections.</param>
    /// <param name="trimmedSegments">Gets the logs' segments to be deleted.</param>
    public void Take(
        ref List<Onode> objects,
        ref List<Burial> burials,
        List<DiskCollection> collections,
        List<(ulong Log, long First)> trimmedSegments
    )
    {
        (objects, _objects) = (_objects, objects);
        (burials, _burials) = (_burials, burials);
        collections.AddRange(_collections);
        _collections.Clear();
        trimmedSegments.AddRange(_trimmedSegments);
        _trimmedSegments.Clear();
        HasChunks = _hasObjects = false;
        Generation++;
    }
}
