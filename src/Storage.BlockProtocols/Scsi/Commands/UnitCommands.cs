using Storage.Gateway;
using Storage.Volumes;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Scsi;

/// <summary>The commands that ask about the disk, its state and its paths. None of them takes the volume's lock.
/// </summary>
internal static class UnitCommands
{
    public static TargetOutcome RequestSense(ScsiDisk disk, ScsiTask task)
    {
        Sense sense = task.Lun == 0 ? disk.Attentions.Take() : Sense.NoSuchUnit;
        Span<byte> data = stackalloc byte[Sense.LongestBytes];
        return task.Reply(data[..sense.Write(data, asDescriptors: (task.Cdb[1] & 1) != 0)], task.Cdb[4]);
    }

    /// <summary>A host that shuts down stops its disks, but others still use this one. So the command changes nothing.
    /// There is no medium to eject.</summary>
    public static TargetOutcome StartOrStop(ScsiDisk disk, ScsiTask task) =>
        task.Fail((task.Cdb[4] & 0xF2) == 0x02 ? Sense.InvalidField : default);

    public static TargetOutcome ReadCapacity10(ScsiDisk disk, ScsiTask task) =>
        task.Reply(
            new ParameterWriter().Number(4, Math.Min(LastBlock(disk), uint.MaxValue)).Number(4, disk.BlockSize).Span,
            8
        );

    /// <summary>A physical block is as long as a logical one, since a write never endangers its neighbours. Hosts
    /// learn the preferred alignment from the Block Limits page.</summary>
    public static TargetOutcome ReadCapacity16(ScsiDisk disk, ScsiTask task)
    {
        ParameterWriter capacity = new ParameterWriter()
            .Number(8, LastBlock(disk))
            .Number(4, disk.BlockSize)
            .Zeroes(2)
            .Number(1, disk.Session.ZeroesFast ? 0xC0 : 0x80) // LBPME, and LBPRZ unless the volume is encrypted
            .Zeroes(17);
        return task.Reply(capacity.Span, ReadUInt32BigEndian(task.Cdb[10..]));
    }

    /// <summary>Both lists of defects are empty, in whichever format.</summary>
    public static TargetOutcome ReadDefects(ScsiDisk disk, ScsiTask task) =>
        task.Cdb[0] == 0x37
            ? task.Reply([0, (byte)(task.Cdb[2] & 0x1F), 0, 0], ReadUInt16BigEndian(task.Cdb[7..]))
            : task.Reply([0, (byte)(task.Cdb[1] & 0x1F), 0, 0, 0, 0, 0, 0], ReadUInt32BigEndian(task.Cdb[6..]));

    public static TargetOutcome ReportLuns(ScsiDisk disk, ScsiTask task)
    {
        const byte WellKnownUnits = 1,
            AllUnits = 2;
        byte[] list = new byte[task.Cdb[2] == WellKnownUnits ? 8 : 16];
        list[3] = (byte)(list.Length - 8);
        return task.Cdb[2] > AllUnits
            ? task.Fail(Sense.InvalidField)
            : task.Reply(list, ReadUInt32BigEndian(task.Cdb[6..]));
    }

    public static TargetOutcome ReportLog(ScsiDisk disk, ScsiTask task)
    {
        const byte Exceptions = 0x2F;
        byte[]? page = (task.Cdb[2] & 0x3F, task.Cdb[3]) switch
        {
            (0, 0) => [0, 0, 0, 2, 0, Exceptions],
            (0, 0xFF) => [0x40, 0xFF, 0, 6, 0, 0, 0, 0xFF, Exceptions, 0],
            (Exceptions, 0) => [Exceptions, 0, 0, 8, 0, 0, 3, 4, 0, 0, 0xFF, 0], // no failure is predicted
            _ => null,
        };
        bool savesOrSkips = (task.Cdb[1] & 1) != 0 || ReadUInt16BigEndian(task.Cdb[5..]) != 0;
        return page is null || savesOrSkips
            ? task.Fail(Sense.InvalidField)
            : task.Reply(page, ReadUInt16BigEndian(task.Cdb[7..]));
    }

    /// <summary>Each gateway is a group of one port (SPC-4 §6.37).</summary>
    public static TargetOutcome ReportPortGroups(ScsiDisk disk, ScsiTask task)
    {
        const byte Optimized = 0,
            NonOptimized = 1,
            SupportsBoth = 0x03,
            ChangedImplicitly = 2;
        int format = task.Cdb[1] >> 5;
        if (format > 1)
        {
            return task.Fail(Sense.InvalidField);
        }

        ParameterWriter groups = new ParameterWriter().Bytes(format == 1 ? [0x10, 0, 0, 0] : []);
        foreach (TargetPortal portal in disk.Portals.All(TargetProtocol.Iscsi))
        {
            groups.Bytes(portal.Id == disk.Session.OptimizedPortal ? Optimized : NonOptimized, SupportsBoth);
            groups.Number(2, portal.Id).Bytes(0, ChangedImplicitly, 0, 1).Number(4, portal.Id);
        }

        disk.Attentions.NotePathsRead();
        return task.Reply(new ParameterWriter().Counted(4, groups.Span).Span, ReadUInt32BigEndian(task.Cdb[6..]));
    }

    /// <summary>ABORT TASK, ABORT TASK SET, CLEAR TASK SET, LOGICAL UNIT RESET and TARGET RESET.</summary>
    public static TargetOutcome ReportTaskFunctions(ScsiDisk disk, ScsiTask task) =>
        task.Reply(
            (task.Cdb[2] & 0x80) == 0 ? [0xDA, 0, 0, 0] : [0xDA, 0, 0, 12, .. new byte[12]],
            ReadUInt32BigEndian(task.Cdb[6..])
        );

    private static ulong LastBlock(ScsiDisk disk) => Math.Max(disk.Blocks, 1) - 1;
}
