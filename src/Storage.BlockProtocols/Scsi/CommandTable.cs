using Storage.Gateway;
using Storage.Volumes;
using static System.Buffers.Binary.BinaryPrimitives;
using static Storage.Gateway.VolumeOperation;

namespace Storage.Scsi;

/// <summary>All that is known about one command.</summary>
/// <param name="Name">Its name in the standard.</param>
/// <param name="Usage">The CDB's usage data: the operation code, the service action if it has one, and a 1 for each
/// other bit that is evaluated.</param>
/// <param name="Prepare">Checks the CDB and asks for data; null if there is nothing to do before it runs.</param>
/// <param name="Execute">Carries it out.</param>
internal sealed record ScsiCommand(
    string Name,
    byte[] Usage,
    Func<ScsiDisk, ScsiTask, Sense>? Prepare,
    Func<ScsiDisk, ScsiTask, ValueTask<TargetOutcome>> Execute
)
{
    /// <summary>How the volume's meters count it.</summary>
    public VolumeOperation Operation { get; init; }

    /// <summary>Its class for reservations. Null if it never conflicts, or if the session judges its I/O.</summary>
    public ReservationAccess? Access { get; init; }

    /// <summary>It is answered for any LUN, and also while a unit attention waits.</summary>
    public bool IsAlwaysServed { get; init; }

    /// <summary>The blocks that it reads or writes do not travel to or from the host.</summary>
    public bool WorksInPlace { get; init; }

    public bool Writes => Operation is Write or Discard;
}

/// <summary>The commands that a disk knows. REPORT SUPPORTED OPERATION CODES answers from the same rows.</summary>
internal static class CommandTable
{
    private const ReservationAccess AsStatus = ReservationAccess.Status,
        AsRead = ReservationAccess.Read;

