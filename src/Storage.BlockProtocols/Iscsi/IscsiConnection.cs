using System.Net;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Volumes;
using Storage.Wire;

namespace Storage.Iscsi;

/// <summary>One connection, which is also one session. It hands each PDU to the part that answers it, and owns the
/// session's beginning and end.</summary>
#pragma warning disable CA1001 // the source has no timer, and holds nothing once it is cancelled in OnClosed
internal sealed partial class IscsiConnection : IStreamHandler, IPduHandler, IServedConnection
#pragma warning restore CA1001
{
    private const int MostSilentPeriods = 3;

    // Answers for which no memory was taken, such as echoes of pings. Beyond this the host has to read first.
    private const long MostUncountedBytes = 256 << 10;

    private readonly CommandWindow _window;
    private readonly CancellationTokenSource _gone = new();
    private readonly TaskCompletionSource _released = new();
    private readonly StallWatch _answers;
    private IscsiServer _server;
    private IByteStream _stream = null!;
    private PduReader _reader = null!;
    private PduWriter _writer = null!;
    private ILoopTimer? _deadline;
    private LoginPhase? _login; // null from the full feature phase on
    private TextExchange? _text;
    private (Target Target, Nexus Nexus)? _nexus; // as the server lists it
    private TargetSession? _session;
    private TaskSet? _tasks; // null in a discovery session
    private TaskManagement? _management;
    private PageBuffer? _segment; // the data of a PDU that is no part of a SCSI command
    private bool _ignoresPdu;
    private Task _answering = Task.CompletedTask; // a login or text request
    private string? _problem;
    private long _receivedBefore;
    private int _silentPeriods;
    private bool _isPaused;
    private bool _isEnding; // nothing more is read
    private bool _isClosed;
    private bool _saidGoodbye;

    public EndPoint? Remote { get; private set; }

    public IscsiConnection(IscsiServer server)
    {
        _server = server;
        _window = new CommandWindow(server.Options.QueueDepth);
        _answers = new StallWatch(server.Options.WatchPeriod);
        AcceptedAt = server.Loop.Now;
    }

    /// <summary>When the host came, by the loop's clock.</summary>
    public TimeSpan AcceptedAt { get; private set; }

    /// <summary>Whether it may make room for a newer connection, because it has no target.</summary>
    public bool MayBeDisplaced => _deadline is not null && _nexus is null && !_isClosed;

    /// <summary>Nothing more is read.</summary>
    public bool IsEnding => _isEnding;

    /// <summary>The InitiatorName; empty until the host has sent it.</summary>
    public string HostName { get; set; } = "";

    /// <summary>The ISID and the TSIH.</summary>
    public ulong SessionId { get; set; }

    /// <summary>The CID.</summary>
    public ushort ConnectionId { get; set; }

    public void OnConnected(IByteStream stream)
    {
        (_stream, Remote) = (stream, stream.RemoteEndPoint);
        (_reader, _writer) = (new PduReader(stream, this), new PduWriter(stream, _window));
        _login = new LoginPhase(this, _writer);
        LimitLogin(TimeSpan.Zero);
    }

    public int OnReceived(IByteStream stream, BufferSegment data)
    {
        try
        {
            return _isEnding ? data.Length : _reader.Receive(data.Span);
        }
#pragma warning disable CA1031 // logged, and the other hosts are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            OnFailure(failure);
            return data.Length;
        }
    }

    public void OnPayload(IByteStream stream, BufferSegment payload)
    {
        try
        {
            if (!_isEnding)
            {
                _reader.ReceivePayload(payload);
            }
        }
#pragma warning disable CA1031 // logged, and the other hosts are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            OnFailure(failure);
        }
    }

    public void OnWritable(IByteStream stream) => OnDrained(stream);

    public void OnDrained(IByteStream stream)
    {
        _tasks?.OnSent();
        if (_isPaused && !IsBackedUp)
        {
            _isPaused = false;
            stream.ResumeReceiving();
        }
    }

    public void OnClosed(IByteStream stream, IoError error)
    {
        _isClosed = _isEnding = true;
        _deadline?.Cancel();
        _gone.Cancel();
        _segment?.Release();
        _segment = null;
        _server.Remove(this, Remote, _problem);
        Start(ReleaseAsync());
    }

    public BufferSegment BeginPdu(PduHeader header)
    {
        if ((header.Opcode == Opcode.Login) != (_login is not null))
        {
            throw new IscsiProtocolException(_login is null ? "it logs in twice" : "it sends a PDU before its login");
        }

        // The header decides, since the login may be over by the time that the data have arrived.
        if (_login is not null && (_isMoving || !_answering.IsCompleted))
        {
            throw new IscsiProtocolException("it sends a login request before the last one is answered");
        }

        _ignoresPdu = header.IsNumbered && !_window.TryTake(header.CmdSN);
        switch (header.Opcode)
        {
            case Opcode.Command when !_ignoresPdu && _tasks is not null:
                return _tasks.BeginCommand(header);
            case Opcode.DataOut when _tasks is not null:
                return _tasks.BeginData(header);
            case Opcode.NopOut when _tasks is null:
                return default; // anybody may begin a discovery, so it gets little memory
            case Opcode.Text when header.DataLength > TextKeys.LongestText:
                throw TextKeys.TooLong();
            case Opcode.Login or Opcode.Text or Opcode.NopOut when !_ignoresPdu && header.DataLength > 0:
                _segment = BufferPool.Shared.Rent(header.DataLength);
                return _segment.Slice(0, header.DataLength);
            default:
                return default;
        }
    }

    public void EndPdu(PduHeader header)
    {
        if (!_ignoresPdu)
        {
            Dispatch(header, _segment is null ? default : _segment.Span[..header.DataLength]);
        }

        _segment?.Release();
        _segment = null;
        if (IsBackedUp)
        {
            _isPaused = true;
            _stream.PauseReceiving();
        }
    }

    /// <summary>Opens the target for a host that has proved who it is.</summary>
    /// <exception cref="IOException">The volume cannot be opened now.</exception>
    /// <exception cref="LoginRefusedException">The host has too many sessions.</exception>
    public async Task OpenTargetAsync(Target target, TargetHost host, Nexus nexus, CancellationToken cancellation)
    {
        // A host that has lost its connection logs in again and repeats its writes. If a write of the old session were
        // still under way, it could land after them, and after newer writes to the same blocks.
        while (_server.Sessions.Find(target, nexus) is { } old)
        {
            old.Close();
            await old._released.Task.WaitAsync(cancellation);
        }

        cancellation.ThrowIfCancellationRequested();
        _server.Sessions.Add(target, host, nexus, this);
        _nexus = (target, nexus);
        var initiator = Initiator.At(Remote, _server.Options.HostNames);
        _session = await _server.Targets.OpenAsync(target, host, nexus, initiator, cancellation);
        _session.Revoked += Fail;
        _session.Failed += Abandon;
        _session.ReconnectAsked += () => Start(EndAfterCommandsAsync());
        cancellation.ThrowIfCancellationRequested();
        if (_session.HasEnded)
        {
            throw new IOException($"target {target} has changed during the login");
        }
    }

    /// <summary>The last response of the login has been sent.</summary>
    public void EnterFullFeaturePhase(SessionParameters agreed)
    {
        _login = null;
        _deadline!.Cancel();
        _reader.Apply(agreed);
        _writer.Parameters = agreed;
        _text = new TextExchange(_server.Targets, _writer, HostName, _session?.Target);
        if (_session is not null)
        {
            _tasks = new TaskSet(_server, this, _session, _stream, _writer, _window);
            _management = new TaskManagement(_server, this, _session, _tasks, _writer, _window);
        }
    }

    /// <summary>Ends the connection at once, for no fault of the host's.</summary>
    public void Close()
    {
        _isEnding = true;
        _stream?.Close();
    }

    /// <summary>Ends the connection at once, and logs why.</summary>
    public void Fail(string problem)
    {
        _problem ??= problem;
        Close();
    }

    public void Displace() =>
        Fail($"it was the oldest of {_server.Options.MaxConnections} connections without a target, and another came");

    /// <summary>Ends the connection once the host has its answers.</summary>
    /// <param name="problem">What to log; null for nothing.</param>
    public void EndWhenFlushed(string? problem = null)
    {
        _problem ??= problem;
        _isEnding = true;
        _stream.CloseWhenFlushed();
    }

    /// <summary>Serving the host has thrown. If that was not to be expected, all connections to the volume end, since
    /// its state can no longer be trusted.</summary>
    public void OnFailure(Exception failure)
    {
        if (failure is IscsiProtocolException)
        {
            ReportViolation(failure.Message);
            Fail(failure.Message);
            return;
        }

        if (_session?.TryReportFailure(failure) != true)
        {
            _server.ReportFailure(_nexus is { Target: var target } ? $"target {target}" : "a login", failure);
        }

        Abandon();
    }

    /// <summary>The connection ends because the host has broken the protocol. That counts only if it has said who it
    /// is: any bytes may pass for a PDU's header.</summary>
    public void ReportViolation(string problem)
    {
        if (HostName.Length > 0 && !_isEnding)
        {
            _server.ReportViolation($"{HostName} {ProtocolViolation.PlaceOf(Remote)}", problem);
        }
    }

    /// <summary>Lets work go on in the background, and contains its exceptions.</summary>
    public void Start(Task work) => ContainAsync(work).Watch();

    /// <summary>Checks, once in each period, that the host lives and keeps nobody waiting.</summary>
    public void EndIfStalled()
    {
        if (_login is not null || _text is null)
        {
            return; // the login has a time limit of its own
        }

        // While receiving is paused the host cannot be heard, and only the pace at which it reads counts.
        bool wasHeard = !_isEnding && (_stream.BytesReceived != _receivedBefore || _isPaused);
        (_receivedBefore, _silentPeriods) = (_stream.BytesReceived, wasHeard ? 0 : _silentPeriods + 1);
        bool holdsUpOthers = _tasks?.HoldsUpOthers == true;
        string others = holdsUpOthers ? ", and others wait for the memory" : "";
        if (_silentPeriods >= MostSilentPeriods)
        {
            Fail(_isEnding ? "the session took too long to end" : "the host has fallen silent");
        }
        else if (_answers.IsOverdue(_stream.BytesSent, _stream.QueuedBytes > 0, holdsUpOthers))
        {
            Fail($"the host does not take its answers{others}");
        }
        else if (_tasks?.IsDataOverdue() == true)
        {
            Fail($"the host does not send the data of its writes{others}");
        }
        else if (_silentPeriods > 0 && _tasks is not null && !_isEnding)
        {
            Ping();
        }
    }

    /// <summary>Asks the host for a sign of life.</summary>
    public void Ping()
    {
        _writer.Begin(Opcode.NopIn, PduHeader.Final, PduHeader.NoTag).TransferTag = 1; // any tag asks for an answer
        _writer.Send();
    }

    private bool IsBackedUp => _stream.QueuedBytes > MostUncountedBytes + (_tasks?.UnsentBytes ?? 0);

    private void LimitLogin(TimeSpan spent) =>
        _deadline = _server.Loop.Schedule(
            spent < _server.Options.LoginTimeout ? _server.Options.LoginTimeout - spent : TimeSpan.Zero,
            static connection => ((IscsiConnection)connection!).Fail("the login took too long"),
            this
        );

    private void Dispatch(PduHeader header, ReadOnlySpan<byte> data)
    {
        switch (header.Opcode)
        {
            case Opcode.Command or Opcode.DataOut when _tasks is not null:
                _tasks.EndPdu();
                break;
            case Opcode.TaskManagement when _management is not null:
                _management.Begin(header);
                break;
            case Opcode.Login:
                _window.Expected = header.CmdSN;
                _answering = ContainAsync(_login!.AnswerAsync(header.Bytes.ToArray(), data.ToArray(), _gone.Token));
                break;
            case Opcode.Text when !_answering.IsCompleted:
                _writer.Reject(header, RejectReason.OutOfResources);
                break;
            case Opcode.Text:
                _answering = ContainAsync(AnswerTextAsync(header.Bytes.ToArray(), data.ToArray()));
                break;
            case Opcode.NopOut when header.TaskTag == PduHeader.NoTag:
                break; // the answer to a ping
            case Opcode.NopOut when _tasks is not null:
                PduHeader echo = _writer.BeginStatus(Opcode.NopIn, PduHeader.Final, header.TaskTag);
                (echo.Lun, echo.TransferTag) = (header.Lun, PduHeader.NoTag);
                _writer.Send(data[..Math.Min(data.Length, _writer.Parameters.HostSegment)]);
                break;
            case Opcode.Logout:
                Logout(header);
                break;
            case Opcode.Snack or Opcode.Command or Opcode.DataOut or Opcode.TaskManagement or Opcode.NopOut:
                // SNACK needs ErrorRecoveryLevel 1, and a discovery session has only texts and its logout.
                _writer.Reject(header, RejectReason.ProtocolError);
                break;
            default:
                throw new IscsiProtocolException($"a PDU has the unknown opcode 0x{(int)header.Opcode:x2}");
        }
    }

    private async Task AnswerTextAsync(byte[] request, byte[] text)
    {
        try
        {
            await _text!.AnswerAsync(request, text, _gone.Token);
        }
        catch (Exception e) when (e is IOException or MalformedDataException or ObjectDisposedException)
        {
            Fail($"its targets cannot be listed now: {e.Message}"); // an empty list would make the host forget them
        }
    }

    private void Logout(PduHeader header)
    {
        const int CloseSession = 0,
            CloseConnection = 1,
            RemoveForRecovery = 2;
        const byte NoSuchConnection = 1,
            NoRecovery = 2;
        int reason = header.Flags & 0x7F;
        if (reason == CloseSession || (reason == CloseConnection && header[20] >> 16 == ConnectionId))
        {
            _saidGoodbye = true;
            Start(EndAfterCommandsAsync(header.TaskTag));
        }
        else if (reason > RemoveForRecovery)
        {
            _writer.Reject(header, RejectReason.InvalidField);
        }
        else
        {
            PduHeader response = _writer.BeginStatus(Opcode.LogoutResponse, PduHeader.Final, header.TaskTag);
            response.Bytes[2] = reason == CloseConnection ? NoSuchConnection : NoRecovery;
            _writer.Send();
        }
    }

    // Commands that run are answered. The others are dropped, and a host that logs in again repeats them.
    private async Task EndAfterCommandsAsync(uint? logoutTag = null)
    {
        _isEnding = true;
        await (_tasks?.DrainAsync() ?? Task.CompletedTask);
        if (logoutTag is { } tag)
        {
            _writer.BeginStatus(Opcode.LogoutResponse, PduHeader.Final, tag);
            _writer.Send();
        }

        EndWhenFlushed();
    }

    private void Abandon()
    {
        _tasks?.Abandon();
        Fail("the gateway has failed to serve it; its log says why");
    }

    private async Task ReleaseAsync()
    {
        await _answering; // a login may be opening the target
        try
        {
            _session?.HangUp();
            await (_tasks?.CloseAsync() ?? Task.CompletedTask);
            await (_tasks is { IsAbandoned: false } ? _management!.WhenIdle : Task.CompletedTask);
            _session?.WasCutOff = !_saidGoodbye && _tasks is { IsAbandoned: false };
            _session?.Dispose();
        }
        finally
        {
            if (_nexus is var (target, nexus))
            {
                _server.Sessions.Remove(target, nexus);
            }

            _home?.Dispose();
            _released.SetResult();
        }
    }

    /// <summary>Awaits work, and never throws.</summary>
    public async Task ContainAsync(Task work)
    {
        try
        {
            await work;
        }
        catch (OperationCanceledException) when (_isClosed)
        {
            // Nobody waits for the answer any more.
        }
#pragma warning disable CA1031 // logged, and the other hosts are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            OnFailure(failure);
        }
    }
}
