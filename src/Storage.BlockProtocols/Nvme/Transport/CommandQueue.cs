using Storage.Gateway;
using Storage.Reactor;

namespace Storage.Nvme;

/// <summary>
/// The commands of one connection, from their arrival to their response, and the memory that they hold.
/// <para>A command that lacks memory for its transfer waits in a line while the connection is read on. Pausing the
/// connection instead would be a deadlock: write A holds memory and has asked for its data, the host sends command B
/// and then A's data, and B waits for A's memory in front of that data. Data in a capsule cannot wait, so it has a
/// small budget of its own. Only that budget pauses the connection, and those who hold it need no more input.</para>
/// </summary>
internal sealed class CommandQueue
{
    private const long OwnBytes = 128 << 10;
    private const long MostBytes = 32 << 20;
    private const long MostBytesHeldBack = 4 << 20; // in front of a volume that is at its limits
    private const int MostCapsuleBytes = 256 << 10;
    private const int MostUnsentResponseBytes = 64 << 10;

    private readonly NvmeConnection _connection;
    private readonly ConnectionMemory _memory;
    private readonly FusedCommands _fused;
    private readonly List<NvmeRequest> _requests = []; // by tag
    private readonly Stack<NvmeRequest> _free = new();
    private readonly List<NvmeRequest> _awaitingMemory = [];
    private long _sending; // what completed commands hold until the host has taken their data
    private int _capsuleBytes;
    private int _awaitingData;
    private int _head;
    private bool _isPaused;
    private bool _isAdmitting;
    private bool _hasAskedForMemory;
    private bool _isAbandoned;

    public CommandQueue(NvmeConnection connection)
    {
        _connection = connection;
        _fused = new FusedCommands(connection);

        // Memory comes free inside another connection's work, where a failure of ours would be blamed on that one.
        _memory = new ConnectionMemory(connection.Server.Targets.Memory, OwnBytes, MostBytes, () =>
            connection.Server.Loop.Post(static queue => ((CommandQueue)queue!).OnSent(), this)
        );
    }

    /// <summary>The Connect command that has made this a queue; null before.</summary>
    public ConnectRequest? Connect { get; set; }

    /// <summary>The host has as many commands under way as it may.</summary>
    public bool IsFull => _requests.Count - _free.Count >= Size + NvmeLimits.AsyncEventRequests;

    /// <summary>The host has been asked for data that has not all come.</summary>
    public bool AwaitsData => _awaitingData > 0;

    /// <inheritdoc cref="ConnectionMemory.HoldsUpOthers"/>
    public bool HoldsUpOthers => _memory.HoldsUpOthers;

    /// <summary>No command is under way.</summary>
    public bool IsIdle => _requests.Count == _free.Count;

    private int Size => Connect?.QueueSize ?? 2;

    private bool HasRoom =>
        _capsuleBytes + NvmeLimits.LongestCapsuleData <= MostCapsuleBytes
        && !_connection.Stream.IsCongested
        && _connection.Stream.QueuedBytes - _sending <= MostUnsentResponseBytes;

    /// <summary>The queue has joined a controller. Its commands have been too small to borrow memory so far.</summary>
    public void ChargeTo(TargetSession session) => _memory.ChargeTo(session.Info);

    /// <inheritdoc cref="ConnectionMemory.MoveTo"/>
    public void MoveTo(RequestMemory memory) => _memory.MoveTo(memory);

    /// <summary>Takes a command whose header has arrived, and gives it a buffer for the data in its capsule.</summary>
    /// <returns>Null if there is no room. The stream is then paused until there is.</returns>
    public NvmeRequest? TryBegin(in NvmeCommand command, int capsuleBytes)
    {
        if (!HasRoom)
        {
            _isPaused = true;
            _connection.Stream.PauseReceiving();
            return null;
        }

        if (!_free.TryPop(out NvmeRequest? request))
        {
            request = new NvmeRequest(_connection, (ushort)_requests.Count);
            _requests.Add(request);
        }

        _head = (_head + 1) % Size;
        request.Command = command;
        request.Stage = RequestStage.Waiting;
        if (capsuleBytes > 0)
        {
            request.IsInCapsule = true;
            request.Buffer = BufferPool.Shared.Rent(capsuleBytes);
            _capsuleBytes += request.Buffer.Capacity;
        }

        return request;
    }

    /// <summary>A command's capsule is complete.</summary>
    public void OnArrived(NvmeRequest request)
    {
        if (request.Refusal == NvmeStatus.Success)
        {
            NvmeStatus status = CheckDataDescriptor(request);
            request.Refusal = status == NvmeStatus.Success ? _connection.Admission.Check(request.Command) : status;
        }

        if (request.Command.Fuse is NvmeCommand.FusedFirst or NvmeCommand.FusedSecond && Connect is { QueueId: > 0 })
        {
            if (_fused.Add(request) is not { } pair)
            {
                return;
            }

            request = pair;
        }

        if (IsRefused(request) || CostOf(request) == 0)
        {
            Run(request);
            return;
        }

        _awaitingMemory.Add(request);
        Admit();
    }

