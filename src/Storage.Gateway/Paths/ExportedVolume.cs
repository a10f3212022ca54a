using Storage.Block;
using Storage.Messaging;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>What the iSCSI or NVMe sessions of one open volume share: the queue before its lock, its reservations and
/// its optimized path. It lasts from the first session to the last, and the volume has no caches meanwhile.</summary>
internal sealed class ExportedVolume
{
    // Other gateways tell of their changes. This look is for news that was lost with the gateway that had it.
    private static readonly TimeSpan s_refresh = TimeSpan.FromSeconds(30);

    private readonly OpenVolume _open;
    private readonly VolumeGateway _registry;
    private readonly PathCounters _counters;
    private readonly List<TargetSession> _sessions = [];
    private readonly HandOverWatch _handOvers;
    private readonly ContendedVolumes _contended;
    private string? _contendedAs;
    private long _headerRead;

    public ExportedVolume(
        OpenVolume open,
        VolumeGateway registry,
        IPortals portals,
        PathCounters counters,
        ContendedVolumes contended
    )
    {
        (_open, _registry, _counters, _contended) = (open, registry, counters, contended);
        _handOvers = new HandOverWatch(registry.Time);
        _headerRead = registry.Time.GetTimestamp();
        open.Limits?.CancelsOnlyWaiting = true; // a gateway's other clients cancel nothing
        Queue = new RequestQueue(open.Volume, registry);
        Reservations = new VolumeReservations(open.Volume, registry, Queue);
        Path = new OptimizedPath(open.Volume, registry, Queue.Lease, portals);
        Queue.LockChanged += OnLockChanged;
        Queue.Lease?.Taken += counters.CountLock;
        Queue.Lease?.Taken += _ => _handOvers.OnTaken();
    }

    /// <summary>Its last session has ended.</summary>
    public event Action? Closed;

    public RequestQueue Queue { get; }

    public VolumeReservations Reservations { get; }

    public OptimizedPath Path { get; }

    public VolumeFailures Failures => _open.Volume.Failures;

    public IReadOnlyList<TargetSession> Sessions => _sessions;

    /// <summary>Its lock goes round without end.</summary>
    public bool IsContended => _contendedAs is not null;

    /// <summary>Adds a session. It must not be served before the result is Ok: a write that an NBD client has left in
    /// the cache would be lost silently in a failover, after a host has read it.</summary>
    public ValueTask<ResultCode> JoinAsync(TargetSession session)
    {
        _sessions.Add(session);
        return _open.Layers.SuspendCachesAsync();
    }

    public void Leave(TargetSession session)
    {
        _sessions.Remove(session);
        if (_sessions.Count == 0)
        {
            _open.Export = null;
            _open.Layers.ResumeCaches();
            Queue.Dispose();
            Path.Withdraw();
            ShowContended(false);
            Closed?.Invoke();
        }
    }

    public void OnHeaderRead()
    {
        _headerRead = _registry.Time.GetTimestamp();
        Reservations.OnHeaderRead();
        FollowPath();
    }

    /// <summary>Called a few times a second. It asks nothing of the cluster unless something is due.</summary>
    public void OnTick()
    {
        OnLockChanged();
        Queue.OnTick();
        if (Queue.IsLost || Queue.Lease is null)
        {
            return;
        }

        FollowPath();
        FollowHandOvers();
        _registry.Peers.Watch(_open.Volume.Info);
        if (_registry.Time.GetElapsedTime(_headerRead) >= s_refresh)
        {
            _headerRead = _registry.Time.GetTimestamp();
            Failures.Watch(RefreshAsync());
        }
    }

    /// <summary>Tells the hosts of the optimized portal if it is another one, and in any case if portals have changed.
    /// </summary>
    public void TellOfPaths(bool havePortalsChanged)
    {
        bool hasMoved = false;
        _sessions.ToList().ForEach(session => hasMoved |= session.OnPathsChanged(havePortalsChanged));
        _counters.PathChanges += hasMoved ? 1 : 0;
    }

    /// <summary>Sends all hosts away. They connect again, and what they had sent before is never carried out.</summary>
    public void EndPaths()
    {
        _counters.EndedPaths += _sessions.Count(session => !session.HasEnded);
        _sessions.ToList().ForEach(session => session.EndPath());
    }

    private void FollowPath()
    {
        if (Path.Learn())
        {
            TellOfPaths(havePortalsChanged: false);
        }
    }

    private void FollowHandOvers()
    {
        if (!_handOvers.TryEndRound())
        {
            return;
        }

        if (_handOvers.Rounds > 0)
        {
            Path.Gather(_sessions.FindAll(session => session.IsBusy), mayMove: _handOvers.Rounds > 1);
        }

        _sessions.ForEach(static session => session.IsBusy = false);
        ShowContended(_handOvers.IsLasting);
    }

    private void ShowContended(bool isContended)
    {
        if (isContended && _contendedAs is null)
        {
            _contended.Add(_contendedAs = _open.Volume.Info.Name.ToString());
        }
        else if (!isContended && _contendedAs is not null)
        {
            _contended.Remove(_contendedAs);
            _contendedAs = null;
        }
    }

    // A fenced gateway does not take the lock anew for the sessions that it has: their sockets may hold writes that the
    // hosts have long since sent again on another path, and have overwritten there.
    private void OnLockChanged()
    {
        if (Queue.IsLost)
        {
            _open.Volume.Lose(); // so that a host that comes back gets the volume opened anew
            EndPaths();
        }
        else
        {
            Path.ClaimIfDue();
        }
    }

    private async Task RefreshAsync()
    {
        try
        {
            await _open.RefreshAsync();
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            // If the volume is lost, the next tick ends its sessions. Else the header is read again later.
        }
    }
}
