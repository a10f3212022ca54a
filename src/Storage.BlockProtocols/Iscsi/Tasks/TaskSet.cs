using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Scsi;

namespace Storage.Iscsi;

/// <summary>
/// The SCSI commands of one session, from their arrival to their answers. A command is checked, waits for its turn,
/// gets its data and runs. The data of a write are received into one buffer and passed on as they are. What a read has
/// brought is sent from the buffers that it came in.
/// </summary>
internal sealed class TaskSet
{
    private const int MostImmediateCommands = 8;

    private readonly IscsiServer _server;
    private readonly IscsiConnection _connection;
    private readonly TargetSession _session;
    private readonly IByteStream _stream;
    private readonly PduWriter _writer;
    private readonly CommandWindow _window;
    private readonly TaskQueue _queue;
    private readonly StallWatch _stalls;
    private readonly SilenceWatch _silence;
    private readonly Dictionary<uint, IscsiTask> _tasks = [];
    private readonly Stack<IscsiTask> _free = new();
    private IscsiTask? _receiving; // the task whose PDU is arriving
    private long _receivedBytes; // of the data that tasks needed
    private uint _lastTransferTag;
    private bool _isAdmitting;

    public TaskSet(
        IscsiServer server,
        IscsiConnection connection,
        TargetSession session,
        IByteStream stream,
        PduWriter writer,
        CommandWindow window
    )
    {
        (_server, _connection, _session) = (server, connection, session);
        (_stream, _writer, _window) = (stream, writer, window);
        Disk = new ScsiDisk(session, server.Targets.Portals);
        _queue = new TaskQueue(server, session, OnSent);
        _stalls = new StallWatch(server.Options.WatchPeriod);
        _silence = new SilenceWatch(server, connection, stream, HasWrites);
        session.Reservations.Aborted += OnAbortedByAnotherHost;
    }

    public ScsiDisk Disk { get; }

    /// <summary>The connection has ended, or is about to.</summary>
    public bool IsClosed { get; private set; }

    /// <summary>The volume has failed, and the commands that ran are no longer waited for.</summary>
    public bool IsAbandoned { get; private set; }

    /// <inheritdoc cref="TaskQueue.UnsentBytes"/>
    public long UnsentBytes => _queue.UnsentBytes;

    /// <inheritdoc cref="TaskQueue.HoldsUpOthers"/>
    public bool HoldsUpOthers => _queue.HoldsUpOthers;

    /// <summary>The header of a SCSI Command has arrived.</summary>
    /// <returns>Where its immediate data go.</returns>
    public BufferSegment BeginCommand(PduHeader header)
    {
        if (header.IsImmediate && _tasks.Count - _window.Outstanding >= MostImmediateCommands)
        {
            _writer.Reject(header, RejectReason.TooManyImmediateCommands);
            return default;
        }

        IscsiTask task = _receiving = AddTask(header);
        int unsolicited = (int)(task.SequenceEnd ?? (uint)header.DataLength);
        if (Disk.Prepare(task) && !_queue.TryAdd(task, Math.Min(unsolicited, task.DataLength)))
        {
            task.End(ScsiStatus.TaskSetFull);
        }

        if ((task.IsAdmitted ? task.DataLength : task.ParkedBytes) is var bytes and > 0)
        {
            task.Data = BufferPool.Shared.Rent(bytes);
        }

        return Receive(task, header.DataLength);
    }

    /// <summary>The header of a Data-Out has arrived.</summary>
    /// <returns>Where its data go.</returns>
    public BufferSegment BeginData(PduHeader header)
    {
        // Data may still be on their way when their command is aborted or rejected.
        if (!_tasks.TryGetValue(header.TaskTag, out IscsiTask? task) || header.TransferTag != task.TransferTag)
        {
            return default;
        }

        long rest = (task.SequenceEnd ?? 0L) - task.ReceivedBytes - header.DataLength;
        bool endsEarly = header.IsFinal && rest > 0 && task.TransferTag != PduHeader.NoTag;
        if (task.SequenceEnd is null || rest < 0 || endsEarly)
        {
            throw new IscsiProtocolException("a Data-Out PDU does not fit the data that its command may send");
        }

        if (header.BufferOffset != task.ReceivedBytes)
        {
            throw new IscsiProtocolException("a Data-Out PDU is out of order");
        }

        // A wrong number means that a PDU was lost. The command fails, and the session goes on (RFC 7143 §7.9).
        if (header.DataSN != task.DataSN++ && task.Status == ScsiStatus.Good)
        {
            task.Fail(Sense.DataLost);
            _queue.Withdraw(task);
        }

        task.SequenceEnd = header.IsFinal || rest == 0 ? null : task.SequenceEnd;
        return Receive(_receiving = task, header.DataLength);
    }

