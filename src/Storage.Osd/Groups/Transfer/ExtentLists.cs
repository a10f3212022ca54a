using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>Turns the differences between an object's versions into the pieces that recovery and the tier mover send.
/// Each list is in ascending order, and its ranges do not overlap.</summary>
internal static class ExtentLists
{
    private const int Block = StoreLimits.BlockSize;

    // The store compresses aligned runs of this length, and would leave the short ends of a divided run as they are.
    private const int CompressedRun = 64 << 10;

    /// <summary>The bytes of one list that are not in the other.</summary>
    public static List<DataExtent> Subtract(List<DataExtent> extents, List<DataExtent> others)
    {
        var left = new List<DataExtent>();
        int next = 0;
        foreach ((long offset, long length) in extents)
        {
            for (long at = offset, end = offset + length; at < end; )
            {
                while (next < others.Count && others[next].Offset + others[next].Length <= at)
                {
                    next++;
                }

                DataExtent other = next < others.Count ? others[next] : new DataExtent(end, 0);
                if (other.Offset > at)
                {
                    left.Add(new DataExtent(at, Math.Min(end, other.Offset) - at));
                }

                at = other.Offset + other.Length;
            }
        }

        return left;
    }

    /// <summary>The blocks that some writes have touched, up to an object's end.</summary>
    /// <param name="touched">In any order; they may overlap.</param>
    /// <param name="size">The object's length.</param>
    /// <param name="gapBytes">Ranges that lie no further apart become one.</param>
    public static List<DataExtent> BlocksOf(IEnumerable<TouchedRange> touched, long size, long gapBytes = 0)
    {
        var blocks = new List<DataExtent>();
        foreach (
            TouchedRange range in touched
                .Where(range => !range.IsEmpty && range.From < size)
                .OrderBy(range => range.From)
        )
        {
            long from = range.From / Block * Block;
            long to = Math.Min(size, (Math.Min(range.To, size) + Block - 1) / Block * Block);
            if (blocks is [.., var last] && from <= last.Offset + last.Length + gapBytes)
            {
                blocks[^1] = last with { Length = Math.Max(last.Length, to - last.Offset) };
            }
            else
            {
                blocks.Add(new DataExtent(from, to - from));
            }
        }

        return blocks;
    }

    /// <summary>Takes the ranges for one message off the front of a list.</summary>
    /// <param name="extents">What is left to be sent.</param>
    /// <param name="mostBytes">Of the message's data.</param>
    /// <param name="mostExtents">Of the message.</param>
    public static List<DataExtent> TakePiece(List<DataExtent> extents, long mostBytes, int mostExtents)
    {
        long room = mostBytes;
        foreach ((long offset, long length) in extents.Take(mostExtents))
        {
            if (length > room)
            {
                long end = offset + room;
                long aligned = mostBytes >= CompressedRun ? end - (end % CompressedRun) : end;
                return TakeBefore(extents, Math.Max(offset, aligned), mostExtents);
            }

            room -= length;
        }

        return TakeBefore(extents, long.MaxValue, mostExtents);
    }

    /// <summary>Takes the bytes before an offset off the front of a list, in a limited number of ranges.</summary>
    public static List<DataExtent> TakeBefore(List<DataExtent> extents, long end, int mostExtents)
    {
        List<DataExtent> taken = [.. extents.Take(mostExtents).TakeWhile(extent => extent.Offset < end)];
        extents.RemoveRange(0, taken.Count);
        if (taken is [.., var (offset, length)] && offset + length > end)
        {
            taken[^1] = new DataExtent(offset, end - offset);
            extents.Insert(0, new DataExtent(end, offset + length - end));
        }

        return taken;
    }
}
