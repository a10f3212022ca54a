using Storage.Gateway;
using Storage.Volumes;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Scsi;

/// <summary>The wire formats of PERSISTENT RESERVE IN and OUT (SPC-4 §6.15, §6.16), RESERVE and RELEASE. The session's
/// reservations make all decisions.</summary>
internal static class ReservationCommands
{
    private const int ListLength = 24;
    private const int RegisterAndIgnore = 6;

    // In the order of their service actions.
    private static readonly ReservationAction[] s_actions =
    [
        ReservationAction.Register,
        ReservationAction.Reserve,
        ReservationAction.Release,
        ReservationAction.Clear,
        ReservationAction.Preempt,
        ReservationAction.PreemptAndAbort,
        ReservationAction.Register,
    ];

    public static Sense RefuseThirdParty(ScsiDisk disk, ScsiTask task) =>
        (task.Cdb[1] & 0x12) != 0 ? Sense.InvalidField : default;

    public static ValueTask<TargetOutcome> ReserveUnitAsync(ScsiDisk disk, ScsiTask task) =>
        RunAsync(disk, task, new ReservationCommand(ReservationAction.ReserveUnit));

    public static ValueTask<TargetOutcome> ReleaseUnitAsync(ScsiDisk disk, ScsiTask task) =>
        RunAsync(disk, task, new ReservationCommand(ReservationAction.ReleaseUnit));

    public static Sense PrepareChange(ScsiDisk disk, ScsiTask task) =>
        ReadUInt32BigEndian(task.Cdb[5..]) is var length and >= ListLength
            ? task.ExpectParameters(length)
            : Sense.ParameterListLength;

    public static ValueTask<TargetOutcome> ChangeAsync(ScsiDisk disk, ScsiTask task)
    {
        const byte NamesInitiators = 0x08, // SPEC_I_PT
            AllPorts = 0x04,
            Persists = 0x01;
        ReadOnlySpan<byte> list = task.Received.Span;
        int serviceAction = task.Cdb[1] & 0x1F;
        if ((list[20] & NamesInitiators) != 0 || list.Length != ListLength)
        {
            return new(
                task.Fail((list[20] & NamesInitiators) != 0 ? Sense.InvalidParameter : Sense.ParameterListLength)
            );
        }

        // The type is taken together with the scope, so that any scope but the whole unit makes it invalid.
        ReservationAction action = s_actions[serviceAction];
        var command = new ReservationCommand(
            action,
            ReadUInt64BigEndian(list),
            ReadUInt64BigEndian(list[8..]),
            (ReservationType)task.Cdb[2]
        );
        if (action == ReservationAction.Register)
        {
            command = command with
            {
                IgnoresKey = serviceAction == RegisterAndIgnore,
                AllPorts = (list[20] & AllPorts) != 0,
                Persists = (list[20] & Persists) != 0,
            };
        }

        return RunAsync(disk, task, command);
    }

    public static async ValueTask<TargetOutcome> ReportAsync(ScsiDisk disk, ScsiTask task)
    {
        ReservationState? state = await disk.Session.Reservations.ReadAsync();
        if (state is null || state.UnitHolder is not null)
        {
            return new(state is null ? TargetStatus.PathError : TargetStatus.ReservationConflict);
        }

        var list = new ParameterWriter();
        ushort allocationLength = ReadUInt16BigEndian(task.Cdb[7..]);
        switch (task.Cdb[1] & 0x1F)
        {
            case 0: // READ KEYS
                foreach (Registration registration in state.Registrations)
                {
                    list.Number(8, registration.Key);
                }

                break;
            case 1 when state.Type != ReservationType.None: // READ RESERVATION
                list.Number(8, state.HolderKey).Zeroes(5).Bytes((byte)state.Type, 0, 0);
                break;
            case 2: // REPORT CAPABILITIES: CRH, ALL_TG_PT, APTPL, and all six types
                return task.Reply(
                    [0, 8, 0x15, state.Persists ? (byte)0x81 : (byte)0x80, 0xEA, 0x01, 0, 0],
                    allocationLength
                );
            case 3: // READ FULL STATUS
                foreach (Registration registration in state.Registrations)
                {
                    WriteFullStatus(list, state, registration);
                }

                break;
        }

        return task.Reply(
            new ParameterWriter().Number(4, state.Generation).Counted(4, list.Span).Span,
            allocationLength
        );
    }

    private static void WriteFullStatus(ParameterWriter list, ReservationState state, Registration registration)
    {
        const byte IscsiInitiatorPort = 0x45;
        bool isHolder = state.IsHolder(registration);
        ParameterWriter transportId = new ParameterWriter()
            .Bytes(IscsiInitiatorPort, 0)
            .Counted(2, ParameterWriter.PaddedName(registration.Nexus.Host));
        list.Number(8, registration.Key)
            .Zeroes(4)
            .Number(1, (registration.Nexus.Port == Nexus.AllPorts ? 2 : 0) | (isHolder ? 1 : 0))
            .Number(1, isHolder ? (int)state.Type : 0)
            .Zeroes(4)
            .Number(2, registration.Nexus.Port)
            .Counted(4, transportId.Span);
    }

    private static async ValueTask<TargetOutcome> RunAsync(ScsiDisk disk, ScsiTask task, ReservationCommand command) =>
        await disk.Session.Reservations.ChangeAsync(command) switch
        {
            ReservationOutcome.Ok => default,
            ReservationOutcome.Conflict => new(TargetStatus.ReservationConflict),
            ReservationOutcome.InvalidType => task.Fail(Sense.InvalidField),
            ReservationOutcome.InvalidKey => task.Fail(Sense.InvalidParameter),
            ReservationOutcome.InvalidRelease => task.Fail(Sense.InvalidRelease),
            ReservationOutcome.TooManyRegistrations => task.Fail(Sense.TooManyRegistrations),
            ReservationOutcome.ReadOnly => new(TargetStatus.ReadOnly),
            _ => new(TargetStatus.PathError),
        };
}
