using System.Numerics;
using Storage.Invariants;

namespace Storage.Volumes;

/// <summary>A set of a volume's data objects by their indexes. Takes memory by what is in it: a few bytes for each
/// object, less where they lie together.</summary>
internal sealed class ObjectIndexes
{
    private const int WordsPerPiece = 8;
    private const int PieceOrder = 9; // 512 indexes
    private readonly Dictionary<long, ulong[]> _pieces = [];
    private readonly SortedSet<long> _numbers = []; // of the pieces

    /// <summary>How many there are.</summary>
    public long Count { get; private set; }

    /// <summary>Adds an index; nothing if it is there.</summary>
    public void Add(long index)
    {
        Invariant.Holds(index >= 0);
        if (!_pieces.TryGetValue(index >> PieceOrder, out ulong[]? piece))
        {
            _pieces.Add(index >> PieceOrder, piece = new ulong[WordsPerPiece]);
            _numbers.Add(index >> PieceOrder);
        }

        ref ulong word = ref piece[(index >> 6) & (WordsPerPiece - 1)];
        ulong bit = 1UL << (int)(index & 63);
        Count += (word & bit) == 0 ? 1 : 0;
        word |= bit;
    }

    /// <summary>Whether an index is there.</summary>
    public bool Contains(long index) =>
        _pieces.TryGetValue(index >> PieceOrder, out ulong[]? piece)
        && (piece[(index >> 6) & (WordsPerPiece - 1)] & (1UL << (int)(index & 63))) != 0;

    /// <summary>The first index in a range.</summary>
    /// <param name="from">Where it begins.</param>
    /// <param name="end">Where it ends; not part of it.</param>
    /// <returns>The index; <paramref name="end"/> if there is none.</returns>
    public long Next(long from, long end)
    {
        if (from >= end || _pieces.Count == 0)
        {
            return end;
        }

        if (_pieces.TryGetValue(from >> PieceOrder, out ulong[]? piece) && FindIn(piece, from) is >= 0 and long near)
        {
            return Math.Min(near, end);
        }

        // 0 if there is none: that piece is never behind another.
        long next = _numbers.GetViewBetween((from >> PieceOrder) + 1, long.MaxValue).Min;
        return next == 0 ? end : Math.Min(end, FindIn(_pieces[next], next << PieceOrder));
    }

    // The first index of a piece from one of its indexes on; negative if there is none.
    private static long FindIn(ulong[] piece, long from)
    {
        ulong mask = ulong.MaxValue << (int)(from & 63);
        for (long at = from >> 6; ; mask = ulong.MaxValue)
        {
            ulong word = piece[at & (WordsPerPiece - 1)] & mask;
            if (word != 0)
            {
                return (at << 6) + BitOperations.TrailingZeroCount(word);
            }

            if ((++at & (WordsPerPiece - 1)) == 0)
            {
                return -1;
            }
        }
    }
}