    /// <summary>The command that has asked for data with a tag; null if none has.</summary>
    public NvmeRequest? FindAwaitingData(ushort tag) =>
        tag < _requests.Count && _requests[tag].Stage == RequestStage.AwaitingData ? _requests[tag] : null;

    /// <summary>All the data that a command has asked for has arrived.</summary>
    public void OnDataComplete(NvmeRequest request)
    {
        _awaitingData--;
        request.Stage = RequestStage.Waiting;
        RunIfReady(request.First ?? request);
    }

    /// <summary>Aborts a command that has not begun to move data or to run.</summary>
    /// <returns>False if there is no such command.</returns>
    public bool TryAbort(ushort commandId)
    {
        NvmeRequest? request = _requests.Find(one => one.Stage == RequestStage.Waiting && one.Command.Id == commandId);
        if (request is null || !(_fused.Remove(request) || _awaitingMemory.Remove(request.First ?? request)))
        {
            return false;
        }

        request.Refusal = NvmeStatus.AbortRequested;
        Run(request.First ?? request);
        return true;
    }

    /// <summary>Makes all commands that do not run yet end with a status, once they have their data.</summary>
    public void RefuseWaiting(NvmeStatus status)
    {
        foreach (NvmeRequest request in _requests)
        {
            if (request.Stage is RequestStage.Waiting or RequestStage.AwaitingData)
            {
                request.Refusal = status;
            }
        }
    }

    /// <summary>Answers a command and forgets it. A fused Write shares the fate of its Compare.</summary>
    public void Complete(NvmeRequest request, NvmeStatus status, ulong result)
    {
        NvmeRequest? second = request.Second;
        Respond(request, status, result);
        if (second is not null)
        {
            bool isSkipped = status == NvmeStatus.CompareFailure;
            Respond(second, isSkipped ? NvmeStatus.FusedCommandFailed : status, 0);
        }

        OnSent();
    }

    /// <summary>Forgets a command without an answer.</summary>
    public void Release(NvmeRequest request)
    {
        _sending += _isAbandoned ? 0 : request.Cost;
        _capsuleBytes -= request.IsInCapsule ? request.Buffer!.Capacity : 0;
        request.Clear();
        _free.Push(request);
    }

    /// <summary>Gives back the memory of what the host has taken, and goes on with what has waited for it.</summary>
    public void OnSent()
    {
        long left = _memory.IsClosed ? 0 : Math.Min(_sending, _connection.Stream.QueuedBytes);
        if (left < _sending)
        {
            long sent = _sending - left;
            _sending = left;
            _memory.Give(sent);
        }

        if (_connection.IsEnding)
        {
            return;
        }

        Admit();
        if (_isPaused && HasRoom)
        {
            _isPaused = false;
            _connection.Stream.ResumeReceiving();
        }
    }

    /// <summary>The stream has ended. Running commands give their memory back when they end.</summary>
    public void OnClosed()
    {
        _fused.Clear();
        _awaitingMemory.Clear();
        _memory.Close();
        foreach (NvmeRequest request in _requests)
        {
            if (request.Stage is RequestStage.Waiting or RequestStage.AwaitingData)
            {
                Release(request);
            }
        }

        OnSent();
    }

    /// <summary>Commands of a failed volume may never end, so the memory that they count for is given back at once.
    /// Their buffers stay theirs, because an operation under way may still use them.</summary>
    public void Abandon()
    {
        _isAbandoned = true;
        _sending = 0;
        _memory.Give(_memory.Held);
    }

    private static NvmeStatus CheckDataDescriptor(NvmeRequest request)
    {
        ref NvmeCommand command = ref request.Command;
        if (request.IsInCapsule)
        {
            return command.DataType != NvmeCommand.DataInCapsule || !command.SendsData ? NvmeStatus.DataTypeInvalid
                : command.DataAddress != 0 ? NvmeStatus.DataOffsetInvalid
                : command.DataLength != request.Received ? NvmeStatus.DataLengthInvalid
                : NvmeStatus.Success;
        }

        return command.DataLength == 0 ? NvmeStatus.Success
            : command.DataType == NvmeCommand.DataInCapsule ? NvmeStatus.DataLengthInvalid
            : command.DataType != NvmeCommand.DataInTransport ? NvmeStatus.DataTypeInvalid
            : command.DataLength > NvmeLimits.LongestTransfer ? NvmeStatus.InvalidField
            : NvmeStatus.Success;
    }

    private static bool IsRefused(NvmeRequest request) =>
        request.Refusal != NvmeStatus.Success || request.Second is { Refusal: not NvmeStatus.Success };

    // A host must not give up on what another attempt or another path may achieve. That includes a host
    // which is not allowed at present: operators remove a host and add it again, and its mounted disk shall survive.
    private static bool MayRetry(NvmeStatus status) =>
        status
            is NvmeStatus.Success
                or NvmeStatus.InternalPathError
                or NvmeStatus.TransientTransportError
                or NvmeStatus.ControllerBusy
                or NvmeStatus.ConnectInvalidHost
                or NvmeStatus.AbortRequested
                or NvmeStatus.FusedCommandMissing
                or NvmeStatus.WriteFault
                or NvmeStatus.UnrecoveredReadError;

