using System.Numerics;
using System.Runtime.InteropServices;
using Storage.Cluster;
using Storage.ObjectStore.Metadata;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Counts the references to every unit from the block maps in the database. Where the counts of the whole disk do not
/// fit into the given memory, it reads the block maps once for each part of the disk. Blocking.
/// </summary>
/// <param name="at">A view of the database; is moved.</param>
/// <param name="objects">Whose the block maps are.</param>
/// <param name="units">Of the disk.</param>
/// <param name="memoryBytes">What the counts may take.</param>
/// <param name="progress">Told the share that is done, 0 to 1, now and then; may be null.</param>
internal sealed class SpaceRecount(
    MetadataIterator at,
    ObjectTable objects,
    long units,
    long memoryBytes,
    Action<double>? progress
)
{
    /// <summary>Records of the database that are read between two reports of the progress.</summary>
    public const int RecordsPerReport = 1 << 16;

    private const int UsualPageBytes = 700; // with one snapshot
    private readonly int _pageCount = SpaceMap.PagesOf(units);
    private readonly uint[] _checksums = new uint[Chunk.Blocks];
    private readonly List<ChunkBlob> _blobs = [];
    private readonly List<Piece> _pieces = [];
    private ulong _overlayMask;

    /// <summary>Units that block maps refer to.</summary>
    public long Allocated { get; private set; }

    /// <summary>What is compressed, by pool.</summary>
    public Dictionary<long, CompressionFigures> Compressed { get; } = [];

    /// <summary>What collections take. A unit counts for the oldest object that refers to it.</summary>
    public Dictionary<CollectionId, SpaceBook> Books { get; } = [];

    /// <summary>The block maps that have blocks in the journal.</summary>
    public List<(StoredObject Owner, int Chunk)> Overlaid { get; } = [];

    /// <summary>References to units that the disk does not have.</summary>
    public long Beyond { get; private set; }

    /// <summary>Counts. The properties are right afterwards.</summary>
    /// <param name="counted">Gets each page of the disk in order, with its counts; null if it is free. It may move the
    /// view of the database.</param>
    /// <exception cref="Wire.MalformedDataException">A block map cannot be read.</exception>
    public void Run(Action<int, SpacePage?> counted)
    {
        int width = (int)Math.Clamp(memoryBytes / UsualPageBytes, 1, _pageCount);
        for (int first = 0; first < _pageCount; )
        {
            var part = new Part(first, Math.Min(width, _pageCount - first));
            if (!TryCount(part))
            {
                width = part.Pages.Length / 2;
                continue;
            }

            Sum(part);
            foreach (SpacePage? page in part.Pages)
            {
                counted(first++, page);
            }
        }
    }

    // False if the part needs too much memory.
    private bool TryCount(Part part)
    {
        foreach (UnitRun run in SpaceMap.Unusable(units))
        {
            part.Add(run.Start, run.Count);
        }

        ChunkFormat.PieceVisitor addPiece = (block, piece, _, _) =>
        {
            _overlayMask |= 1UL << block;
            _pieces.Add(piece);
        };
        StoredObject? owner = null;
        long chunks = 0;
        for (at.Seek([MetadataKeys.ChunkPrefix]); at.IsValid && at.Key[0] == MetadataKeys.ChunkPrefix; at.Next())
        {
            (ulong number, int index) = MetadataKeys.ReadChunk(at.Key);
            owner = owner?.Number == number ? owner : objects.Find(number);
            CountChunk(part, index < owner?.Chunks ? owner : null, index, addPiece);
            if (part.Bytes > memoryBytes && part.Pages.Length > 1)
            {
                return false;
            }

            if (++chunks % RecordsPerReport == 0 && objects.All.Count > 0)
            {
                double read = Math.Min(1, (double)number / objects.All[^1].Number);
                progress?.Invoke((part.First + (read * part.Pages.Length)) / _pageCount);
            }
        }

        return true;
    }

    // A block map without an owner keeps its units until a repair removes it.
    private void CountChunk(Part part, StoredObject? owner, int index, ChunkFormat.PieceVisitor addPiece)
    {
        UnitMap map = default;
        _blobs.Clear();
        _pieces.Clear();
        _overlayMask = 0;
        ChunkFormat.Read(at.Value, ref map, _checksums, addPiece, _blobs);
        (long before, long savedBefore) = (part.Allocated, part.Saved);
        for (int block = 0; block < Chunk.Blocks; )
        {
            int count = map.RunLength(block);
            Count(part, map[block], count);
            block += Math.Max(1, count);
        }

        foreach (ChunkBlob slot in _blobs)
        {
            Count(part, slot.Blob);
        }

        foreach (ref readonly Piece piece in CollectionsMarshal.AsSpan(_pieces))
        {
            if (piece.Kind == PieceKind.Disk)
            {
                Count(part, piece.Unit, 1);
            }
            else if (piece.Kind == PieceKind.Blob)
            {
                Count(part, piece.Blob!);
            }
        }

        // A block in the journal will need a unit, and counts as one: once, with the first part.
        int overlaid = part.First == 0 ? BitOperations.PopCount(_overlayMask) : 0;
        if (owner is { } stored && (part.Allocated > before || overlaid > 0))
        {
            BookOf(part.Books, stored.Collection.Id)
                .Add(stored.Hash, part.Allocated - before + overlaid, part.Saved - savedBefore);
            if (overlaid > 0)
            {
                part.Overlaid.Add((stored, index));
            }
        }
    }

    private void Count(Part part, Blob blob)
    {
        if (Count(part, blob.Unit, 1) == 1)
        {
            part.Saved += blob.Blocks - blob.Units;
            UnitReferences.Account(part.Compressed, blob, 1);
        }

        Count(part, blob.Unit + 1, blob.Units - 1);
    }

    private long Count(Part part, long start, int count)
    {
        if (start + count - 1 > units)
        {
            part.Beyond += part.First == 0 ? count : 0;
            return 0;
        }

        long taken = part.Add(start, count);
        part.Allocated += taken;
        return taken;
    }

    private void Sum(Part part)
    {
        Allocated += part.Allocated;
        Beyond += part.Beyond;
        Overlaid.AddRange(part.Overlaid);
        foreach ((long pool, CompressionFigures more) in part.Compressed)
        {
            CompressionFigures sum = Compressed.GetValueOrDefault(pool);
            Compressed[pool] = new(sum.OriginalBytes + more.OriginalBytes, sum.StoredBytes + more.StoredBytes);
        }

        foreach ((CollectionId collection, SpaceBook book) in part.Books)
        {
            book.Split(0, 0, BookOf(Books, collection));
        }
    }

    private static SpaceBook BookOf(Dictionary<CollectionId, SpaceBook> books, CollectionId collection) =>
        CollectionsMarshal.GetValueRefOrAddDefault(books, collection, out _) ??= new SpaceBook();

    /// <summary>Pages that are counted together, and their sums.</summary>
    private sealed class Part(int first, int pages)
    {
        public int First => first;

        public SpacePage?[] Pages { get; } = new SpacePage?[pages];

        public long Bytes { get; private set; }

        public long Allocated { get; set; }

        public long Saved { get; set; }

        public long Beyond { get; set; }

        public Dictionary<long, CompressionFigures> Compressed { get; } = [];

        public Dictionary<CollectionId, SpaceBook> Books { get; } = [];

        public List<(StoredObject, int)> Overlaid { get; } = [];

        /// <summary>Adds a reference to those units of a run that lie in this part.</summary>
        /// <returns>How many of them had none.</returns>
        public long Add(long start, long count)
        {
            long taken = 0;
            for (var walk = new StretchWalk(start, count); walk.MoveNext(); )
            {
                if ((uint)(walk.Page - first) >= (uint)Pages.Length)
                {
                    continue;
                }

                ref SpacePage? page = ref Pages[walk.Page - first];
                Bytes -= page?.Bytes ?? 0;
                page ??= SpacePage.Empty(walk.Page);
                taken += BitOperations.PopCount(page.Add(walk.Stretch, walk.Mask));
                Bytes += page.Bytes;
            }

            return taken;
        }
    }
}
