using System.Buffers.Binary;
using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Nvme;

/// <summary>Translates NVMe's four reservation commands to the reservations that the cluster keeps.</summary>
internal static class ReservationCommands
{
    private const uint IgnoreExistingKey = 1 << 3; // IEKEY
    private const int RecordLength = 64; // of the extended report's header, and of each registrant

    // By RTYPE.
    private static readonly ReservationType[] s_types =
    [
        ReservationType.None,
        ReservationType.WriteExclusive,
        ReservationType.ExclusiveAccess,
        ReservationType.WriteExclusiveRegistrantsOnly,
        ReservationType.ExclusiveAccessRegistrantsOnly,
        ReservationType.WriteExclusiveAllRegistrants,
        ReservationType.ExclusiveAccessAllRegistrants,
    ];

    /// <summary>Judges a command before its data is there.</summary>
    public static NvmeStatus Check(in NvmeCommand command)
    {
        var opcode = (IoOpcode)command.Opcode;
        bool hasRightLength = opcode switch
        {
            IoOpcode.ReservationReport => command.DataLength == 4 * (command.Dword10 + 1L),
            IoOpcode.ReservationRelease => command.DataLength is 8 or 16, // Linux 6.12 adds a second, unused key
            _ => command.DataLength == 16,
        };
        if (!hasRightLength)
        {
            return NvmeStatus.DataLengthInvalid;
        }

        if (opcode == IoOpcode.ReservationReport)
        {
            // The short form has no room for the 128 bits that identify a host on a fabric.
            return (command.Dword11 & 1) != 0 ? NvmeStatus.Success : NvmeStatus.HostIdentifierInconsistent;
        }

        bool isInvalid =
            ActionOf(command) is null
            || (
                opcode == IoOpcode.ReservationRegister
                    ? command.Dword10 >> 30 == 1
                    : (command.Dword10 & IgnoreExistingKey) != 0
            );
        return isInvalid ? NvmeStatus.InvalidField : NvmeStatus.Success;
    }

    public static async Task<NvmeStatus> RunAsync(HostReservations reservations, NvmeRequest request)
    {
        if (request.Command.Opcode == (byte)IoOpcode.ReservationReport)
        {
            if (await reservations.ReadAsync() is not { } state)
            {
                return NvmeStatus.InternalPathError;
            }

            request.Answer(Report(state));
            return NvmeStatus.Success;
        }

        return await reservations.ChangeAsync(Translate(request.Command, request.Data.Span)) switch
        {
            ReservationOutcome.Ok => NvmeStatus.Success,
            ReservationOutcome.Conflict => NvmeStatus.ReservationConflict,
            ReservationOutcome.TooManyRegistrations => NvmeStatus.InternalError,
            ReservationOutcome.ReadOnly => NvmeStatus.WriteProtected,
            ReservationOutcome.PathError => NvmeStatus.InternalPathError,
            _ => NvmeStatus.InvalidField,
        };
    }

    private static ReservationAction? ActionOf(in NvmeCommand command) =>
        ((IoOpcode)command.Opcode, command.Dword10 & 7) switch
        {
            (IoOpcode.ReservationRegister, 0) => ReservationAction.RegisterNew,
            (IoOpcode.ReservationRegister, 1) => ReservationAction.Unregister,
            // As at the targets of Linux and SPDK, a host that ignores its old key need not have had one.
            (IoOpcode.ReservationRegister, 2) when (command.Dword10 & IgnoreExistingKey) != 0 =>
                ReservationAction.Register,
            (IoOpcode.ReservationRegister, 2) => ReservationAction.Replace,
            (IoOpcode.ReservationAcquire, 0) => ReservationAction.Reserve,
            (IoOpcode.ReservationAcquire, 1) => ReservationAction.Preempt,
            (IoOpcode.ReservationAcquire, 2) => ReservationAction.PreemptAndAbort,
            (IoOpcode.ReservationRelease, 0) => ReservationAction.Release,
            (IoOpcode.ReservationRelease, 1) => ReservationAction.Clear,
            _ => null,
        };

    private static ReservationCommand Translate(in NvmeCommand command, ReadOnlySpan<byte> keys)
    {
        bool registers = command.Opcode == (byte)IoOpcode.ReservationRegister;
        uint persistence = command.Dword10 >> 30; // CPTPL
        return new ReservationCommand(
            ActionOf(command)!.Value,
            BinaryPrimitives.ReadUInt64LittleEndian(keys),
            keys.Length > 8 ? BinaryPrimitives.ReadUInt64LittleEndian(keys[8..]) : 0,
            registers ? ReservationType.None : s_types.ElementAtOrDefault((byte)(command.Dword10 >> 8))
        )
        {
            IgnoresKey = (command.Dword10 & IgnoreExistingKey) != 0,
            Persists = registers && persistence != 0 ? persistence == 3 : null,
        };
    }

    private static byte[] Report(ReservationState state)
    {
        byte[] report = new byte[RecordLength * (1 + state.Registrations.Length)];
        report.Put32(0, state.Generation);
        report[4] = (byte)Array.IndexOf(s_types, state.Type);
        report.Put16(5, state.Registrations.Length);
        report[9] = 1; // PTPLS: reservations are durable whatever hosts ask for
        Span<byte> record = report;
        foreach (Registration registration in state.Registrations)
        {
            record = record[RecordLength..];
            record.Put16(0, ConnectRequest.AnyController); // a registration is the host's, on all its controllers
            record[2] = state.IsHolder(registration) ? (byte)1 : (byte)0;
            record.Put64(8, registration.Key);
            registration.Nexus.HostId.TryWriteBytes(record[16..], bigEndian: true, out _);
        }

        return report;
    }
}
