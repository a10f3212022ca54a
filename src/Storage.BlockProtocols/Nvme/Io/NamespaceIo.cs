using Storage.Gateway;
using Storage.Reactor;

namespace Storage.Nvme;

/// <summary>The namespace as one controller's I/O queues use it. It judges commands, starts them, counts them, and
/// keeps the session until the last one has ended.</summary>
internal sealed class NamespaceIo(SubsystemController controller, TargetSession session)
{
    /// <summary>The id of a subsystem's only namespace.</summary>
    public const uint Id = 1;

    /// <summary>The broadcast id.</summary>
    public const uint AllNamespaces = uint.MaxValue;

    /// <summary>Bytes of one Write Zeroes that hosts are asked to keep to.</summary>
    public const int LongestZeroing = 16 << 20;

    /// <summary>DEAC in CDW12 of Write Zeroes: the blocks need not stay allocated.</summary>
    public const uint Deallocate = 1 << 25;

    // Freeing a range brings no data but queues operations before those of other hosts, so it counts for a part of
    // its length.
    private const int FreedPerByte = 64;

    private Deallocation? _deallocation;
    private int _running;
    private bool _isClosed;
    private bool _isDisposed;

    public TargetSession Session => session;

    public int BlockSize => controller.Target.BlockSize;

    public ulong Blocks => (ulong)(session.Size / BlockSize);

    public bool IsReadOnly => session.IsReadOnly;

    public bool IsHoldingBack => session.IsHoldingBack;

    public ulong Reads { get; private set; }

    public ulong WriteCommands { get; private set; }

    public ulong BytesRead { get; private set; }

    public ulong BytesWritten { get; private set; }

    public ulong MediaErrors { get; private set; }

    /// <summary>The loop's clock.</summary>
    public TimeSpan Now => controller.Server.Loop.Now;

    /// <summary>Whether a command changes blocks.</summary>
    public static bool Writes(IoOpcode opcode) =>
        opcode is IoOpcode.Write or IoOpcode.WriteZeroes or IoOpcode.DatasetManagement;

    /// <summary>The status for the host. Only a failure of the cluster's data is a media error: the trouble of this
    /// gateway is a path error, which a host repeats on another path.</summary>
    public static NvmeStatus StatusOf(TargetStatus status, bool isWrite) =>
        status switch
        {
            TargetStatus.Ok => NvmeStatus.Success,
            TargetStatus.ReservationConflict => NvmeStatus.ReservationConflict,
            TargetStatus.Miscompare => NvmeStatus.CompareFailure,
            TargetStatus.ReadOnly => NvmeStatus.WriteProtected,
            TargetStatus.NoSpace => NvmeStatus.CapacityExceeded,
            TargetStatus.OutOfRange => NvmeStatus.BlockOutOfRange,
            TargetStatus.Aborted => NvmeStatus.AbortedByPreempt,
            TargetStatus.IoError => isWrite ? NvmeStatus.WriteFault : NvmeStatus.UnrecoveredReadError,
            _ => NvmeStatus.InternalPathError,
        };

    public bool Contains(ulong firstBlock, ulong blocks) => firstBlock <= Blocks && blocks <= Blocks - firstBlock;

    /// <summary>Judges a command before memory is set aside for its data.</summary>
    public NvmeStatus Check(in NvmeCommand command)
    {
        controller.KeepAlive.NoteCommand();
        var opcode = (IoOpcode)command.Opcode;
        long bytes = (long)command.BlockCount * BlockSize;
        NvmeStatus status = opcode switch
        {
            IoOpcode.Read or IoOpcode.Write or IoOpcode.Compare => CheckRange(command, bytes),
            IoOpcode.Verify when bytes > NvmeLimits.LongestTransfer => NvmeStatus.InvalidField,
            IoOpcode.WriteZeroes or IoOpcode.Verify => CheckRange(command, 0),
            IoOpcode.Flush => command.DataLength == 0 ? NvmeStatus.Success : NvmeStatus.DataLengthInvalid,
            IoOpcode.DatasetManagement => Deallocation.Check(command),
            _ when Enum.IsDefined(opcode) => ReservationCommands.Check(command),
            _ => NvmeStatus.InvalidOpcode,
        };
        bool isBroadcast = opcode == IoOpcode.Flush && command.Namespace == AllNamespaces;
        return status == NvmeStatus.InvalidOpcode ? status
            : command.Namespace != Id && !isBroadcast ? NvmeStatus.InvalidNamespace
            : command.Fuse == (NvmeCommand.FusedFirst | NvmeCommand.FusedSecond) ? NvmeStatus.InvalidField
            : status == NvmeStatus.Success && Writes(opcode) && IsReadOnly ? NvmeStatus.WriteProtected
            : status;
    }

