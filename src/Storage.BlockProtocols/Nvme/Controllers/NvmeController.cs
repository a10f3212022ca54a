using Storage.Reactor;

namespace Storage.Nvme;

/// <summary>What discovery controllers and I/O controllers share: the properties, enabling, reset and shutdown, the
/// keep-alive timer, and the way of a command through the admin queue.</summary>
internal abstract class NvmeController
{
    /// <summary>NVMe 2.0.0, as VS and Identify report it.</summary>
    public const uint Version = 0x0002_0000;

    protected const int IdentifyLength = 4096;

    private const uint Enable = 1; // CC.EN
    private const uint ShutdownNotice = 3 << 14; // CC.SHN
    private const uint Ready = 1; // CSTS.RDY
    private const uint ShutdownUnderWay = 1 << 2; // CSTS.SHST
    private const uint ShutdownComplete = 2 << 2;
    private const uint ReadyTimeout = 60; // in units of 500 ms
    private const uint RetainEvent = 1 << 15; // RAE in Get Log Page

    // CAP: the queue size, contiguous queues, the timeout, the NVM command set and Identify's list of command sets.
    private const ulong Capabilities =
        (NvmeLimits.QueueSize - 1) | (1 << 16) | (ReadyTimeout << 24) | (1UL << 37) | (1UL << 43);

    private uint _configuration;
    private uint _status;
    private int _stopsUnderWay;

    protected NvmeController(NvmeConnection admin, ConnectRequest connect, ushort id)
    {
        (Admin, Connect, Id) = (admin, connect, id);
        Features = new ControllerFeatures(this);
        KeepAlive = new KeepAliveTimer(Server.Loop, () => End($"{Connect.HostName} has sent no keep-alive in time"));
    }

    public NvmeConnection Admin { get; }

    public NvmeServer Server => Admin.Server;

    /// <summary>The admin queue's Connect command.</summary>
    public ConnectRequest Connect { get; }

    public ushort Id { get; }

    public ControllerFeatures Features { get; }

    public AsyncEvents Events { get; } = new();

    public bool HasEnded { get; private set; }

    /// <summary>KATO; 0 if the host sends no keep-alives.</summary>
    public uint KeepAliveMilliseconds { get; private set; }

    public KeepAliveTimer KeepAlive { get; }

    /// <summary>The controller is enabled, and is neither being reset nor shut down.</summary>
    protected bool IsReady => _status == Ready && (_configuration & Enable) != 0 && !HasEnded;

    /// <summary>The host has reset the controller or shut it down, and has not enabled it since.</summary>
    protected bool WasStopped { get; private set; }

    /// <summary>Bytes of data of one admin command.</summary>
    protected abstract int LongestTransfer { get; }

    /// <summary>How long a host that has asked for no keep-alive may be silent; zero for ever.</summary>
    protected virtual TimeSpan IdleTimeout => TimeSpan.Zero;

    /// <summary>Judges a command of the admin queue before memory is set aside for its data.</summary>
    public NvmeStatus Check(in NvmeCommand command)
    {
        KeepAlive.NoteCommand(command.Opcode == (byte)AdminOpcode.KeepAlive && KeepAliveMilliseconds > 0);
        return command switch
        {
            { IsFabrics: true, FabricsType: FabricsCommand.PropertyGet or FabricsCommand.PropertySet } =>
                NvmeStatus.Success,
            { IsFabrics: true } => NvmeStatus.InvalidOpcode,
            { Opcode: (byte)AdminOpcode.KeepAlive } => NvmeStatus.Success,
            _ when !IsReady => NvmeStatus.CommandSequenceError,
            _ when !Enum.IsDefined((AdminOpcode)command.Opcode) => NvmeStatus.InvalidOpcode,
            _ when command.DataLength > LongestTransfer => NvmeStatus.InvalidField,
            _ => HasRightLength(command) ? NvmeStatus.Success : NvmeStatus.DataLengthInvalid,
        };
    }

    /// <summary>Carries out a command of the admin queue.</summary>
    public void Execute(NvmeRequest request)
    {
        NvmeCommand command = request.Command;
        switch ((AdminOpcode)command.Opcode)
        {
            case AdminOpcode.Identify:
                request.Complete(Identify(command, request.BeginAnswer()));
                break;
            case AdminOpcode.GetLogPage:
                request.CompleteAfter(GetLogPageAsync(request)).Watch();
                break;
            case AdminOpcode.GetFeatures:
                Features.Get(request);
                break;
            case AdminOpcode.SetFeatures:
                Features.Set(request);
                break;
            case AdminOpcode.AsyncEventRequest:
                Events.Add(request);
                break;
            case AdminOpcode.Abort:
                bool isAborted = TryAbort((ushort)command.Dword10, (ushort)(command.Dword10 >> 16));
                request.Complete(NvmeStatus.Success, isAborted ? 0u : 1u);
                break;
            case AdminOpcode.KeepAlive:
                request.Complete(NvmeStatus.Success);
                break;
            case var _ when command.FabricsType == FabricsCommand.PropertyGet:
                ulong? value = GetProperty((NvmeProperty)command.Dword11, command.Dword10 & 7);
                request.Complete(value is null ? NvmeStatus.InvalidField : NvmeStatus.Success, value ?? 0);
                break;
            default:
                request.Complete(SetProperty(command));
                break;
        }
    }

