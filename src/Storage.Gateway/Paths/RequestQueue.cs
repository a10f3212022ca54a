using Storage.Block;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>Lets the requests of an exported volume's hosts run, in the order of their arrival, while the gateway holds
/// the volume's lock. With the lock held and nothing waiting, a request begins within the call. While the pool
/// takes no writes nobody can take or renew the lock, and reads run without it.</summary>
internal sealed class RequestQueue : ILeaseUser, IReservationGate, IDisposable
{
    private readonly Volume _volume;
    private readonly Spares<TargetRequest> _spares = new(256);
    private readonly LinkedItems<TargetRequest> _waiting = new();
    private readonly LinkedItems<TargetRequest> _running = new();
    private readonly VolumeStore _store;
    private bool _isStarting;
    private bool _isLockOutOfReach;

    public RequestQueue(Volume volume, VolumeGateway gateway)
    {
        (_volume, _store) = (volume, gateway.Store);
        Lease = volume.Lock is null ? null : new LockLease(volume, gateway, this);
    }

    /// <summary>The lock was taken, renewed or lost, or a request has found the volume lost.</summary>
    public event Action? LockChanged;

    /// <summary>Null for a snapshot, which has no lock and needs none.</summary>
    public LockLease? Lease { get; }

    /// <summary>The gateway was fenced, or the volume is gone. Only opening it anew can help.</summary>
    public bool IsLost => _volume is { IsLost: true } or { Lock.State: VolumeLockState.Lost };

    public bool IsBusy => _running.Count > 0;

    public bool IsWaiting => _waiting.Count > 0;

    public TargetRequest Rent() => _spares.Take() ?? new TargetRequest(this);

    public void Return(TargetRequest request) => _spares.Return(request);

    public void Add(TargetRequest request)
    {
        _waiting.Add(request);
        StartWaiting();
    }

    /// <summary>Called a few times a second.</summary>
    public void OnTick()
    {
        if (IsWaiting || _isLockOutOfReach)
        {
            _isLockOutOfReach = WriteOutage.MayAffect(_store.Client, _volume.Info.PoolId, _volume.Info.HeaderObject);
            StartWaiting();
        }
    }

    /// <summary>The header lists a host now. What has waited for that may have been repeated on another path since, so
    /// the host has to send it again.</summary>
    public void OnListed(TargetSession session)
    {
        session.IsUnlisted = false;
        EndWaiting(session, TargetStatus.PathError);
        StartWaiting();
    }

    /// <summary>Reads the header again, and so the reservations.</summary>
    public ValueTask RefreshAsync() => _store.RefreshAsync(_volume);

    public async ValueTask<bool> RunAloneAsync(TargetSession session, Func<ValueTask> step) =>
        !session.HasEnded && (await Rent().Prepare(session, TargetRequestKind.Alone, 0, 0).SubmitAlone(step)).IsOk;

    /// <summary>A request that was running has ended.</summary>
    public void OnEnded(TargetRequest request, TargetStatus status, Exception? failure)
    {
        _running.Remove(request);
        request.Complete(status, failure);
        if (status == TargetStatus.PathError && IsLost)
        {
            LockChanged?.Invoke();
        }

        StartWaiting();
        if (!IsBusy)
        {
            Lease?.OnIdle();
        }
    }

    /// <summary>Ends the requests that have not begun: those of one session, or all.</summary>
    public void EndWaiting(TargetSession? session, TargetStatus status)
    {
        List<TargetRequest> ending = RequestsOf(session, _waiting);
        ending.ForEach(_waiting.Remove);
        ending.ForEach(request => request.Complete(status));
    }

    /// <summary>Waits for the requests of a session that are running now.</summary>
    public Task WhenEndedAsync(TargetSession session) =>
        Task.WhenAll(RequestsOf(session, _running).Select(request => request.Ended));

    public void OnLeaseChanged(bool mayGoOn)
    {
        LockChanged?.Invoke();
        if (!mayGoOn)
        {
            EndWaiting(null, TargetStatus.PathError);
        }

        StartWaiting();
    }

    public void Dispose()
    {
        Lease?.Dispose();
        EndWaiting(null, TargetStatus.PathError);
    }

    private static List<TargetRequest> RequestsOf(TargetSession? session, LinkedItems<TargetRequest> list)
    {
        var requests = new List<TargetRequest>();
        for (TargetRequest? request = list.First; request is not null; request = request.Next)
        {
            if (session is null || request.Session == session)
            {
                requests.Add(request);
            }
        }

        return requests;
    }

    private void StartWaiting()
    {
        if (_isStarting)
        {
            return; // a request has ended at once, and its host has sent the next
        }

        _isStarting = true;
        try
        {
            while (NextToStart(out bool hasLock) is { } next)
            {
                _waiting.Remove(next);
                _running.Add(next);
                next.Run(hasLock);
            }
        }
        finally
        {
            _isStarting = false;
        }

        if (IsWaiting && IsLost)
        {
            OnLeaseChanged(mayGoOn: false);
        }
        else if (_waiting.First is { Session.IsUnlisted: false })
        {
            Lease?.Want();
        }
    }

    private TargetRequest? NextToStart(out bool hasLock)
    {
        TargetRequest? next = _waiting.First;
        hasLock = next is null || MayStart(next);
        if (hasLock || IsLost || !(_isLockOutOfReach || next!.Session!.IsUnlisted))
        {
            return hasLock ? next : null;
        }

        while (next is { Kind: not (TargetRequestKind.Read or TargetRequestKind.Extents) })
        {
            next = next.Next;
        }

        return next;
    }

    private bool MayStart(TargetRequest next) =>
        (Lease is null || (Lease.IsValid && !next.Session!.IsUnlisted))
        && (
            _running.First is not { } running
            || (running.Kind != TargetRequestKind.Alone && next.Kind != TargetRequestKind.Alone)
        );
}