    /// <summary>All of a SCSI Command or Data-Out has arrived.</summary>
    public void EndPdu()
    {
        if (_receiving is { } task)
        {
            _receiving = null;
            _silence.Start();
            Advance(task);
        }
    }

    /// <summary>The disk is done with a task.</summary>
    public void OnExecuted(IscsiTask task, TargetOutcome outcome)
    {
        if (IsAbandoned)
        {
            task.Clear();
            return;
        }

        TimeSpan took = _server.Loop.Now - task.Began!.Value;
        if (!Disk.Finish(task, outcome, took))
        {
            task.IsUnwanted = true;
            _connection.Fail(
                $"this gateway cannot serve target {_session.Target} now, so the host is to change its path"
            );
        }
        else if (task.Status == ScsiStatus.Good)
        {
            _server.Latency.Add(task.Operation, took);
        }

        End(task);
    }

    /// <summary>Answers have left, or memory has come.</summary>
    public void OnSent()
    {
        try
        {
            _queue.Settle(IsClosed ? 0 : _stream.QueuedBytes);
            _queue.ReturnUnneeded();
            AdmitWaiting();
        }
#pragma warning disable CA1031 // logged, and the other hosts are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            _connection.OnFailure(failure);
        }
    }

    /// <summary>Whether the host has been too slow with the data that it owes; to be asked once in each period.
    /// </summary>
    public bool IsDataOverdue() =>
        _stalls.IsOverdue(
            _receivedBytes,
            _receiving is not null || _tasks.Values.Any(task => task.SequenceEnd is not null),
            HoldsUpOthers
        );

    public bool Contains(uint tag) => _tasks.ContainsKey(tag);

    /// <summary>Aborts one task, which then gets no response.</summary>
    /// <returns>Completes when the task can no longer change the volume; null if there is no such task.</returns>
    public Task? Abort(uint tag) =>
        _tasks.TryGetValue(tag, out IscsiTask? task) ? EndAll([task], answers: false) : null;

    /// <summary>Aborts all tasks, which then get no responses.</summary>
    /// <returns>Completes when they can no longer change the volume.</returns>
    public async Task AbortAllAsync()
    {
        Task ended = EndAll([.. _tasks.Values], answers: false);
        if (!ended.IsCompleted)
        {
            _connection.Start(AbortInGatewayAsync());
        }

        await ended;
    }

    /// <summary>Drops the tasks that do not run yet.</summary>
    /// <returns>Completes when the others have been answered.</returns>
    public Task DrainAsync() => EndAll([.. _tasks.Values], answers: true);

    /// <summary>The connection has ended.</summary>
    /// <returns>Completes when the last task has.</returns>
    public Task CloseAsync()
    {
        IsClosed = true;
        _queue.Close();
        _queue.Settle(0);
        return AbortAllAsync();
    }

    /// <summary>The commands of a failed volume may never end, so their memory is given back at once. Their buffers
    /// stay theirs, since an operation that is under way may still read them.</summary>
    public void Abandon()
    {
        IsAbandoned = IsClosed = true;
        foreach (IscsiTask task in _tasks.Values.ToArray())
        {
            _tasks.Remove(task.Tag);
            _queue.Remove(task);
            if (task.Began is null)
            {
                task.Clear();
            }

            task.Ended?.SetResult();
        }

        _receiving = null;
        _queue.Settle(0);
    }

    // Commands that are neither reads nor writes count too, since some change reservations or copy blocks.
    private bool HasWrites() =>
        _tasks.Values.Any(task => task.Operation != VolumeOperation.Read && task.SequenceEnd is null);

    private async Task AbortInGatewayAsync() => await _session.AbortAsync();

    private IscsiTask AddTask(PduHeader header)
    {
        const int Reads = 0x40,
            Writes = 0x20;
        SessionParameters agreed = _writer.Parameters;
        uint offered = (header.Flags & Writes) != 0 ? header[20] : 0;
        uint mostUnsolicited = Math.Min(offered, (uint)agreed.FirstBurst);
        bool hasMore = !header.IsFinal && header.DataLength < mostUnsolicited;
        if (header.DataLength > (agreed.ImmediateData ? mostUnsolicited : 0) || (hasMore && agreed.InitialR2T))
        {
            throw new IscsiProtocolException("a command has more unsolicited data than the login has agreed on");
        }

        IscsiTask task = _free.TryPop(out IscsiTask? pooled) ? pooled : new IscsiTask(this, _connection);
        if (header.TaskTag == PduHeader.NoTag || !_tasks.TryAdd(header.TaskTag, task))
        {
            throw new IscsiProtocolException(
                $"a command has the tag 0x{header.TaskTag:x}, which is reserved or in use"
            );
        }

        (task.Tag, task.Lun, task.IsNumbered) = (header.TaskTag, header.Lun, !header.IsImmediate);
        (task.OfferedBytes, task.WantedBytes) = (offered, (header.Flags & (Reads | Writes)) == Reads ? header[20] : 0);
        (task.SequenceEnd, task.TransferTag) = (hasMore ? mostUnsolicited : null, PduHeader.NoTag);
        task.Order = (header.Flags & 7) switch
        {
            0 or 1 => TaskOrder.Simple,
            2 => TaskOrder.Ordered,
            3 => TaskOrder.HeadOfQueue,
            _ => TaskOrder.Unsupported,
        };
        header.Bytes[32..].CopyTo(task.Cdb);
        _window.Outstanding += task.IsNumbered ? 1 : 0;
        return task;
    }

    // A host may send more than the command needs, or data for a command that has been refused.
    private BufferSegment Receive(IscsiTask task, int length)
    {
        uint offset = task.ReceivedBytes;
        task.ReceivedBytes += (uint)length;
        int needed = task.Status == ScsiStatus.Good ? (int)Math.Min(length, task.DataLength - offset) : 0;
        _receivedBytes += Math.Max(needed, 0);
        return needed > 0 ? task.Data!.Slice((int)offset, needed) : default;
    }

    // Takes a task one step further, unless it waits for the host or for its turn. Even a refused command is answered
    // only after the data that the host has begun to send (RFC 7143 §11.4.2).
    private void Advance(IscsiTask task)
    {
        if (task == _receiving || task.SequenceEnd is not null)
        {
            return;
        }

        if (task.Status != ScsiStatus.Good)
        {
            End(task);
        }
        else if (task.IsAdmitted && task.ReceivedBytes >= task.DataLength)
        {
            task.Run(Disk, _session.Target, _server.Loop.Now);
        }
        else if (task.IsAdmitted)
        {
            Solicit(task);
        }
    }

    private void Solicit(IscsiTask task)
    {
        if (task.Data is null || task.Data.Capacity < task.DataLength)
        {
            // The task has waited, with a buffer for its unsolicited data only.
            PageBuffer whole = BufferPool.Shared.Rent(task.DataLength);
            task.Data?.Span[..(int)task.ReceivedBytes].CopyTo(whole.Span);
            task.Data?.Release();
            task.Data = whole;
        }

        task.SequenceEnd = (uint)Math.Min(task.DataLength, task.ReceivedBytes + _writer.Parameters.MaxBurst);
        (task.TransferTag, task.DataSN) = (++_lastTransferTag & int.MaxValue, 0);
        _writer.SendReadyToTransfer(task);
    }

    private void End(IscsiTask task)
    {
        _tasks.Remove(task.Tag);
        _window.Outstanding -= task.IsNumbered ? 1 : 0;
        _receiving = task == _receiving ? null : _receiving;
        if (!task.IsUnwanted && !IsClosed)
        {
            _writer.SendOutcome(task, Disk.UsesDescriptorSense);
        }

        TaskCompletionSource? ended = task.Ended;
        _queue.Remove(task);
        _queue.Settle(IsClosed ? 0 : _stream.QueuedBytes);
        task.Reset();
        _free.Push(task);
        AdmitWaiting();
        ended?.SetResult();
    }

    private void AdmitWaiting()
    {
        if (_isAdmitting)
        {
            return; // a task that the loop below has started has ended at once
        }

        _isAdmitting = true;
        while (!IsClosed && _queue.AdmitNext() is { } task)
        {
            Advance(task);
        }

        _isAdmitting = false;
    }

    // Tasks that do not run yet end now, without a response. Those that run cannot be called back, and are awaited.
    private Task EndAll(IscsiTask[] tasks, bool answers)
    {
        var running = new List<Task>();
        Array.ForEach(tasks, _queue.Withdraw); // or the end of one would start the next
        foreach (IscsiTask task in tasks)
        {
            if (task.Began is null)
            {
                task.IsUnwanted = true;
                End(task);
                continue;
            }

            task.IsUnwanted |= !answers;
            task.IsAborted |= !answers;
            task.Ended ??= new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            running.Add(task.Ended.Task);
        }

        return Task.WhenAll(running);
    }

    // The Control mode page has TAS set, so the host learns of each such task by its status.
    private void OnAbortedByAnotherHost()
    {
        IscsiTask[] notRunning = [.. _tasks.Values.Where(task => task.Began is null)];
        foreach (IscsiTask task in _tasks.Values)
        {
            task.IsAborted = true;
        }

        foreach (IscsiTask task in notRunning)
        {
            task.End(ScsiStatus.TaskAborted);
            _queue.Withdraw(task);
        }

        Array.ForEach(notRunning, Advance);
    }
}
