using Storage.Block;
using Storage.Gateway;
using Storage.Simulation.Processes;
using Storage.Simulation.Workloads;
using Storage.Volumes;

namespace Storage.Simulation.Targets;

/// <summary>
/// One connection of a host to one life of a gateway, in the place of iSCSI or NVMe/TCP. Its near end runs as the host,
/// and its far end as the gateway, where it treats the <see cref="TargetSession"/> as a protocol does. A host that has
/// waited too long closes the connection; a gateway that stands still learns that after the requests before it.
/// </summary>
/// <param name="gateway">The gateway, which is running.</param>
/// <param name="near">The host's process.</param>
/// <param name="draws">Draws the delays.</param>
internal sealed class TargetLink(TargetNode gateway, NodeLoop near, Random draws)
{
    private readonly NodeLoop _far = gateway.Loop!;
    private readonly TargetGateway _targets = gateway.Targets!;
    private readonly TaskCompletionSource _closed = new();

    // The far end.
    private TargetSession? _session;
    private int _running;
    private bool _hasHungUp;

    public TargetNode Gateway => gateway;

    /// <summary>Stands for this life of the gateway.</summary>
    public object Life => _far;

    public bool IsOpen => !_closed.Task.IsCompleted && _far.IsAlive;

    /// <summary>The portal that the gateway has last called optimized.</summary>
    public ushort OptimizedPortal { get; private set; }

    /// <summary>The size that the gateway has last announced.</summary>
    public long Size { get; private set; }

    /// <summary>Far end: whether the session was told of a preemption.</summary>
    public bool WasToldOfPreemption { get; private set; }

    /// <summary>Far end: whether the session has written.</summary>
    public bool HasWritten { get; set; }

    /// <summary>Logs in. The link is closed afterwards if that has failed.</summary>
    public async Task OpenAsync(TargetModel model, HostModel host, TimeSpan patience)
    {
        if (await SendAsync<bool>(async () => await LogInAsync(model, host), patience) != true)
        {
            Close();
        }
    }

    /// <summary>Sends a command, which the gateway carries out with its session.</summary>
    /// <returns>The answer; null if the connection has ended before it came.</returns>
    public Task<T?> CallAsync<T>(Func<TargetSession, Task<T>> command, TimeSpan patience)
        where T : struct => SendAsync(() => command(_session!), patience);

    /// <summary>Far end: takes the notices that are due.</summary>
    /// <returns>True if one is a reset, which a SCSI target reports instead of carrying the next command out.</returns>
    public bool TakeNotices()
    {
        bool wasReset = false;
        while (_session!.Reservations.TryTakeNotice(out ReservationNotice notice))
        {
            gateway.Cluster.Coverage.Count($"target.told_{notice}");
            WasToldOfPreemption |= notice == ReservationNotice.RegistrationPreempted;
            wasReset |= notice == ReservationNotice.Reset;
        }

        return wasReset;
    }

    /// <summary>The host closes the connection.</summary>
    public void Close()
    {
        if (_closed.TrySetResult())
        {
            _far.Post(_ => HangUp(), null);
        }
    }

    private async Task<T?> SendAsync<T>(Func<Task<T>> command, TimeSpan patience)
        where T : struct
    {
        var answer = new TaskCompletionSource<T>();
        _far.Schedule(DrawDelay(), _ => Workload.Watch(ServeAsync(command, answer), gateway.Failed), null);
        using var timeout = new CancellationTokenSource();
        await Task.WhenAny(answer.Task, _closed.Task, Task.Delay(patience, near.TimeProvider, timeout.Token));
        timeout.Cancel();
        if (answer.Task.IsCompleted)
        {
            return await answer.Task;
        }

        Close();
        return null;
    }

    private async Task ServeAsync<T>(Func<Task<T>> command, TaskCompletionSource<T> answer)
    {
        if (_hasHungUp)
        {
            return;
        }

        _running++;
        T result = await command();
        _running--;
        Tell(() => answer.SetResult(result));
        EndIfIdle();
    }

    private async Task<bool> LogInAsync(TargetModel model, HostModel host)
    {
        try
        {
            Target target = (await _targets.Directory.FindAsync(model.Protocol, model.TargetName, default))!;
            _session = await _targets.OpenAsync(
                target,
                target.FindHost(model.NameOf(host))!,
                model.NexusOf(host, gateway.Portal),
                new Initiator($"{host.Name}:1", [model.NameOf(host)]),
                default
            );
        }
        catch (Exception e)
            when (e is IOException or VolumeException { Problem: VolumeProblem.InUse or VolumeProblem.Conflict })
        {
            gateway.Cluster.Coverage.Excuse("login", e);
            return false;
        }

        _session.PathsChanged += Announce;
        _session.Resized += _ => Announce();
        _session.Failed += HangUp;
        _session.ReconnectAsked += HangUp;
        _session.Revoked += reason =>
        {
            if (_session.IsUnlisted)
            {
                HangUp(); // a login that is refused late, because its pool took no writes
            }
            else
            {
                gateway.Failed(new Running.SimulationFailedException($"{host.Name}: {reason}"));
            }
        };
        (OptimizedPortal, Size) = (_session.OptimizedPortal, _session.Size);
        if (_hasHungUp)
        {
            _session.HangUp();
        }

        return true;
    }

    // A host asks for the paths and the size when it is told that they have changed.
    private void Announce() => Tell(() => _far.Schedule(DrawDelay(), _ => Answer(), null));

    private void Answer()
    {
        (ushort portal, long size) = (_session!.OptimizedPortal, _session.Size);
        if (!_hasHungUp && _far.TryAct())
        {
            near.Post(_ => (OptimizedPortal, Size) = (portal, size), null);
        }
    }

    private void HangUp()
    {
        if (!_hasHungUp)
        {
            Tell(() => _closed.TrySetResult());
            _hasHungUp = true;
            _session?.HangUp();
            EndIfIdle();
        }
    }

    private void EndIfIdle()
    {
        if (_hasHungUp && _running == 0)
        {
            _session?.Dispose();
        }
    }

    private void Tell(Action arrive)
    {
        if (!_hasHungUp && _far.TryAct())
        {
            near.Schedule(DrawDelay(), _ => arrive(), null);
        }
    }

    private TimeSpan DrawDelay() => TimeSpan.FromMicroseconds(draws.Next(50, 1000));
}
