using System.Numerics;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Volumes;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Scsi;

/// <summary>The commands that look at what is stored: VERIFY, WRITE AND VERIFY, COMPARE AND WRITE and ORWRITE.
/// </summary>
internal static class Comparisons
{
    private const int MostOrAttempts = 32;

    public static Sense PrepareVerify(ScsiDisk disk, ScsiTask task)
    {
        if (BlockCommands.PrepareTransfer(disk, task) is { IsNone: false } sense)
        {
            return sense;
        }

        task.Memory = 2 * Math.Min(task.Length, ScsiLimits.Step);
        return ((task.Cdb[1] >> 1) & 3) switch // BYTCHK
        {
            0 => default,
            1 => task.Expect(task.Length),
            3 => task.Expect(Math.Min(task.Length, disk.BlockSize)),
            _ => Sense.InvalidField,
        };
    }

    public static ValueTask<TargetOutcome> VerifyAsync(ScsiDisk disk, ScsiTask task) =>
        task.Length == 0
            ? BlockCommands.JudgeAsync(disk, ReservationAccess.Read)
            : CompareAsync(disk, task, task.Received);

    public static Sense PrepareWriteAndVerify(ScsiDisk disk, ScsiTask task)
    {
        Sense sense = BlockCommands.PrepareWrite(disk, task);
        task.Memory += 2 * Math.Min(task.Length, ScsiLimits.Step);
        return sense;
    }

    public static async ValueTask<TargetOutcome> WriteAndVerifyAsync(ScsiDisk disk, ScsiTask task)
    {
        TargetOutcome outcome = await BlockCommands.WriteAsync(disk, task);
        bool comparesBytes = (task.Cdb[1] & 2) != 0;
        return outcome.IsOk ? await CompareAsync(disk, task, comparesBytes ? task.Received : default) : outcome;
    }

    public static Sense PrepareSwap(ScsiDisk disk, ScsiTask task)
    {
        byte count = task.Cdb[13];
        bool isValid =
            !BlockCommands.AsksForProtection(task.Cdb)
            && count <= ScsiLimits.MostComparedBlocks
            && task.OfferedBytes == 2 * count * disk.BlockSize; // else it is unclear where the second half begins
        if (!isValid)
        {
            return Sense.InvalidField;
        }

        Sense sense = disk.SetRange(task, ReadUInt64BigEndian(task.Cdb[2..]), count, ScsiLimits.LongestTransfer);
        task.Memory = task.Length;
        return sense.IsNone ? task.Expect(2 * task.Length) : sense;
    }

    public static ValueTask<TargetOutcome> SwapAsync(ScsiDisk disk, ScsiTask task) =>
        (int)task.Length is var length and > 0
            ? disk.Session.CompareAndWriteAsync(
                task.Offset,
                task.Data!.Slice(0, length),
                task.Data.Slice(length, length)
            )
            : BlockCommands.JudgeAsync(disk, ReservationAccess.Write);

    public static Sense PrepareOr(ScsiDisk disk, ScsiTask task)
    {
        Sense sense = BlockCommands.PrepareTransfer(disk, task);
        task.Memory = 3 * Math.Min(task.Length, ScsiLimits.Step);
        return sense.IsNone ? task.Expect(task.Length) : sense;
    }

    /// <summary>Each step is a compare-and-write, so no bit is lost that another host sets at the same time.</summary>
    public static async ValueTask<TargetOutcome> OrAsync(ScsiDisk disk, ScsiTask task)
    {
        if (task.Length == 0)
        {
            return await BlockCommands.JudgeAsync(disk, ReservationAccess.Write);
        }

        for (int done = 0, attempts = 0; done < task.Length; )
        {
            int length = (int)Math.Min(task.Length - done, ScsiLimits.Step);
            TargetOutcome outcome = await OrOnceAsync(disk, task, done, length);
            if (outcome.IsOk)
            {
                (done, attempts) = (done + length, 0);
            }
            else if (outcome.Status != TargetStatus.Miscompare)
            {
                return outcome;
            }
            else if (++attempts == MostOrAttempts)
            {
                task.End(ScsiStatus.Busy); // repeating the steps that are done changes nothing
                break;
            }
        }

        return default;
    }

    /// <summary>Reads a range into a buffer, as one step of a command.</summary>
    public static async ValueTask<TargetOutcome> ReadStepAsync(
        ScsiDisk disk,
        ScsiTask task,
        long offset,
        BufferSegment into
    )
    {
        TargetOutcome outcome = task.IsAborted
            ? new(TargetStatus.Aborted)
            : await disk.Session.ReadAsync(offset, into.Length, task.Read);
        if (outcome.IsOk)
        {
            task.Read.CopyTo(into.Span);
        }

        task.Read.Clear();
        return task.IsAborted ? new(TargetStatus.Aborted) : outcome;
    }

    // The OSDs check what is read against its checksums. The expected bytes are repeated if they are fewer than the
    // range has, and may be none.
    private static async ValueTask<TargetOutcome> CompareAsync(ScsiDisk disk, ScsiTask task, BufferSegment expected)
    {
        PageBuffer stored = BufferPool.Shared.Rent((int)Math.Clamp(task.Length, 1, ScsiLimits.Step));
        try
        {
            for (int done = 0; done < task.Length; done += ScsiLimits.Step)
            {
                BufferSegment step = stored.Slice(0, (int)Math.Min(task.Length - done, ScsiLimits.Step));
                if (await ReadStepAsync(disk, task, task.Offset + done, step) is { IsOk: false } failure)
                {
                    return failure;
                }

                for (int at = 0; at < step.Length && !expected.IsEmpty; at += disk.BlockSize)
                {
                    int from = (done + at) % expected.Length;
                    int same = step.Span.Slice(at, disk.BlockSize).CommonPrefixLength(expected.Span[from..]);
                    if (same < disk.BlockSize)
                    {
                        return new(TargetStatus.Miscompare, from + same);
                    }
                }
            }

            return default;
        }
        finally
        {
            stored.Release();
        }
    }

    private static async ValueTask<TargetOutcome> OrOnceAsync(ScsiDisk disk, ScsiTask task, int done, int length)
    {
        PageBuffer both = BufferPool.Shared.Rent(2 * length);
        try
        {
            (BufferSegment before, BufferSegment after) = (both.Slice(0, length), both.Slice(length, length));
            if (await ReadStepAsync(disk, task, task.Offset + done, before) is { IsOk: false } failure)
            {
                return failure;
            }

            Or(before.Span, task.Received.Span.Slice(done, length), after.Span);
            return await disk.Session.CompareAndWriteAsync(task.Offset + done, before, after);
        }
        finally
        {
            both.Release();
        }
    }

    private static void Or(ReadOnlySpan<byte> left, ReadOnlySpan<byte> right, Span<byte> result)
    {
        for (int at = 0; at < result.Length; at += Vector<byte>.Count)
        {
            (new Vector<byte>(left[at..]) | new Vector<byte>(right[at..])).CopyTo(result[at..]);
        }
    }
}
