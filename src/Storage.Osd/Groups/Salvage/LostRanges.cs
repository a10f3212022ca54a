using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// The bytes of one version of an object that were given up. Whatever is stored there, they read as an error
/// until a client writes them again. They are an attribute, and so follow the object into snapshots, rollbacks and
/// recovered copies. Immutable.
/// <code>version u8, count i32, and for each range in ascending order: from i64, to i64</code>
/// </summary>
internal sealed class LostRanges
{
    /// <summary>Name of the attribute. It has the prefix of clients' attributes so that movers copy it to other tiers.
    /// No other client sees or changes it.</summary>
    public const string Attribute = MetadataReads.UserPrefix + "storage:lost-ranges";

    private const byte FormatVersion = 1;

    private readonly TouchedRange[] _ranges;

    private LostRanges(TouchedRange[] ranges) => _ranges = ranges;

    public static LostRanges None { get; } = new([]);

    /// <summary>Of an object of which not even the length is known.</summary>
    public static LostRanges All { get; } = new([TouchedRange.Everything]);

    /// <summary>In ascending order; no two of them touch.</summary>
    public IReadOnlyList<TouchedRange> Ranges => _ranges;

    public bool IsEmpty => _ranges.Length == 0;

    /// <summary>Those of a stored object. Allocates nothing if it has none.</summary>
    public static LostRanges Of(IObjectStore store, CollectionId collection, ObjectId id) =>
        store.TryGetAttribute(collection, id, Attribute, out ReadOnlyMemory<byte> packed) ? Decode(packed.Span) : None;

    /// <summary>Reads the attribute. A garbled one may have named any byte, so all count as lost.</summary>
    public static LostRanges Decode(ReadOnlySpan<byte> packed)
    {
        try
        {
            var reader = new WireReader(packed);
            reader.ReadVersion(FormatVersion, "lost ranges");
            var ranges = new TouchedRange[reader.ReadCount(16)];
            for (int i = 0; i < ranges.Length; i++)
            {
                ranges[i] = new TouchedRange(reader.ReadInt64(), reader.ReadInt64());
                if (ranges[i].IsEmpty || ranges[i].From <= (i == 0 ? -1 : ranges[i - 1].To))
                {
                    return All;
                }
            }

            reader.ExpectEnd();
            return new LostRanges(ranges);
        }
        catch (MalformedDataException)
        {
            return All;
        }
    }

    /// <summary>Adds to a client's write that the bytes which it replaces are no longer lost.</summary>
    /// <param name="store">Does not have the write yet.</param>
    /// <param name="collection">The PG's.</param>
    /// <param name="operation">The write, all of whose steps have succeeded.</param>
    /// <param name="transaction">What it does.</param>
    /// <returns>False if the client has tried to change the attribute itself.</returns>
    public static bool TryFollowWrite(
        IObjectStore store,
        CollectionId collection,
        ClientOperation operation,
        Transaction transaction
    )
    {
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (step.Name == Attribute)
            {
                return false;
            }
        }

        if (
            BlockEdits.BaseOf(transaction.Steps, operation.Object, out int first) is not { } source
            || Of(store, collection, source) is not { IsEmpty: false } before
        )
        {
            return true;
        }

        LostRanges after = before.Without(None.With(ListReplaced(operation, transaction.Steps[first..])));
        if (after.IsEmpty)
        {
            transaction.RemoveAttribute(collection, operation.Object, Attribute);
        }
        else if (!after.IsSameAs(before))
        {
            transaction.SetAttribute(collection, operation.Object, Attribute, after.Encode());
        }

        return true;
    }

    public byte[] Encode()
    {
        var writer = new WireWriter(64);
        writer.WriteByte(FormatVersion);
        writer.WriteInt32(_ranges.Length);
        foreach (TouchedRange range in _ranges)
        {
            writer.WriteInt64(range.From);
            writer.WriteInt64(range.To);
        }

        return writer.ToArray();
    }

    public bool IsSameAs(LostRanges other) => _ranges.AsSpan().SequenceEqual(other._ranges);

    /// <summary>Whether any of some bytes is lost. Neither number is negative.</summary>
    public bool Overlaps(long offset, long length)
    {
        foreach (TouchedRange range in _ranges)
        {
            if (range.To > offset)
            {
                return length > 0 && range.From - offset < length;
            }
        }

        return false;
    }

    /// <summary>These and further ranges, which may come in any order.</summary>
    public LostRanges With(IEnumerable<TouchedRange> more)
    {
        var joined = new List<TouchedRange>();
        foreach (TouchedRange range in _ranges.Concat(more).Where(one => !one.IsEmpty).OrderBy(one => one.From))
        {
            if (joined.Count > 0 && range.From <= joined[^1].To)
            {
                joined[^1] = joined[^1].Union(range);
            }
            else
            {
                joined.Add(range);
            }
        }

        return new LostRanges([.. joined]);
    }

    /// <summary>Adds the lost bytes within a range to a list of extents, which stays in order. Whoever copies only
    /// what such a list names then meets the error, and does not take these bytes for a hole.</summary>
    public void AddTo(List<DataExtent> extents, long offset, long length)
    {
        if (IsEmpty)
        {
            return;
        }

        LostRanges all = With(extents.Select(extent => RangeOf(extent.Offset, extent.Length)));
        extents.Clear();
        extents.AddRange(all.ExtentsWithin(offset, length));
    }

    /// <summary>The parts of the ranges that lie within some bytes.</summary>
    public IEnumerable<DataExtent> ExtentsWithin(long offset, long length) =>
        from range in _ranges
        let start = Math.Max(offset, range.From)
        let end = Math.Min(RangeOf(offset, length).To, range.To)
        where start < end
        select new DataExtent(start, end - start);

    private static TouchedRange RangeOf(long offset, long length) =>
        new(offset, offset + Math.Min(length, long.MaxValue - offset));

    private static List<TouchedRange> ListReplaced(ClientOperation operation, ReadOnlySpan<TransactionStep> steps)
    {
        var replaced = new List<TouchedRange>();
        foreach (ref readonly TransactionStep step in steps)
        {
            if (step.Code is TransactionCode.Write or TransactionCode.Truncate)
            {
                replaced.Add(RangeOf(step.Offset, step.Code == TransactionCode.Write ? step.Length : long.MaxValue));
            }
        }

        // The transaction has no zeroes behind the object's end, where bytes may be lost too.
        var reader = new WireReader(operation.Steps);
        for (int i = 0; i < operation.StepCount; i++)
        {
            if (OperationStep.Decode(ref reader) is { Code: OperationCode.Zero } zero)
            {
                replaced.Add(RangeOf(zero.Offset, zero.Length));
            }
        }

        return replaced;
    }

    public LostRanges Without(LostRanges other)
    {
        var left = new List<TouchedRange>();
        int next = 0;
        foreach (TouchedRange range in _ranges)
        {
            long from = range.From;
            for (; next < other._ranges.Length && other._ranges[next].From < range.To; next++)
            {
                left.Add(new TouchedRange(from, other._ranges[next].From));
                from = Math.Max(from, other._ranges[next].To);
                if (from > range.To)
                {
                    break; // it may reach into the following range
                }
            }

            left.Add(range with { From = from });
        }

        return None.With(left);
    }
}
