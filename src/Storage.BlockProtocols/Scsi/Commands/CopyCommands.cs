using Storage.Gateway;
using Storage.Reactor;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Scsi;

/// <summary>What RECEIVE COPY STATUS tells about one copy.</summary>
internal sealed class CopyResult
{
    /// <summary>Null while the copy runs.</summary>
    public bool? HasSucceeded { get; set; }

    public int Segments { get; set; }

    public int Bytes { get; set; }
}

/// <summary>EXTENDED COPY (LID1) within one disk, and its results (SPC-4 §6.4). A copy that names another disk is
/// refused as unreachable, and hosts then copy by reading and writing.</summary>
internal static class CopyCommands
{
    private const int HeaderLength = 16,
        TargetLength = 32,
        SegmentLength = 28;
    private const byte ByDesignator = 0xE4,
        BlockToBlock = 0x02;
    private const int MostTargets = 2,
        MostSegments = 8,
        LongestLists = 1024,
        LongestSegment = 16 << 20;

    public static Sense PrepareCopy(ScsiDisk disk, ScsiTask task)
    {
        task.Memory = 2 * ScsiLimits.Step;
        return task.ExpectParameters(ReadUInt32BigEndian(task.Cdb[10..]));
    }

    public static async ValueTask<TargetOutcome> CopyAsync(ScsiDisk disk, ScsiTask task)
    {
        var segments = new List<Segment>();
        if (task.DataLength == 0)
        {
            return default;
        }

        if (Parse(disk, task.Received.Span, segments) is { IsNone: false } sense)
        {
            return task.Fail(sense);
        }

        var result = new CopyResult();
        if ((task.Received.Span[1] & 0x18) == 0) // LIST ID USAGE: the results are to be held
        {
            disk.Copies[task.Received.Span[0]] = result;
        }

        TargetOutcome outcome = default;
        foreach (Segment segment in segments)
        {
            // A range that moves to higher addresses is copied from its end, since it may overlap itself.
            for (int done = 0; done < segment.Length && outcome.IsOk; done += ScsiLimits.Step)
            {
                int length = Math.Min(segment.Length - done, ScsiLimits.Step);
                int at = segment.To > segment.From ? segment.Length - done - length : done;
                outcome = await CopyStepAsync(disk, task, new Segment(segment.From + at, segment.To + at, length));
                result.Bytes += outcome.IsOk ? length : 0;
            }

            result.Segments += outcome.IsOk ? 1 : 0;
        }

        (result.HasSucceeded, task.Length) = (outcome.IsOk, result.Bytes);
        return outcome;
    }

    public static TargetOutcome ReportStatus(ScsiDisk disk, ScsiTask task)
    {
        if (!disk.Copies.TryGetValue(task.Cdb[2], out CopyResult? result))
        {
            return task.Fail(Sense.InvalidFieldAt(2));
        }

        ParameterWriter status = new ParameterWriter()
            .Number(4, 8)
            .Number(1, result.HasSucceeded is { } hasSucceeded ? (hasSucceeded ? 1 : 2) : 0)
            .Number(2, result.Segments)
            .Zeroes(1) // the count is in bytes
            .Number(4, result.Bytes);
        return task.Reply(status.Span, ReadUInt32BigEndian(task.Cdb[10..]));
    }

    public static TargetOutcome ReportLimits(ScsiDisk disk, ScsiTask task)
    {
        ParameterWriter limits = new ParameterWriter()
            .Bytes(1, 0, 0, 0) // SNLID: a copy needs no list identifier
            .Number(2, MostTargets)
            .Number(2, MostSegments)
            .Number(4, LongestLists)
            .Number(4, LongestSegment)
            .Zeroes(14) // no inline data, held data or streams
            .Number(2, byte.MaxValue) // concurrent copies
            .Number(1, byte.MaxValue) // and those with a list identifier
            .Number(1, int.Log2(disk.BlockSize))
            .Zeroes(5)
            .Counted(1, [BlockToBlock, ByDesignator]);
        return task.Reply(new ParameterWriter().Counted(4, limits.Span).Span, ReadUInt32BigEndian(task.Cdb[10..]));
    }