    /// <summary>Starts the keep-alive timer anew.</summary>
    public void SetKeepAlive(uint milliseconds)
    {
        const uint Shortest = 100; // what Identify reports as KAS
        KeepAliveMilliseconds = milliseconds == 0 ? 0 : Math.Max(milliseconds, Shortest);
        TimeSpan period = milliseconds == 0 ? IdleTimeout : TimeSpan.FromMilliseconds(KeepAliveMilliseconds);
        KeepAlive.Start(HasEnded ? TimeSpan.Zero : period);
    }

    /// <summary>Closes all queues and gives up the controller's id.</summary>
    /// <param name="problem">The reason for the log; null if all is in order.</param>
    public void End(string? problem = null)
    {
        if (!HasEnded)
        {
            HasEnded = true;
            KeepAlive.Start(TimeSpan.Zero);
            if (!Admin.IsEnding)
            {
                Admin.Close(problem);
            }

            Events.Reset();
            OnEnded();
        }
    }

    /// <summary>Reports an unexpected exception to the controller's volume.</summary>
    /// <returns>False if there is no volume to take it.</returns>
    public virtual bool TryReportFailure(Exception failure) => false;

    /// <summary>Fills the zeroed data of an Identify command.</summary>
    protected abstract NvmeStatus Identify(in NvmeCommand command, Span<byte> data);

    /// <summary>Answers Get Log Page, from a byte offset in the page on.</summary>
    protected abstract ValueTask<NvmeStatus> ReadLogAsync(LogPage page, ulong offset, NvmeRequest request);

    /// <summary>Aborts a command if it has not begun.</summary>
    protected virtual bool TryAbort(ushort queueId, ushort commandId) => false;

    /// <summary>Ends the I/O queues for a reset or a shutdown.</summary>
    /// <returns>Completes when none of their commands can change the volume any more.</returns>
    protected virtual Task StopIoAsync() => Task.CompletedTask;

    protected abstract void OnEnded();

    private static bool HasRightLength(in NvmeCommand command) =>
        (AdminOpcode)command.Opcode switch
        {
            AdminOpcode.Identify => command.DataLength == IdentifyLength,
            AdminOpcode.GetLogPage => command.DataLength
                == 4 * (1 + (command.Dword10 >> 16) + ((long)(ushort)command.Dword11 << 16)),
            AdminOpcode.GetFeatures or AdminOpcode.SetFeatures => true,
            _ => command.DataLength == 0,
        };

    private async Task<NvmeStatus> GetLogPageAsync(NvmeRequest request)
    {
        const uint OffsetIsIndex = 1 << 23;
        NvmeCommand command = request.Command;
        var page = (LogPage)command.Dword10;
        ulong offset = command.Dword12 | ((ulong)command.Dword13 << 32);
        if (offset % 4 != 0 || (command.Dword14 & OffsetIsIndex) != 0)
        {
            return NvmeStatus.InvalidField;
        }

        // Before the page is made, so that a change while it is being made is reported again.
        if ((command.Dword10 & RetainEvent) == 0)
        {
            Events.Clear(page);
        }

        return await ReadLogAsync(page, offset, request);
    }

    private ulong? GetProperty(NvmeProperty property, uint size) =>
        (property, size) switch
        {
            (NvmeProperty.Capabilities, 1) => Capabilities,
            (NvmeProperty.Version, 0) => Version,
            (NvmeProperty.Configuration, 0) => _configuration,
            (NvmeProperty.Status, 0) => _status,
            (NvmeProperty.ReadyTimeouts, 0) => ReadyTimeout,
            _ => null,
        };

    private NvmeStatus SetProperty(in NvmeCommand command)
    {
        if ((NvmeProperty)command.Dword11 != NvmeProperty.Configuration || (command.Dword10 & 7) != 0)
        {
            return NvmeStatus.InvalidField;
        }

        uint turnedOn = command.Dword12 & ~_configuration;
        uint turnedOff = _configuration & ~command.Dword12;
        if ((turnedOn & Enable) != 0 && _stopsUnderWay > 0)
        {
            return NvmeStatus.CommandSequenceError;
        }

        _configuration = command.Dword12;
        if ((turnedOff & Enable) != 0)
        {
            Events.Reset();
            Features.Reset();
            StopAsync().Watch();
        }
        else if ((turnedOn & ShutdownNotice) != 0 && _stopsUnderWay == 0)
        {
            _status = (_status & Ready) | ShutdownUnderWay;
            StopAsync().Watch();
        }
        else if ((turnedOn & Enable) != 0)
        {
            (_status, WasStopped) = (Ready, false);
        }

        return NvmeStatus.Success;
    }

    private async Task StopAsync()
    {
        try
        {
            WasStopped = true;
            _stopsUnderWay++;
            await StopIoAsync();
            _stopsUnderWay--;
            _status = (_configuration & Enable) | ((_configuration & ShutdownNotice) != 0 ? ShutdownComplete : 0);
        }
#pragma warning disable CA1031 // logged, and the other hosts are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            Admin.OnFailure(failure);
        }
    }
}
