using Storage.Gateway;
using Storage.Volumes;

namespace Storage.Scsi;

/// <summary>
/// A target's volume as one host sees it on one path: a direct-access device of SPC-4 and SBC-3 at LUN 0. A transport
/// takes each command through <see cref="Prepare"/>, <see cref="ExecuteAsync"/> and <see cref="Finish"/>. It is used on
/// the gateway's loop.
/// </summary>
public sealed class ScsiDisk
{
    /// <summary>Creates the disk for a new I_T nexus.</summary>
    /// <param name="session">The host's use of the volume. It stays the caller's.</param>
    /// <param name="portals">The paths to the target.</param>
    public ScsiDisk(TargetSession session, IPortals portals)
    {
        (Session, Portals, BlockSize) = (session, portals, session.Target.BlockSize);
        Attentions = new UnitAttentions(session, Modes);
    }

    /// <summary>The host has chosen the descriptor format for sense data.</summary>
    public bool UsesDescriptorSense => Modes.UsesDescriptorSense;

    internal TargetSession Session { get; }

    internal IPortals Portals { get; }

    internal int BlockSize { get; }

    internal ulong Blocks => (ulong)(Session.Size / BlockSize);

    internal ModePages Modes { get; } = new();

    internal UnitAttentions Attentions { get; }

    /// <summary>The results of this host's copies, by their list identifiers.</summary>
    internal Dictionary<byte, CopyResult> Copies { get; } = [];

    /// <summary>Decodes and checks a command before its data are received.</summary>
    /// <returns>False if the command has ended, with the task's status. Otherwise the task tells how much data and
    /// memory it needs.</returns>
    public bool Prepare(ScsiTask task)
    {
        task.Fail(Check(task));
        if (task.Status != ScsiStatus.Good)
        {
            (task.DataLength, task.Memory) = (0, 0);
        }

        return task.Status == ScsiStatus.Good;
    }

    /// <summary>Carries out a prepared command whose data have arrived.</summary>
    /// <returns>What <see cref="Finish"/> needs.</returns>
    public ValueTask<TargetOutcome> ExecuteAsync(ScsiTask task) =>
        task.Command!.Access is { } access ? ExecuteIfAllowedAsync(task, access) : task.Command.Execute(this, task);

    /// <summary>Sets the task's status, and counts the command.</summary>
    /// <param name="task">The command.</param>
    /// <param name="outcome">What <see cref="ExecuteAsync"/> has returned.</param>
    /// <param name="took">The time since that was called.</param>
    /// <returns>False if this gateway cannot serve the volume now. No status makes every host change its path, so the
    /// transport has to end the connection.</returns>
    public bool Finish(ScsiTask task, TargetOutcome outcome, TimeSpan took)
    {
        ScsiCommand command = task.Command!;
        switch (outcome.Status)
        {
            case TargetStatus.Ok:
                break;
            case TargetStatus.PathError:
                return false;
            case TargetStatus.ReservationConflict:
                task.End(ScsiStatus.ReservationConflict);
                return true;
            case TargetStatus.Aborted:
                task.End(ScsiStatus.TaskAborted);
                return true;
            default:
                task.Fail(SenseOf(outcome, command.Writes));
                break;
        }

        if (task.Length > 0 || !outcome.IsOk)
        {
            Session.Count(command.Operation, task.Length, outcome.Status, took, !command.WorksInPlace);
        }

        return true;
    }

    /// <summary>Resets the logical unit: aborts the commands of all hosts on all gateways, ends a reservation by
    /// RESERVE(6), and tells every host.</summary>
    /// <returns>False if this gateway cannot serve the volume now.</returns>
    public async ValueTask<bool> ResetAsync() =>
        await Session.Reservations.ChangeAsync(new ReservationCommand(ReservationAction.Reset))
        != ReservationOutcome.PathError;

    /// <summary>Checks a range of blocks, and makes it the task's range.</summary>
    /// <param name="task">The command.</param>
    /// <param name="first">The logical block address.</param>
    /// <param name="count">The number of blocks.</param>
    /// <param name="longestBytes">The command's limit.</param>
    internal Sense SetRange(ScsiTask task, ulong first, uint count, long longestBytes)
    {
        if (!Contains(first, count))
        {
            return Sense.OutOfRange;
        }

        (task.Offset, task.Length) = ((long)first * BlockSize, (long)count * BlockSize);
        return task.Length > longestBytes ? Sense.InvalidField : default;
    }

    internal bool Contains(ulong first, uint count) =>
        Blocks is var blocks && first <= blocks && count <= blocks - first;

    private static Sense SenseOf(TargetOutcome outcome, bool writes) =>
        outcome.Status switch
        {
            TargetStatus.Miscompare => Sense.Miscompare(outcome.MiscompareOffset),
            TargetStatus.ReadOnly => Sense.WriteProtected,
            TargetStatus.NoSpace => Sense.NoSpace,
            TargetStatus.OutOfRange => Sense.OutOfRange,
            _ => writes ? Sense.WriteError : Sense.ReadError,
        };

    private Sense Check(ScsiTask task)
    {
        const byte NormalAca = 0x04;
        ScsiCommand? command = task.Command = CommandTable.Find(task.Cdb[0], task.Cdb[1] & 0x1F);
        if (command is not { IsAlwaysServed: true })
        {
            if (task.Lun != 0)
            {
                return Sense.NoSuchUnit;
            }

            if (Attentions.Take() is { IsNone: false } attention)
            {
                return attention;
            }
        }

        if (command is null)
        {
            return CommandTable.HasServiceActions(task.Cdb[0]) ? Sense.InvalidFieldAt(1) : Sense.InvalidOperation;
        }

        return task.Order == TaskOrder.Unsupported ? Sense.InvalidTaskAttribute
            : (task.Cdb[command.Usage.Length - 1] & NormalAca) != 0 ? Sense.InvalidField
            : command.Writes && Session.IsReadOnly ? Sense.WriteProtected
            : command.Writes && Modes.IsWriteProtected ? Sense.SoftwareWriteProtected
            : command.Prepare?.Invoke(this, task) ?? default;
    }

    private async ValueTask<TargetOutcome> ExecuteIfAllowedAsync(ScsiTask task, ReservationAccess access)
    {
        bool isAllowed = await Session.Reservations.AllowsAsync(access);

        // Reading the reservations may have brought news from another gateway.
        return Attentions.Take() is { IsNone: false } attention ? task.Fail(attention)
            : isAllowed ? await task.Command!.Execute(this, task)
            : new TargetOutcome(TargetStatus.ReservationConflict);
    }
}