    private static Sense Parse(ScsiDisk disk, ReadOnlySpan<byte> list, List<Segment> segments)
    {
        if (list.Length < HeaderLength)
        {
            return Sense.ParameterListLength;
        }

        int targetBytes = ReadUInt16BigEndian(list[2..]);
        long bothBytes = targetBytes + (long)ReadUInt32BigEndian(list[8..]);
        if (bothBytes > Math.Min(LongestLists, list.Length - HeaderLength))
        {
            return Sense.ParameterListLength;
        }

        ReadOnlySpan<byte> targets = list.Slice(HeaderLength, targetBytes);
        Sense sense = ReadUInt32BigEndian(list[12..]) != 0 ? Sense.InvalidParameter : CheckTargets(disk, targets);
        ReadOnlySpan<byte> rest = list[(HeaderLength + targetBytes)..(HeaderLength + (int)bothBytes)];
        for (; sense.IsNone && !rest.IsEmpty; rest = rest[Math.Min(SegmentLength, rest.Length)..])
        {
            sense = ParseSegment(disk, rest, targetBytes / TargetLength, segments);
        }

        return sense;
    }

    private static Sense CheckTargets(ScsiDisk disk, ReadOnlySpan<byte> targets)
    {
        if (targets.Length > MostTargets * TargetLength)
        {
            return Sense.TooManyCopyTargets;
        }

        for (; !targets.IsEmpty; targets = targets[TargetLength..])
        {
            if (targets[0] != ByDesignator || targets.Length < TargetLength)
            {
                return Sense.UnsupportedCopyTarget;
            }

            bool isNaaOfUnit = (targets[5] & 0x3F) == 3 && targets[7] == 16;
            if (!isNaaOfUnit || !targets[8..24].SequenceEqual(disk.Session.Target.Naa))
            {
                return Sense.CopyTargetUnreachable;
            }

            if (
                (ReadUInt32BigEndian(targets[28..]) & 0xFF_FFFF) is var blockSize and not 0
                && blockSize != disk.BlockSize
            )
            {
                return Sense.InvalidParameter;
            }
        }

        return default;
    }

    private static Sense ParseSegment(ScsiDisk disk, ReadOnlySpan<byte> descriptor, int targets, List<Segment> segments)
    {
        if (descriptor[0] != BlockToBlock)
        {
            return Sense.UnsupportedSegment;
        }

        if (descriptor.Length < SegmentLength || ReadUInt16BigEndian(descriptor[2..]) != SegmentLength - 4)
        {
            return Sense.InvalidParameter;
        }

        ushort count = ReadUInt16BigEndian(descriptor[10..]);
        (ulong from, ulong to) = (ReadUInt64BigEndian(descriptor[12..]), ReadUInt64BigEndian(descriptor[20..]));
        int highestTarget = Math.Max(ReadUInt16BigEndian(descriptor[4..]), ReadUInt16BigEndian(descriptor[6..]));
        segments.Add(new Segment((long)from * disk.BlockSize, (long)to * disk.BlockSize, count * disk.BlockSize));
        return segments.Count > MostSegments ? Sense.TooManySegments
            : highestTarget >= targets ? Sense.CopyTargetUnknown
            : !disk.Contains(from, count) || !disk.Contains(to, count) ? Sense.CopyOutOfRange
            : count * disk.BlockSize > LongestSegment ? Sense.InvalidParameter
            : default;
    }

    private static async ValueTask<TargetOutcome> CopyStepAsync(ScsiDisk disk, ScsiTask task, Segment step)
    {
        PageBuffer buffer = BufferPool.Shared.Rent(step.Length);
        try
        {
            BufferSegment data = buffer.Slice(0, step.Length);
            TargetOutcome outcome = await Comparisons.ReadStepAsync(disk, task, step.From, data);
            return !outcome.IsOk ? outcome
                : data.Span.ContainsAnyExcept((byte)0) ? await disk.Session.WriteAsync(step.To, data)
                : await disk.Session.ZeroAsync(step.To, step.Length, keepAllocated: false); // a thin copy stays thin
        }
        finally
        {
            buffer.Release();
        }
    }

    /// <summary>A range to copy, in bytes.</summary>
    private readonly record struct Segment(long From, long To, int Length);
}
