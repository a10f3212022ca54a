using Storage.Gateway;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Nvme;

/// <summary>One path of a host to a target: an admin queue, its I/O queues, and the session with the volume that they
/// share. It turns the session's events into notices for the host.</summary>
internal sealed class SubsystemController(
    NvmeConnection admin,
    ConnectRequest connect,
    ushort id,
    Target target,
    TargetHost host
) : NvmeController(admin, connect, id)
{
    private readonly NvmeConnection?[] _ioQueues = new NvmeConnection?[NvmeLimits.IoQueues]; // from queue id 1 on
    private readonly List<NvmeConnection> _closedQueues = []; // those whose commands may still be running
    private NamespaceIo? _io;
    private LogPages? _logs;
    private ILoopTimer? _grace; // runs from the loss of an I/O queue until the host resets the controller

    public Target Target => target;

    public TargetHost Host => host;

    /// <summary>The host has authenticated, and the volume is open or being opened.</summary>
    public bool IsOpen { get; private set; }

    /// <summary>The namespace, once <see cref="OpenAsync"/> has succeeded.</summary>
    public NamespaceIo Io => _io!;

    public bool HasIoQueues => _ioQueues.Any(queue => queue is not null);

    /// <summary>Whether this path is the optimized one, as the host is told.</summary>
    public bool IsOptimized { get; private set; }

    protected override int LongestTransfer => NvmeLimits.LongestTransfer;

    private TargetSession Session => Io.Session;

    /// <summary>Whether the Connect of an I/O queue comes from this controller's host.</summary>
    public bool BelongsTo(ConnectRequest other) =>
        other.HostName == Connect.HostName && (other.HostId == Connect.HostId || other.HostId == Guid.Empty);

    /// <summary>Opens the volume.</summary>
    /// <exception cref="IOException">It cannot be opened now, or the host has gone meanwhile.</exception>
    public async Task OpenAsync()
    {
        IsOpen = true;
        var nexus = Nexus.OfNvme(host.Name, Connect.HostId.ToByteArray(bigEndian: true));
        var initiator = Initiator.At(Admin.Remote, Server.Options.HostNames);
        TargetSession session = await Server.Targets.OpenAsync(target, host, nexus, initiator, default);
        if (HasEnded || session.HasEnded)
        {
            session.Dispose();
            throw new IOException("the path has ended meanwhile");
        }

        _io = new NamespaceIo(this, session);
        _logs = new LogPages(this);
        IsOptimized = HasOptimizedPortal();
        session.Resized += _ => _logs.NoteNamespaceChange();
        session.PathsChanged += OnPathsChanged;
        session.Revoked += End;
        session.ReconnectAsked += () => End();
        session.Failed += Abandon;
        session.Reservations.Noticed += OnReservationNotice;
        session.Reservations.Aborted += OnPreempted;
        SetKeepAlive(Connect.KeepAliveMilliseconds);
    }

    /// <summary>Adds an I/O queue whose host has authenticated.</summary>
    /// <returns>False if the controller is not ready, or has that queue.</returns>
    public bool TryAddIoQueue(ushort queueId, NvmeConnection queue)
    {
        if (!IsReady || _grace is not null || _ioQueues[queueId - 1] is not null)
        {
            return false;
        }

        _ioQueues[queueId - 1] = queue;
        KeepAlive.NoteCommand();
        return true;
    }

    /// <summary>An I/O queue is ending. The host will repeat its commands elsewhere, so none of this controller's may
    /// start any more.</summary>
    public void OnIoQueueLost(NvmeConnection queue)
    {
        if (_ioQueues.Contains(queue))
        {
            _grace = Server.Loop.Schedule(Server.Options.ShutdownGrace, _ => End(), null);
            CloseIoQueues();
            Io.AbortAsync().Watch();
        }
    }

    public override bool TryReportFailure(Exception failure)
    {
        bool isReported = _io is not null && Session.TryReportFailure(failure);
        Abandon();
        return isReported;
    }

    protected override NvmeStatus Identify(in NvmeCommand command, Span<byte> data) =>
        IdentifyData.OfSubsystem(this, command, data);

    protected override ValueTask<NvmeStatus> ReadLogAsync(LogPage page, ulong offset, NvmeRequest request) =>
        new(_logs!.Read(page, offset, request));

    protected override bool TryAbort(ushort queueId, ushort commandId) =>
        queueId is > 0 and <= NvmeLimits.IoQueues && _ioQueues[queueId - 1]?.Queue.TryAbort(commandId) == true;

    protected override Task StopIoAsync()
    {
        _grace?.Cancel();
        _grace = null;
        CloseIoQueues();
        return Io.AbortAsync();
    }

    protected override void OnEnded()
    {
        _grace?.Cancel();
        Server.Controllers.Remove(this);
        CloseIoQueues();
        _io?.Close(wasCutOff: !WasStopped);
    }

    private void CloseIoQueues()
    {
        NvmeConnection[] queues = [.. _ioQueues.OfType<NvmeConnection>()];
        Array.Clear(_ioQueues);
        _closedQueues.RemoveAll(queue => queue.Queue.IsIdle);
        _closedQueues.AddRange(queues);
        foreach (NvmeConnection queue in queues.Where(queue => !queue.IsEnding))
        {
            queue.Close();
        }
    }

    private void Abandon()
    {
        End("the gateway has failed to serve it; its log says why");
        _closedQueues.ForEach(queue => queue.Abandon());
        _io?.Abandon();
    }

    private bool HasOptimizedPortal() => Session.OptimizedPortal == Server.Targets.Portals.Own(TargetProtocol.Nvme).Id;

    private void OnPathsChanged()
    {
        if (IsOptimized != HasOptimizedPortal())
        {
            IsOptimized = !IsOptimized;
            _logs!.NoteAccessChange();
        }
    }

    private void OnReservationNotice()
    {
        while (Session.Reservations.TryTakeNotice(out ReservationNotice notice))
        {
            _logs!.Note(notice);
        }
    }

    private void OnPreempted()
    {
        foreach (NvmeConnection? queue in _ioQueues)
        {
            queue?.Queue.RefuseWaiting(NvmeStatus.AbortedByPreempt);
        }
    }
}