    // In a row's usage data, "-" stands for a byte of zeroes and "x" for a byte of ones.
    // csharpier-ignore
    private static readonly ScsiCommand[] s_all =
    [
        Query("TEST UNIT READY", "00----04", static (_, _) => default, AsStatus),
        Query("REQUEST SENSE", "0301--x04", UnitCommands.RequestSense) with { IsAlwaysServed = true },
        Io("READ(6)", "081Fxxx04", BlockCommands.PrepareRead, BlockCommands.ReadAsync, Read),
        Io("WRITE(6)", "0A1Fxxx04", BlockCommands.PrepareWrite, BlockCommands.WriteAsync, Write),
        Query("INQUIRY", "1201xxx04", InquiryPages.Inquire) with { IsAlwaysServed = true },
        Query("MODE SELECT(6)", "1511--x04", ModePages.Select, ReservationAccess.Write, ModePages.PrepareSelect),
        Io("RESERVE(6)", "16----04", null, ReservationCommands.ReserveUnitAsync),
        Io("RELEASE(6)", "17----04", null, ReservationCommands.ReleaseUnitAsync),
        Query("MODE SENSE(6)", "1A08xxx04", ModePages.Report, AsRead),
        Query("START STOP UNIT", "1B01--F704", UnitCommands.StartOrStop, AsStatus),
        Query("READ CAPACITY(10)", "25--------04", UnitCommands.ReadCapacity10),
        Io("READ(10)", "28F8xxxx-xx04", BlockCommands.PrepareRead, BlockCommands.ReadAsync, Read),
        Io("WRITE(10)", "2AF8xxxx-xx04", BlockCommands.PrepareWrite, BlockCommands.WriteAsync, Write),
        Io("WRITE AND VERIFY(10)", "2EF2xxxx-xx04", Comparisons.PrepareWriteAndVerify,
            Comparisons.WriteAndVerifyAsync, Write),
        Io("VERIFY(10)", "2FF6xxxx-xx04", Comparisons.PrepareVerify, Comparisons.VerifyAsync, Read)
            with { WorksInPlace = true },
        Query("PRE-FETCH(10)", "3402xxxx-xx04", BlockCommands.Prefetch, AsRead),
        Io("SYNCHRONIZE CACHE(10)", "3502xxxx-xx04", BlockCommands.PrepareFlush, BlockCommands.FlushAsync),
        Query("READ DEFECT DATA(10)", "37-1F----xx04", UnitCommands.ReadDefects, AsRead),
        Io("WRITE SAME(10)", "41F8xxxx-xx04", Provisioning.PrepareWriteSame, Provisioning.WriteSameAsync, Discard),
        Io("UNMAP", "4201-----xx04", Provisioning.PrepareUnmap, Provisioning.UnmapAsync, Discard),
        Query("LOG SENSE", "4D01xx-xxxx04", UnitCommands.ReportLog),
        Query("MODE SELECT(10)", "5511-----xx04", ModePages.Select, ReservationAccess.Write, ModePages.PrepareSelect),
        Io("RESERVE(10)", "5612-------04", ReservationCommands.RefuseThirdParty, ReservationCommands.ReserveUnitAsync),
        Io("RELEASE(10)", "5712-------04", ReservationCommands.RefuseThirdParty, ReservationCommands.ReleaseUnitAsync),
        Query("MODE SENSE(10)", "5A18xx---xx04", ModePages.Report, AsRead),
        .. Enumerable.Range(0, 4).Select(action => Io(
            "PERSISTENT RESERVE IN", $"5E{action:X2}-----xx04", null, ReservationCommands.ReportAsync)),
        .. Enumerable.Range(0, 7).Select(action => Io(
            "PERSISTENT RESERVE OUT", $"5F{action:X2}x--xxxx04", ReservationCommands.PrepareChange,
            ReservationCommands.ChangeAsync)),
        Io("EXTENDED COPY", "8300--------xxxx-04", CopyCommands.PrepareCopy, CopyCommands.CopyAsync, Write)
            with { WorksInPlace = true },
        Query("RECEIVE COPY STATUS", "8400x-------xxxx-04", CopyCommands.ReportStatus),
        Query("RECEIVE COPY OPERATING PARAMETERS", "8403--------xxxx-04", CopyCommands.ReportLimits),
        Io("READ(16)", "88F8xxxxxxxxxxxx-04", BlockCommands.PrepareRead, BlockCommands.ReadAsync, Read),
        Io("COMPARE AND WRITE", "89F8xxxxxxxx---x-04", Comparisons.PrepareSwap, Comparisons.SwapAsync, Write),
        Io("WRITE(16)", "8AF8xxxxxxxxxxxx-04", BlockCommands.PrepareWrite, BlockCommands.WriteAsync, Write),
        Io("ORWRITE(16)", "8BF8xxxxxxxxxxxx-04", Comparisons.PrepareOr, Comparisons.OrAsync, Write),
        Io("WRITE AND VERIFY(16)", "8EF2xxxxxxxxxxxx-04", Comparisons.PrepareWriteAndVerify,
            Comparisons.WriteAndVerifyAsync, Write),
        Io("VERIFY(16)", "8FF6xxxxxxxxxxxx-04", Comparisons.PrepareVerify, Comparisons.VerifyAsync, Read)
            with { WorksInPlace = true },
        Query("PRE-FETCH(16)", "9002xxxxxxxxxxxx-04", BlockCommands.Prefetch, AsRead),
        Io("SYNCHRONIZE CACHE(16)", "9102xxxxxxxxxxxx-04", BlockCommands.PrepareFlush, BlockCommands.FlushAsync),
        Io("WRITE SAME(16)", "93F9xxxxxxxxxxxx-04", Provisioning.PrepareWriteSame, Provisioning.WriteSameAsync,
            Discard),
        Query("READ CAPACITY(16)", "9E10--------xxxx-04", UnitCommands.ReadCapacity16),
        Io("GET LBA STATUS", "9E12xxxxxxxxxxxx-04", Provisioning.PrepareStatus, Provisioning.ReportStatusAsync),
        Query("REPORT LUNS", "A0-x---xxxx-04", UnitCommands.ReportLuns) with { IsAlwaysServed = true },
        Query("REPORT TARGET PORT GROUPS", "A3EA----xxxx-04", UnitCommands.ReportPortGroups),
        Query("REPORT SUPPORTED OPERATION CODES", "A30C87xxxxxxx-04", ReportCommands),
        Query("REPORT SUPPORTED TASK MANAGEMENT FUNCTIONS", "A30D80---xxxx-04", UnitCommands.ReportTaskFunctions),
        Io("READ(12)", "A8F8xxxxxxxx-04", BlockCommands.PrepareRead, BlockCommands.ReadAsync, Read),
        Io("WRITE(12)", "AAF8xxxxxxxx-04", BlockCommands.PrepareWrite, BlockCommands.WriteAsync, Write),
        Io("WRITE AND VERIFY(12)", "AEF2xxxxxxxx-04", Comparisons.PrepareWriteAndVerify,
            Comparisons.WriteAndVerifyAsync, Write),
        Io("VERIFY(12)", "AFF6xxxxxxxx-04", Comparisons.PrepareVerify, Comparisons.VerifyAsync, Read)
            with { WorksInPlace = true },
        Query("READ DEFECT DATA(12)", "B71F----xxxx-04", UnitCommands.ReadDefects, AsRead),
    ];

