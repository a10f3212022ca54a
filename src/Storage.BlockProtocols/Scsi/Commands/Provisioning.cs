using Storage.Block;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Volumes;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Scsi;

/// <summary>The commands of thin provisioning: WRITE SAME, UNMAP and GET LBA STATUS (SBC-3 §4.7).</summary>
internal static class Provisioning
{
    private const int DescriptorLength = 16;
    private const int MostExtents = 1024;
    private const int MostDiscardsAtOnce = 16;
    private const long LongestStatusQuery = 1 << 30; // an answer may cover less than the rest of the disk

    // Discards bring no data, but queue operations before those of other hosts. Counting them as memory keeps a host
    // from having many under way.
    private const int MemoryForDiscard = 1 << 20;

    public static Sense PrepareWriteSame(ScsiDisk disk, ScsiTask task)
    {
        const int Unmap = 0x08;
        int noDataBit = task.Cdb[0] == 0x93 ? 0x01 : 0; // NDOB
        (ulong first, uint count) = BlockCommands.RangeOf(task.Cdb);
        int dataLength = (task.Cdb[1] & noDataBit) != 0 ? 0 : disk.BlockSize;
        if ((task.Cdb[1] & ~(Unmap | noDataBit)) != 0 || count == 0 || task.OfferedBytes != dataLength)
        {
            return Sense.InvalidField;
        }

        Sense sense = disk.SetRange(task, first, count, ScsiLimits.LongestWriteSame);
        task.Memory = task.Length;
        return sense.IsNone ? task.Expect(dataLength) : sense;
    }

    public static ValueTask<TargetOutcome> WriteSameAsync(ScsiDisk disk, ScsiTask task) =>
        task.Received.Span.ContainsAnyExcept((byte)0)
            ? FillAsync(disk, task)
            : disk.Session.ZeroAsync(task.Offset, task.Length, keepAllocated: (task.Cdb[1] & 0x08) == 0);

    public static Sense PrepareUnmap(ScsiDisk disk, ScsiTask task)
    {
        const int Anchor = 0x01;
        task.Memory = MemoryForDiscard;
        return (task.Cdb[1] & Anchor) != 0 ? Sense.InvalidField : task.Expect(ReadUInt16BigEndian(task.Cdb[7..]));
    }

    public static async ValueTask<TargetOutcome> UnmapAsync(ScsiDisk disk, ScsiTask task)
    {
        var ranges = new List<(long Offset, long End)>();
        if (ParseUnmap(disk, task.Received.Span, ranges) is { IsNone: false } sense)
        {
            return task.Fail(sense);
        }

        task.Length = ranges.Sum(range => range.End - range.Offset);
        foreach ((long Offset, long End)[] batch in Join(ranges).Chunk(MostDiscardsAtOnce))
        {
            if (task.IsAborted)
            {
                return new(TargetStatus.Aborted);
            }

            TargetOutcome[] outcomes = await Task.WhenAll(
                batch.Select(range => disk.Session.DiscardAsync(range.Offset, range.End - range.Offset).AsTask())
            );
            if (Array.FindIndex(outcomes, outcome => !outcome.IsOk) is var failed and >= 0)
            {
                return outcomes[failed];
            }
        }

        return task.Length == 0 ? await BlockCommands.JudgeAsync(disk, ReservationAccess.Write) : default;
    }

    public static Sense PrepareStatus(ScsiDisk disk, ScsiTask task)
    {
        Sense sense = disk.SetRange(task, ReadUInt64BigEndian(task.Cdb[2..]), 1, disk.BlockSize);
        task.Length = Math.Min(disk.Session.Size - task.Offset, LongestStatusQuery);
        task.Memory = disk.Session.MemoryForExtents(task.Length) + (MostExtents * DescriptorLength);
        return sense;
    }

    public static async ValueTask<TargetOutcome> ReportStatusAsync(ScsiDisk disk, ScsiTask task)
    {
        uint allocationLength = ReadUInt32BigEndian(task.Cdb[10..]);
        int most = (int)Math.Clamp((allocationLength - 8L) / DescriptorLength, 1, MostExtents);
        var extents = new List<VolumeExtent>();
        if (await disk.Session.ListExtentsAsync(task.Offset, task.Length, extents, most) is { IsOk: false } failure)
        {
            return failure;
        }

        // A block counts as mapped unless all of it lies in a hole.
        ParameterWriter list = new ParameterWriter().Zeroes(4);
        long next = task.Offset / disk.BlockSize;
        foreach (VolumeExtent extent in extents.Take(most))
        {
            long end = extent.Offset + extent.Length;
            bool isMapped = extent.IsAllocated || end / disk.BlockSize <= next;
            long endBlock = (isMapped ? end + disk.BlockSize - 1 : end) / disk.BlockSize;
            if (endBlock > next)
            {
                list.Number(8, (ulong)next).Number(4, (ulong)(endBlock - next)).Number(1, isMapped ? 0 : 1).Zeroes(3);
                next = endBlock;
            }
        }

        return task.Reply(new ParameterWriter().Counted(4, list.Span).Span, allocationLength);
    }

    // All descriptors are checked before the first is carried out, so that a refused command has changed nothing.
    private static Sense ParseUnmap(ScsiDisk disk, ReadOnlySpan<byte> list, List<(long Offset, long End)> ranges)
    {
        if (list.Length < 8)
        {
            return list.IsEmpty ? default : Sense.ParameterListLength;
        }

        int descriptors = Math.Min(ReadUInt16BigEndian(list[2..]), list.Length - 8) / DescriptorLength;
        if (descriptors > ScsiLimits.MostUnmapDescriptors)
        {
            return Sense.InvalidParameter;
        }

        for (list = list[8..]; ranges.Count < descriptors; list = list[DescriptorLength..])
        {
            (ulong first, uint count) = (ReadUInt64BigEndian(list), ReadUInt32BigEndian(list[8..]));
            if (!disk.Contains(first, count))
            {
                return Sense.OutOfRange;
            }

            ranges.Add(((long)first * disk.BlockSize, ((long)first + count) * disk.BlockSize));
        }

        return ranges.Sum(range => range.End - range.Offset) > ScsiLimits.LongestUnmap
            ? Sense.InvalidParameter
            : default;
    }

    // Space is freed in whole granules, which ranges that touch may only cover together.
    private static List<(long Offset, long End)> Join(List<(long Offset, long End)> ranges)
    {
        var joined = new List<(long Offset, long End)>();
        foreach ((long offset, long end) in ranges.Where(range => range.End > range.Offset).Order())
        {
            if (joined is [.., var last] && offset <= last.End)
            {
                joined[^1] = (last.Offset, Math.Max(last.End, end));
            }
            else
            {
                joined.Add((offset, end));
            }
        }

        return joined;
    }

    private static async ValueTask<TargetOutcome> FillAsync(ScsiDisk disk, ScsiTask task)
    {
        PageBuffer pattern = BufferPool.Shared.Rent((int)task.Length);
        try
        {
            for (int at = 0; at < task.Length; at += disk.BlockSize)
            {
                task.Received.Span.CopyTo(pattern.Span[at..]);
            }

            return await disk.Session.WriteAsync(task.Offset, pattern.Slice(0, (int)task.Length));
        }
        finally
        {
            pattern.Release();
        }
    }
}
