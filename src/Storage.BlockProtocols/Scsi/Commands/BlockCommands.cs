using Storage.Gateway;
using Storage.Volumes;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Scsi;

/// <summary>READ, WRITE, PRE-FETCH and SYNCHRONIZE CACHE (SBC-3 §5). Every write is durable when it ends, so the bits
/// FUA and DPO ask for nothing more.</summary>
internal static class BlockCommands
{
    /// <summary>The logical block address and the number of blocks, from a CDB of any length.</summary>
    public static (ulong First, uint Count) RangeOf(ReadOnlySpan<byte> cdb) =>
        (cdb[0] >> 5) switch
        {
            0 => (ReadUInt32BigEndian(cdb) & 0x1F_FFFF, cdb[4] == 0 ? 256u : cdb[4]),
            1 or 2 => (ReadUInt32BigEndian(cdb[2..]), ReadUInt16BigEndian(cdb[7..])),
            5 => (ReadUInt32BigEndian(cdb[2..]), ReadUInt32BigEndian(cdb[6..])),
            _ => (ReadUInt64BigEndian(cdb[2..]), ReadUInt32BigEndian(cdb[10..])),
        };

    /// <summary>Whether a CDB asks for protection information, which volumes do not have.</summary>
    public static bool AsksForProtection(ReadOnlySpan<byte> cdb) => cdb[0] >= 0x20 && (cdb[1] & 0xE0) != 0;

    /// <summary>Checks the fields that all transfers of blocks have, and sets the task's range.</summary>
    public static Sense PrepareTransfer(ScsiDisk disk, ScsiTask task)
    {
        (ulong first, uint count) = RangeOf(task.Cdb);
        return AsksForProtection(task.Cdb)
            ? Sense.InvalidField
            : disk.SetRange(task, first, count, ScsiLimits.LongestTransfer);
    }

    public static Sense PrepareRead(ScsiDisk disk, ScsiTask task)
    {
        Sense sense = PrepareTransfer(disk, task);
        task.Memory = task.Length;
        return sense;
    }

    public static ValueTask<TargetOutcome> ReadAsync(ScsiDisk disk, ScsiTask task) =>
        task.Length == 0
            ? JudgeAsync(disk, ReservationAccess.Read)
            : disk.Session.ReadAsync(task.Offset, (int)task.Length, task.Read);

    public static Sense PrepareWrite(ScsiDisk disk, ScsiTask task)
    {
        if (PrepareTransfer(disk, task) is { IsNone: false } sense)
        {
            return sense;
        }

        // If the host offers fewer blocks than the CDB names, those are written, and the transport reports the rest as
        // an overflow (RFC 7143 §11.4.5.2). A part of a block cannot be written.
        task.NamedBytes = (int)task.Length;
        task.Memory = task.Length = task.DataLength = (int)Math.Min(task.Length, task.OfferedBytes);
        return task.Length % disk.BlockSize == 0 ? default : Sense.InvalidInformationUnit;
    }

    public static ValueTask<TargetOutcome> WriteAsync(ScsiDisk disk, ScsiTask task) =>
        task.Length == 0
            ? JudgeAsync(disk, ReservationAccess.Write)
            : disk.Session.WriteAsync(task.Offset, task.Received);

    /// <summary>GOOD tells the host that no cache has taken the blocks, which is so.</summary>
    public static TargetOutcome Prefetch(ScsiDisk disk, ScsiTask task) => task.Fail(PrepareFlush(disk, task));

    public static Sense PrepareFlush(ScsiDisk disk, ScsiTask task)
    {
        (ulong first, uint count) = RangeOf(task.Cdb);
        return disk.Contains(first, count) ? default : Sense.OutOfRange;
    }

    public static ValueTask<TargetOutcome> FlushAsync(ScsiDisk disk, ScsiTask task) => disk.Session.FlushAsync();

    /// <summary>Ends a command of no blocks, which still conflicts with reservations.</summary>
    public static async ValueTask<TargetOutcome> JudgeAsync(ScsiDisk disk, ReservationAccess access) =>
        await disk.Session.Reservations.AllowsAsync(access) ? default : new(TargetStatus.ReservationConflict);
}