    private static readonly ScsiCommand[][] s_byCode =
    [
        .. Enumerable.Range(0, 256).Select(code => s_all.Where(command => command.Usage[0] == code).ToArray()),
    ];

    public static bool HasServiceActions(byte code) => code is 0x5E or 0x5F or 0x83 or 0x84 or 0x9E or 0xA3;

    /// <summary>Finds a command. The service action is ignored for an operation code that has none.</summary>
    public static ScsiCommand? Find(byte code, int serviceAction)
    {
        foreach (ScsiCommand command in s_byCode[code])
        {
            if (!HasServiceActions(code) || (command.Usage[1] & 0x1F) == serviceAction)
            {
                return command;
            }
        }

        return null;
    }

    private static ScsiCommand Io(
        string name,
        string usage,
        Func<ScsiDisk, ScsiTask, Sense>? prepare,
        Func<ScsiDisk, ScsiTask, ValueTask<TargetOutcome>> execute,
        VolumeOperation operation = Other
    ) =>
        new(name, Convert.FromHexString(usage.Replace("-", "00").Replace("x", "FF")), prepare, execute)
        {
            Operation = operation,
        };

    private static ScsiCommand Query(
        string name,
        string usage,
        Func<ScsiDisk, ScsiTask, TargetOutcome> answer,
        ReservationAccess? access = null,
        Func<ScsiDisk, ScsiTask, Sense>? prepare = null
    ) => Io(name, usage, prepare, (disk, task) => new(answer(disk, task))) with { Access = access };

    // SPC-4 §6.35. The timeouts descriptor has zeroes, which mean that no timeout is recommended.
    private static TargetOutcome ReportCommands(ScsiDisk disk, ScsiTask task)
    {
        bool hasTimeouts = (task.Cdb[2] & 0x80) != 0;
        byte[] timeouts = hasTimeouts ? [0, 10, .. new byte[10]] : [];
        (int option, byte code) = (task.Cdb[2] & 7, task.Cdb[3]);
        var answer = new ParameterWriter();
        if (option == 0)
        {
            var list = new ParameterWriter();
            foreach (byte[] usage in s_all.Select(command => command.Usage))
            {
                bool hasAction = HasServiceActions(usage[0]);
                list.Bytes(usage[0], 0).Number(2, hasAction ? usage[1] & 0x1F : 0);
                list.Number(2, (hasTimeouts ? 2 : 0) | (hasAction ? 1 : 0)).Number(2, usage.Length).Bytes(timeouts);
            }

            answer.Counted(4, list.Span);
        }
        else if (option > 3 || (s_byCode[code].Length > 0 && option == (HasServiceActions(code) ? 1 : 2)))
        {
            return task.Fail(Sense.InvalidFieldAt(2));
        }
        else if (Find(code, ReadUInt16BigEndian(task.Cdb[4..])) is { } command)
        {
            answer.Number(2, hasTimeouts ? 0x83 : 0x03).Counted(2, command.Usage).Bytes(timeouts);
        }
        else
        {
            answer.Bytes(0, 1, 0, 0); // not supported
        }

        return task.Reply(answer.Span, ReadUInt32BigEndian(task.Cdb[6..]));
    }
}