    // A controller can end while its host is still connecting the I/O queues, for example because the volume moves.
    // Linux gives a path up for good if such a refusal forbids a retry, although a new controller would work.
    private bool HasMissedController(in NvmeCommand command, NvmeStatus status) =>
        status is NvmeStatus.ConnectInvalidParameters or NvmeStatus.CommandSequenceError
        && command.IsFabrics
        && (Connect?.QueueId ?? (command.FabricsType == FabricsCommand.Connect ? command.Dword10 >> 16 : 0)) > 0;

    // A fused pair takes its memory at once, so that no half holds some while it waits for more. A command with data
    // in its capsule never waits for memory; a Compare there reads no more than its capsule holds.
    private long CostOf(NvmeRequest request) =>
        (request.IsInCapsule ? 0 : request.Command.DataLength + WorkingMemory(request))
        + (request.Second is { IsInCapsule: false } second ? second.Command.DataLength : 0);

    private long WorkingMemory(NvmeRequest request) => _connection.Admission.Io?.WorkingMemory(request.Command) ?? 0;

    private void Admit()
    {
        if (_isAdmitting)
        {
            return; // a command has completed inside the loop below
        }

        _isAdmitting = true;
        try
        {
            while (_awaitingMemory.Count > 0 && !_connection.IsEnding && TryTakeMemory(_awaitingMemory[0]))
            {
                NvmeRequest request = _awaitingMemory[0];
                _awaitingMemory.RemoveAt(0);
                AskForData(request);
                AskForData(request.Second);
                RunIfReady(request);
            }

            if (_awaitingMemory.Count == 0 && _hasAskedForMemory)
            {
                // This returns what was lent for a command that has been aborted meanwhile.
                _hasAskedForMemory = !_memory.TryTake(0);
            }
        }
#pragma warning disable CA1031 // logged, and the other hosts are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            _connection.OnFailure(failure);
        }

        _isAdmitting = false;
    }

    private bool TryTakeMemory(NvmeRequest request)
    {
        long cost = CostOf(request);

        // Strangers can connect admin queues, so these run only as many commands at once as their own memory holds.
        bool mustWait = _connection.Admission.Io is { } io
            ? _memory.Held > MostBytesHeldBack && io.IsHoldingBack
            : _memory.Held > 0 && _memory.Held + cost > OwnBytes;
        if (mustWait || !_memory.TryTake(cost))
        {
            _hasAskedForMemory = true;
            return false;
        }

        request.Cost = cost;
        return true;
    }

    private void AskForData(NvmeRequest? request)
    {
        if (request is { IsInCapsule: false, Command: { SendsData: true, DataLength: > 0 and var length } })
        {
            request.Buffer = BufferPool.Shared.Rent((int)length);
            request.Stage = RequestStage.AwaitingData;
            _awaitingData++;
            _connection.Writer.SendReadyToTransfer(new TransferHeader(request.Command.Id, request.Tag, 0, length));
        }
    }

    private void RunIfReady(NvmeRequest request)
    {
        if (request.Stage != RequestStage.AwaitingData && request.Second?.Stage != RequestStage.AwaitingData)
        {
            Run(request);
        }
    }

    private void Run(NvmeRequest request)
    {
        if (!IsRefused(request))
        {
            request.Stage = RequestStage.Running;
            request.Second?.Stage = RequestStage.Running;
            _connection.Admission.Execute(request);
            return;
        }

        NvmeRequest? second = request.Second;
        Respond(request, StatusOf(request), 0);
        if (second is not null)
        {
            Respond(second, StatusOf(second), 0);
        }

        OnSent();

        static NvmeStatus StatusOf(NvmeRequest half) =>
            half.Refusal == NvmeStatus.Success ? NvmeStatus.FusedCommandFailed : half.Refusal;
    }

    private void Respond(NvmeRequest request, NvmeStatus status, ulong result)
    {
        if (!_connection.IsEnding)
        {
            bool hasFlowControl = Connect?.DisablesFlowControl != true;
            bool hasData =
                status == NvmeStatus.Success
                && request.Command is { SendsData: false, DataLength: > 0 }
                && (request.Buffer is not null || !request.Read.Pieces.IsEmpty);
            bool needsResponse = !hasData || hasFlowControl || result != 0;
            if (hasData)
            {
                _connection.Writer.SendData(request, replacesResponse: !needsResponse);
            }

            if (needsResponse)
            {
                bool mayRetry = MayRetry(status) || HasMissedController(request.Command, status);
                _connection.Writer.SendResponse(
                    new NvmeCompletion(
                        result,
                        hasFlowControl ? (ushort)_head : ushort.MaxValue,
                        Connect?.QueueId ?? 0,
                        request.Command.Id,
                        (ushort)(((int)status << 1) | (mayRetry ? 0 : NvmeCompletion.DoNotRetry))
                    )
                );
            }
        }

        Release(request);
    }
}
