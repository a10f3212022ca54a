namespace Storage.ObjectStore.Disk;

/// <summary>A block whose newest content is not (all) in its place on the disk. The pieces cover it without overlap, in
/// order.</summary>
internal sealed class OverlayBlock
{
    private Piece _only; // most have one piece: it lies in the object itself
    private Piece[]? _pieces; // once it had more

    public int Count { get; private set; }

    /// <summary>Grows with every change; never the same for two states of any block.</summary>
    public long Version { get; set; }

    /// <summary>
    /// The unit that the block lay in and that nothing else refers to, or 0: it is written there again if the journal
    /// holds all of the new content. Holds the unit's reference.
    /// </summary>
    public long Home { get; set; }

    /// <summary>True if no part of the block is on the disk only.</summary>
    public bool IsInMemory
    {
        get
        {
            foreach (ref readonly Piece piece in Pieces)
            {
                if (piece.Kind is PieceKind.Disk or PieceKind.Blob)
                {
                    return false;
                }
            }

            return true;
        }
    }

    /// <summary>True if a part of the block lies compressed.</summary>
    public bool IsInBlob
    {
        get
        {
            foreach (ref readonly Piece piece in Pieces)
            {
                if (piece.Kind == PieceKind.Blob)
                {
                    return true;
                }
            }

            return false;
        }
    }

    /// <summary>True if a part of the block comes from a batch that the disk has damaged.</summary>
    public bool IsRotten
    {
        get
        {
            foreach (ref readonly Piece piece in Pieces)
            {
                if (piece.Batch?.Damage?.Touches(piece.Source, piece.Length) == true)
                {
                    return true;
                }
            }

            return false;
        }
    }

    public ref Piece this[int index] => ref All[index];

    public ReadOnlySpan<Piece> Pieces => All[..Count];

    private Span<Piece> All => _pieces ?? System.Runtime.InteropServices.MemoryMarshal.CreateSpan(ref _only, 1);

    public void Add(in Piece piece)
    {
        if (Count == All.Length)
        {
            var more = new Piece[Count * 2 + 1];
            All.CopyTo(more);
            _only = default;
            _pieces = more;
        }

        All[Count++] = piece;
    }

    public void Clear()
    {
        All[..Count].Clear();
        Count = 0;
    }
}