    /// <summary>Bytes that a command needs while it runs, beside its data.</summary>
    public long WorkingMemory(in NvmeCommand command)
    {
        long bytes = (long)command.BlockCount * BlockSize;
        return (IoOpcode)command.Opcode switch
        {
            IoOpcode.Compare or IoOpcode.Verify => bytes,
            IoOpcode.WriteZeroes when (command.Dword12 & Deallocate) != 0 && session.ZeroesFast => bytes / FreedPerByte,
            IoOpcode.WriteZeroes => Math.Min(bytes, LongestZeroing),
            _ => 0,
        };
    }

    /// <summary>Starts a command that has passed <see cref="Check"/> and has its data.</summary>
    public void Execute(NvmeRequest request)
    {
        _running++;
        switch ((IoOpcode)request.Command.Opcode)
        {
            case IoOpcode.DatasetManagement:
                _deallocation ??= new Deallocation(this);
                request.CompleteAfter(EndAfterAsync(_deallocation.RunAsync(request))).Watch();
                break;
            case >= IoOpcode.ReservationRegister:
                request
                    .CompleteAfter(EndAfterAsync(ReservationCommands.RunAsync(session.Reservations, request)))
                    .Watch();
                break;
            default:
                request.Operation.Start(this);
                break;
        }
    }

    /// <summary>Counts a command for the volume's meters and for the health log.</summary>
    public void Count(
        VolumeOperation operation,
        long bytes,
        TargetStatus status,
        TimeSpan began,
        bool isTransfer = true
    )
    {
        if (_isDisposed)
        {
            return;
        }

        TimeSpan took = Now - began;
        session.Count(operation, bytes, status, took, isTransfer);
        if (status != TargetStatus.Ok)
        {
            MediaErrors += status == TargetStatus.IoError ? 1u : 0u;
            return;
        }

        controller.Server.Latency.Add(operation, took);
        if (operation == VolumeOperation.Read)
        {
            (Reads, BytesRead) = (Reads + 1, BytesRead + (ulong)bytes);
        }
        else if (operation == VolumeOperation.Write)
        {
            (WriteCommands, BytesWritten) = (WriteCommands + 1, BytesWritten + (ulong)bytes);
        }
    }

    /// <summary>A command that <see cref="Execute"/> has started no longer needs the session.</summary>
    public void OnEnded()
    {
        if (--_running == 0 && _isClosed)
        {
            Abandon();
        }
    }

    /// <summary>Aborts the commands that wait for the volume's lock or limits, and waits for those that run.</summary>
    public async Task AbortAsync()
    {
        _running++;
        try
        {
            await session.AbortAsync();
        }
#pragma warning disable CA1031 // logged, and the other hosts are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            controller.Admin.OnFailure(failure);
        }

        OnEnded();
    }

    /// <summary>The controller has ended.</summary>
    /// <param name="wasCutOff">The host has not shut it down, and may come back soon.</param>
    public void Close(bool wasCutOff)
    {
        _isClosed = true;
        session.WasCutOff = wasCutOff;
        session.HangUp();
        AbortAsync().Watch();
    }

    /// <summary>Gives the session up without waiting for commands.</summary>
    public void Abandon()
    {
        if (!_isDisposed)
        {
            _isDisposed = true;
            session.Dispose();
        }
    }

    private NvmeStatus CheckRange(in NvmeCommand command, long dataLength) =>
        command.DataLength != dataLength ? NvmeStatus.DataLengthInvalid
        : Contains(command.FirstBlock, (ulong)command.BlockCount) ? NvmeStatus.Success
        : NvmeStatus.BlockOutOfRange;

    private async Task<NvmeStatus> EndAfterAsync(Task<NvmeStatus> work)
    {
        NvmeStatus status = await work;
        OnEnded();
        return status;
    }
}
