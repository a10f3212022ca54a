using Storage.Invariants;
using Storage.ObjectStore.Metadata;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// The snapshot of a checkpoint: everything that changed, as of one moment, written down in short slices between which
/// the loop serves others. What is about to change before its turn has come is written down first
/// (<see cref="Freeze"/>), so that all of it is of that moment. Loop only.
/// </summary>
/// <param name="loop">The store's loop.</param>
/// <param name="pool">Memory for what is written down.</param>
/// <param name="records">Follows the records of objects and block maps.</param>
/// <param name="dirty">What changed.</param>
/// <param name="space">What changed of the space map.</param>
/// <param name="health">Ends it all.</param>
/// <param name="taken">Called when all is written down.</param>
/// <param name="settled">Called when what was kept until the database had it is forgotten.</param>
internal sealed class CheckpointSnapshot(
    IEventLoop loop,
    BufferPool pool,
    RecordCache records,
    DirtyState dirty,
    SpaceChanges space,
    StoreHealth health,
    Action taken,
    Action settled
) : IDisposable
{
    // Objects and omap entries, and half as many block maps; a fraction of a millisecond, one on a crowded machine.
    private const int SliceWork = 64;
    private const int ChunkWork = 2;
    private readonly WireWriter _key = new();
    private readonly WireWriter _value = new(4096);
    private readonly WireWriter _chunk = new(1024);
    private readonly List<DiskCollection> _collections = [];
    private readonly List<(ulong Log, long First)> _trimmedSegments = [];
    private readonly List<CapturedSegment> _captured = [];
    private readonly List<(ulong Number, OmapOverlay Overlay)> _layers = [];
    private List<Burial> _burying = [];
    private List<Onode> _flushing = [];
    private MetadataChanges? _changes;
    private StoreState _state;
    private OmapLayer.Position _layerAt;
    private bool _isTaking;
    private int _nextCaptured;
    private int _nextLayer;
    private int _nextFlushing;
    private int _nextBurying;
    private int _nextSettling;

    // What is written of a segment.
    private readonly record struct CapturedSegment(CollectionLog.Segment Segment, ulong Number, int Count, int Length);

    /// <summary>Where a mount begins that finds this snapshot.</summary>
    public ref readonly StoreState State => ref _state;

    /// <summary>What the database gets; from the end of the snapshot until <see cref="ReleaseChanges"/>.</summary>
    public MetadataChanges Changes => _changes!;

    /// <summary>Fixes the moment, and begins.</summary>
    /// <param name="state">Where the journal is.</param>
    /// <param name="map">The space map, in which no unit is on its way into a block map.</param>
    /// <param name="freed">Units on their way out of it.</param>
    /// <param name="compressed">What is compressed, by pool.</param>
    public void Take(
        in StoreState state,
        SpaceMap map,
        FreedUnits freed,
        IReadOnlyDictionary<long, CompressionFigures> compressed
    )
    {
        Invariant.Holds(map.Unplaced == 0);
        _state = state;
        _changes = new MetadataChanges(pool);
        state.Write(_value);
        var sums = new SpaceState(_value.ToArray(), map.Units, map.Allocated, 0, 0, compressed.ToDictionary());
        freed.CopyTo(space.Take(_changes, sums));
        dirty.Take(ref _flushing, ref _burying, _collections, _trimmedSegments);
        foreach (DiskCollection collection in _collections)
        {
            MetadataKeys.WriteCollection(_key, collection.Id);
            if (collection.Exists)
            {
                CollectionFormat.Write(_value, collection.Log);
                _changes.Put(_key.WrittenSpan, _value.WrittenSpan);
            }
            else
            {
                _changes.Delete(_key.WrittenSpan);
            }

            CaptureLog(collection);
        }

        _collections.Clear();
        foreach ((ulong log, long first) in _trimmedSegments)
        {
            MetadataKeys.WriteLog(_key, log, first);
            _changes.Delete(_key.WrittenSpan);
        }

        _trimmedSegments.Clear();
        _nextLayer = _nextFlushing = _nextBurying = _nextCaptured = 0;
        _layerAt = default;
        _isTaking = true;
        Continue();
    }

    /// <summary>Writes an object down before a change, if the snapshot under way has not come to it yet.</summary>
    public void Freeze(Onode onode)
    {
        if (_isTaking && IsAwaited(onode))
        {
            WriteOnode(onode);
        }
    }

    /// <summary>The database has the changes, or refused them.</summary>
    public void ReleaseChanges()
    {
        _changes?.Dispose();
        _changes = null;
    }

    /// <summary>The checkpoint is durable: reads find its omap entries in the database.</summary>
    public void End()
    {
        space.OnDurable();
        foreach ((_, OmapOverlay overlay) in _layers)
        {
            overlay.EndFlush();
        }

        _layers.Clear();
        _captured.Clear();
        _nextSettling = 0;
    }

    /// <summary>Once the database has it all: forgets, in slices, what was kept for its sake.</summary>
    public void Settle()
    {
        if (!health.IsRunning)
        {
            return;
        }

        for (int work = SliceWork; _nextSettling < _flushing.Count; work--)
        {
            if (work == 0)
            {
                loop.Post(static state => ((CheckpointSnapshot)state!).Settle(), this);
                return;
            }

            Onode onode = _flushing[_nextSettling++];
            onode.Flushing--;
            if (onode.UnsettledGeneration != 0 && onode.UnsettledGeneration < dirty.Generation)
            {
                onode.UnsettledGeneration = 0;
                onode.Collection.Unsettled.Remove(onode.Id);
            }
        }

        _flushing.Clear();
        settled();
    }

    /// <summary>The store is closed: gives back all memory.</summary>
    public void Dispose()
    {
        foreach (CapturedSegment captured in _captured)
        {
            captured.Segment.Abandon(); // trimmed while the checkpoint had still to write it
        }

        ReleaseChanges();
    }

    private bool IsAwaited(Onode onode) => onode.DirtyGeneration != 0 && onode.DirtyGeneration < dirty.Generation;

    private void Continue()
    {
        if (!health.IsRunning)
        {
            return;
        }

        int work = SliceWork;
        while (work > 0 && _nextBurying < _burying.Count)
        {
            work -= WriteBurial(_burying[_nextBurying++]);
        }

        while (work > 0 && _nextCaptured < _captured.Count)
        {
            work -= WriteSegment(_captured[_nextCaptured++]);
        }

        while (work > 0 && _nextFlushing < _flushing.Count)
        {
            Onode onode = _flushing[_nextFlushing++];
            if (IsAwaited(onode))
            {
                work -= WriteOnode(onode);
            }
        }

        while (work > 0 && _nextFlushing == _flushing.Count && _nextLayer < _layers.Count)
        {
            work -= WriteLayer(work);
        }

        if (space.Continue(work) <= 0)
        {
            loop.Post(static state => ((CheckpointSnapshot)state!).Continue(), this);
            return;
        }

        _burying.Clear();
        space.End();
        _state.Write(_value);
        _changes!.Put(MetadataKeys.State, _value.WrittenSpan);
        _isTaking = false;
        taken();
    }

    private int WriteSegment(in CapturedSegment captured)
    {
        MetadataKeys.WriteLog(_key, captured.Number, captured.Segment.First);
        _changes!.Put(_key.WrittenSpan, captured.Segment.Value(captured.Count, captured.Length));
        captured.Segment.EndCapture();
        return 1 + captured.Length / 256;
    }

    /// <summary>Fixes what the checkpoint that begins writes of a log; the segments only grow, so it can be written
    /// later. Those that an earlier checkpoint wrote whole need no memory any more.</summary>
    private void CaptureLog(DiskCollection collection)
    {
        List<CollectionLog.Segment> segments = collection.Log.Segments;
        for (int i = segments.Count - 1; i >= 0 && segments[i].IsInMemory; i--)
        {
            CollectionLog.Segment segment = segments[i];
            if (segment.Captured < segment.Length)
            {
                (int count, int length) = segment.Capture();
                _captured.Add(new CapturedSegment(segment, collection.Log.Number, count, length));
            }
            else if (i < segments.Count - 1)
            {
                segment.Release();
            }
        }
    }

    private int WriteBurial(in Burial dead)
    {
        for (int i = 0; i < dead.Chunks; i++)
        {
            MetadataKeys.WriteChunk(_key, dead.Number, i);
            DeleteRecord();
        }

        if (dead.Omap != 0)
        {
            MetadataKeys.WriteOmap(_key, dead.Omap, default);
            byte[] from = _key.ToArray();
            MetadataKeys.WriteOmap(_key, dead.Omap + 1, default);
            _changes!.DeleteRange(from, _key.WrittenSpan);
        }

        return 1 + dead.Chunks;
    }

    /// <summary>Writes an object down and sets its omap changes aside for their turn; returns what work it
    /// was.</summary>
    private int WriteOnode(Onode onode)
    {
        onode.DirtyGeneration = 0;
        onode.Flushing++;
        if (!onode.Exists)
        {
            MetadataKeys.WriteObject(_key, onode.Collection.Id, onode.Id);
            DeleteRecord();
            return 1;
        }

        if (onode.Omap is { Active.Count: > 0 } omap)
        {
            omap.BeginFlush();
            onode.OmapPersisted = true;
            _layers.Add((onode.OmapNumber, omap));
        }

        // Each checkpoint lists all blocks that are in the journal, also those that write-back could not take.
        if (onode.OverlayBlocks > 0)
        {
            dirty.Carry(onode);
        }

        int work = 2;
        Chunk? copied = OnodeFormat.FindChunkToCopy(onode);
        for (int i = 0; i < onode.Chunks.Length; i++)
        {
            if (onode.Chunks[i] is { OverlayMask: not 0 } overlaid)
            {
                space.AddOverlaid(onode, overlaid);
            }

            // A chunk and its copy are always written together, so that they are the same bytes.
            if (onode.Chunks[i] is { } chunk && (chunk.Dirty || chunk == copied))
            {
                work += ChunkWork;
                copied = WriteChunk(onode, chunk, isCopied: chunk == copied) ? copied : null;
            }
        }

        OnodeFormat.Write(_value, onode);
        _value.WriteRaw(copied is null ? default : _chunk.WrittenSpan);
        MetadataKeys.WriteObject(_key, onode.Collection.Id, onode.Id);
        _changes!.Put(_key.WrittenSpan, _value.WrittenSpan);
        records.Put(_key.WrittenSpan, _value.WrittenSpan);
        return work;
    }

    /// <returns>False if the chunk holds nothing.</returns>
    private bool WriteChunk(Onode onode, Chunk chunk, bool isCopied)
    {
        chunk.Dirty = false;
        MetadataKeys.WriteChunk(_key, onode.Number, chunk.Index);
        if (!ChunkFormat.Write(_chunk, chunk))
        {
            if (chunk.Index < onode.PersistedChunks)
            {
                DeleteRecord();
            }

            return false;
        }

        onode.PersistedChunks = Math.Max(onode.PersistedChunks, chunk.Index + 1);
        _changes!.Put(_key.WrittenSpan, _chunk.WrittenSpan);
        if (isCopied)
        {
            records.Remove(_key.WrittenSpan);
        }
        else
        {
            records.Put(_key.WrittenSpan, _chunk.WrittenSpan);
        }

        return true;
    }

    private void DeleteRecord()
    {
        _changes!.Delete(_key.WrittenSpan);
        records.Remove(_key.WrittenSpan);
    }

    private int WriteLayer(int limit)
    {
        (ulong number, OmapOverlay overlay) = _layers[_nextLayer];
        OmapLayer layer = overlay.Flushing!;
        int written = 0;
        while (written < limit && !layer.IsEnd(_layerAt))
        {
            ref readonly OmapEntry entry = ref layer[_layerAt];
            MetadataKeys.WriteOmap(_key, number, entry.Key.Span);
            if (entry.Removed)
            {
                _changes!.Delete(_key.WrittenSpan);
            }
            else
            {
                _changes!.Put(_key.WrittenSpan, entry.Value.Span);
            }

            _layerAt = layer.Next(_layerAt);
            written++;
        }

        if (layer.IsEnd(_layerAt))
        {
            _nextLayer++;
            _layerAt = default;
        }

        return Math.Max(1, written);
    }
}
