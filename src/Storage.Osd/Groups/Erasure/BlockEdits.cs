using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>What a write makes of one block of its object.</summary>
internal enum BlockFate : byte
{
    Kept,

    /// <summary>It had data, and has none afterwards.</summary>
    Hole,

    /// <summary>One step brings all of its bytes.</summary>
    Whole,

    /// <summary>Its bytes are put together from steps; the rest is zeroes.</summary>
    Assembled,

    /// <summary>Steps change some of its bytes, and the rest is what it had.</summary>
    Patched,
}

/// <summary>Turns the steps of a client's write, which name any bytes in any order, into whole blocks. One serves all
/// PGs of an OSD, from <see cref="Begin"/> to <see cref="Clear"/> without a break.</summary>
internal sealed class BlockEdits
{
    private const int BlockBytes = StripeLayout.BlockBytes;

    private readonly List<Edit> _edits = [];
    private readonly List<PageBuffer> _pages = [];
    private BlockFate[] _fates = [];
    private BufferSegment[] _data = [];
    private long _lookedAt;

    /// <summary>The object's length afterwards.</summary>
    public long Size { get; private set; }

    /// <summary>Blocks before this one are kept.</summary>
    public int First { get; private set; }

    /// <summary>Blocks from this one on are kept.</summary>
    public int End { get; private set; }

    /// <summary>The steps cover so many blocks that the rest of them were not looked at.</summary>
    public bool IsTooMuch => _lookedAt > OperationLimits.MostLookedAt;

    // Zeroes where the data is empty.
    private readonly record struct Edit(long From, long To, BufferSegment Data);

    /// <summary>Finds what a transaction's changes of data build on.</summary>
    /// <param name="steps">A client's, for one object.</param>
    /// <param name="id">The object.</param>
    /// <param name="first">The first step behind the last one that replaces the object.</param>
    /// <returns>The object, the clone that it is rolled back to, or null if it is removed first.</returns>
    public static ObjectId? BaseOf(ReadOnlySpan<TransactionStep> steps, ObjectId id, out int first)
    {
        for (first = steps.Length; first > 0; first--)
        {
            if (steps[first - 1].Code is TransactionCode.Remove or TransactionCode.Clone)
            {
                return steps[first - 1].Code == TransactionCode.Clone ? steps[first - 1].Object : null;
            }
        }

        return id;
    }

    public static bool ChangesData(in TransactionStep step) =>
        step.Code is TransactionCode.Write or TransactionCode.Zero or TransactionCode.Truncate;

    public void Begin(in BlockMap old) => Size = old.Size;

    /// <summary>Takes the next step; those that change no data are passed over.</summary>
    public void Add(in BlockMap old, in TransactionStep step)
    {
        if (step.Code == TransactionCode.Write)
        {
            Add(in old, new Edit(step.Offset, step.Offset + step.Length, step.Data));
            Size = Math.Max(Size, step.Offset + step.Length);
        }
        else if (ChangesData(in step))
        {
            // What follows an object's end in its last block is zeroes, so that block goes with its last byte.
            bool toEnd = step.Code == TransactionCode.Truncate || step.Offset + step.Length >= Size;
            long to = toEnd ? (long)StripeLayout.BlocksOf(Size) * BlockBytes : step.Offset + step.Length;
            Add(in old, new Edit(step.Offset, step.Offset < Size ? to : step.Offset, default));
            Size = step.Code == TransactionCode.Truncate ? step.Offset : Size;
        }
    }

    public BlockFate FateOf(int block) => block < End ? _fates[block] : BlockFate.Kept;

    /// <summary>A written block's bytes, once <see cref="Assemble"/> has run.</summary>
    public BufferSegment DataOf(int block) => _data[block];

    /// <summary>Gives a block that is not written whole the memory in which it is put together.</summary>
    /// <param name="block">The block.</param>
    /// <param name="old">What it had, if it is patched.</param>
    public void Prepare(int block, BufferSegment old)
    {
        _pages.Add(BufferPool.Shared.Rent(BlockBytes));
        _data[block] = _pages[^1].Slice(0, BlockBytes);
        _data[block].Span[old.Length..].Clear();
        old.Span.CopyTo(_data[block].Span);
    }

    /// <summary>Applies the steps to the prepared blocks.</summary>
    public void Assemble()
    {
        for (int i = 0; i < _edits.Count && _pages.Count > 0; i++)
        {
            Edit edit = _edits[i];
            for (int block = (int)(edit.From / BlockBytes); block < StripeLayout.BlocksOf(edit.To); block++)
            {
                if (_fates[block] is BlockFate.Assembled or BlockFate.Patched)
                {
                    long from = Math.Max(edit.From, (long)block * BlockBytes);
                    int length = (int)(Math.Min(edit.To, (block + 1L) * BlockBytes) - from);
                    Span<byte> part = _data[block].Span.Slice((int)(from % BlockBytes), length);
                    if (edit.Data.IsEmpty)
                    {
                        part.Clear();
                    }
                    else
                    {
                        edit.Data.Span.Slice((int)(from - edit.From), length).CopyTo(part);
                    }
                }
            }
        }
    }

    /// <summary>Holds the data of the steps that do not begin at a block against its checksums, which belong to other
    /// blocks than those of the shards.</summary>
    public void VerifyUnaligned()
    {
        foreach (Edit edit in _edits)
        {
            if (edit.From % BlockBytes != 0)
            {
                ShardBlocks.Verify(edit.Data);
            }
        }
    }

    public void Clear()
    {
        _fates.AsSpan(First..End).Clear();
        _data.AsSpan(First..End).Clear();
        _pages.ForEach(static page => page.Release());
        _pages.Clear();
        _edits.Clear();
        (First, End, _lookedAt) = (0, 0, 0);
    }

    private void Add(in BlockMap old, in Edit edit)
    {
        (int first, int end) = ((int)(edit.From / BlockBytes), StripeLayout.BlocksOf(edit.To));
        _lookedAt += end - first;
        if (edit.To <= edit.From || IsTooMuch)
        {
            return;
        }

        if (end > _fates.Length)
        {
            Array.Resize(ref _fates, Math.Max(end, _fates.Length * 2));
            Array.Resize(ref _data, _fates.Length);
        }

        _edits.Add(edit);
        (First, End) = (End == 0 ? first : Math.Min(First, first), Math.Max(End, end));
        for (int block = first; block < end; block++)
        {
            long at = (long)block * BlockBytes;
            bool isWhole = edit.From <= at && at + BlockBytes <= edit.To;
            _fates[block] = Follow(_fates[block], old.HasData(block), isWhole, edit.Data.IsEmpty);
            if (_fates[block] == BlockFate.Whole)
            {
                _data[block] = edit.Data.Slice((int)(at - edit.From), BlockBytes);
            }
        }
    }

    private static BlockFate Follow(BlockFate before, bool hadData, bool isWhole, bool isZeroes)
    {
        bool isEmpty = before == BlockFate.Hole || (before == BlockFate.Kept && !hadData);
        if (isZeroes && (isWhole || isEmpty))
        {
            return hadData ? BlockFate.Hole : BlockFate.Kept;
        }

        return isWhole ? BlockFate.Whole
            : !isEmpty && before is BlockFate.Kept or BlockFate.Patched ? BlockFate.Patched
            : BlockFate.Assembled;
    }
}
