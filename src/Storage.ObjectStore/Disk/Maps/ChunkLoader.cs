using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>Fills block maps from what the database has of them. Loop only.</summary>
internal sealed class ChunkLoader
{
    private readonly Overlays _overlays;
    private readonly DirtyState _dirty;
    private readonly BufferPool _pool;
    private readonly MountedJournal _journal;
    private readonly ChunkFormat.PieceVisitor _addPiece;
    private readonly SortedDictionary<int, OverlayBlock> _found = []; // overlays of the chunk that is being loaded
    private readonly List<ChunkBlob> _blobs = [];

    public ChunkLoader(Overlays overlays, DirtyState dirty, BufferPool pool, MountedJournal journal)
    {
        (_overlays, _dirty, _pool, _journal) = (overlays, dirty, pool, journal);
        _addPiece = AddPiece;
    }

    /// <summary>Fills an empty chunk.</summary>
    public void Load(Chunk chunk, ReadOnlySpan<byte> value)
    {
        _blobs.Clear();
        ChunkFormat.Read(value, ref chunk.Units, chunk.Checksums, _addPiece, _blobs);
        if (_blobs.Count > 0)
        {
            chunk.Blobs = [.. _blobs];
            foreach (ChunkBlob slot in _blobs)
            {
                chunk.BlobMask |= slot.Mask;
            }
        }

        if (_found.Count > 0)
        {
            foreach ((int block, OverlayBlock overlay) in _found)
            {
                _overlays.Install(chunk, block, overlay);
            }

            _found.Clear();
            _dirty.Mark(chunk);
        }
    }

    // Only a mount meets overlays in the database: a chunk that has some stays in memory.
    private void AddPiece(int block, Piece piece, long position, ReadOnlySpan<byte> bytes)
    {
        if (!_found.TryGetValue(block, out OverlayBlock? overlay))
        {
            overlay = _overlays.Rent();
            _found.Add(block, overlay);
        }

        if (piece.Kind == PieceKind.Journal)
        {
            piece.Batch = _journal.Take(position, piece.Length, _pool);
            piece.Source = (int)(position - piece.Batch.Position);
        }
        else if (piece.Kind == PieceKind.Inline)
        {
            piece.Kind = PieceKind.Journal;
            piece.Batch = new JournalBatch(_pool.Rent(piece.Length)) { Durable = true, Length = piece.Length };
            bytes.CopyTo(piece.Batch.Span);
        }

        overlay.Add(in piece);
    }
}
