using Storage.Block;
using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>Requests that may run only while their gateway holds a volume's lock.</summary>
public interface ILeaseUser
{
    /// <summary>Requests are running, so the lock must not be handed over.</summary>
    bool IsBusy { get; }

    /// <summary>Requests wait for <see cref="LockLease.IsValid"/>.</summary>
    bool IsWaiting { get; }

    /// <summary>The lease may have become valid, or the lock is lost.</summary>
    /// <param name="mayGoOn">False if the requests that wait must not run: the lock is lost, or it cannot be had now,
    /// or the cluster was out of reach for so long that their hosts may have sent them again on another path.</param>
    void OnLeaseChanged(bool mayGoOn);
}

/// <summary>
/// Uses a volume's lock for hosts that have a path through each of several gateways. It differs from the way a lone
/// writer uses the lock in three points. The lock is kept until whole requests have ended, reads too. It changes hands
/// within milliseconds. And an owner is fenced after <see cref="VolumeLockTimes.PathSilence"/>, so an owner that could
/// not confirm the lock for nearly as long serves nothing until it has. Used on the client's loop.
/// </summary>
public sealed class LockLease : IDisposable
{
    // A busy owner keeps the lock for this long, so that two busy gateways do more than hand it back and forth.
    private static readonly TimeSpan s_turn = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan s_shortestPoll = TimeSpan.FromMilliseconds(2);

    // For this long after a hand-over the new owner looks so often that calling it gains nothing.
    private static readonly TimeSpan s_freshHandOver = TimeSpan.FromMilliseconds(100);

    /// <summary>How long a free lock is left to those who have waited longer.</summary>
    internal static readonly TimeSpan HeadStart = TimeSpan.FromMilliseconds(5);

    private readonly VolumeLock _lock;
    private readonly VolumeGateway _gateway;
    private readonly Volume _volume;
    private readonly ILeaseUser _user;
    private readonly TimeSpan _term;
    private int _yieldedTenure;
    private long? _yielded;

    // Of the present wait for the lock: the last owner that was seen, since when, and how many there were.
    private ulong _owner;
    private string? _holder;
    private long _ownerSince;
    private int _owners;
    private bool _isOwnerQuiet;
    private long? _called;
    private bool _isCalling;

    /// <summary>Begins to use the lock of a volume, without taking it yet.</summary>
    /// <param name="volume">The volume, which has a lock and no other lease.</param>
    /// <param name="gateway">The gateway that has it open.</param>
    /// <param name="user">The requests.</param>
    public LockLease(Volume volume, VolumeGateway gateway, ILeaseUser user)
    {
        (_lock, _gateway, _volume, _user) = (volume.Lock!, gateway, volume, user);
        _term = TermOf(gateway.Store.LockTimes);
        _lock.Lease = this;
    }

    /// <summary>The lock was taken. The argument says whether its owner had to be fenced.</summary>
    public event Action<bool>? Taken;

    /// <summary>Another <see cref="Holder"/> was seen.</summary>
    public event Action? HolderChanged;

    /// <summary>The lock changes hands only when its owner gives it up or is gone. Nobody asks for it, and its owner
    /// does not yield: a share's server has state that a hand-over would lose.</summary>
    public bool IsKept { get; init; }

    /// <summary>While the lock is waited for: the gateway that was last seen to hold it. Otherwise null.</summary>
    public string? Holder => _lock.State == VolumeLockState.Waiting ? _holder : null;

    /// <summary>Whether a request may begin now.</summary>
    public bool IsValid => _yieldedTenure != _lock.Tenure && _lock.IsConfirmedWithin(_term);

    /// <summary>For how long the lock has been held without a break; null unless <see cref="IsValid"/>.</summary>
    public TimeSpan? HeldFor => IsValid ? _lock.HeldFor : null;

    /// <summary>How long it took to get the lock; zero unless <see cref="IsValid"/>. At most
    /// <see cref="VolumeLockTimes.PathSilence"/>: a longer wait was an outage, and says nothing of the next.</summary>
    public TimeSpan WaitedFor =>
        !IsValid ? TimeSpan.Zero
        : _lock.WaitedFor < Times.PathSilence ? _lock.WaitedFor
        : Times.PathSilence;

    internal bool IsWaiting => _user.IsWaiting;

    private VolumeLockTimes Times => _gateway.Store.LockTimes;

    /// <summary>How long a gateway may be out of touch before it has to assume that others have given it up.</summary>
    public static TimeSpan TermOf(VolumeLockTimes times) => times.PathSilence - 2 * times.Beat;

    /// <summary>Takes the lock, unless it is held or already waited for.</summary>
    public void Want() => _lock.Want();

    /// <summary>The last request that was running has ended.</summary>
    public void OnIdle()
    {
        if (_yieldedTenure == _lock.Tenure)
        {
            _lock.Look();
        }
    }

    /// <summary>Leaves the lock to plain writers again.</summary>
    public void Dispose() => _lock.Lease = _lock.Lease == this ? null : _lock.Lease;

    /// <summary>The pause between two looks at the lock. It grows with the time since something last happened, so that
    /// a hand-over is quick, and with the number of volumes that look.</summary>
    internal TimeSpan PollSince(long since)
    {
        TimeSpan grown = _gateway.Time.GetElapsedTime(since) / 8;
        return _gateway.Polls.Charge(grown > s_shortestPoll ? grown : s_shortestPoll, longest: Times.Poll / 2);
    }

    /// <summary>The pause between two looks at a lock that another gateway holds.</summary>
    internal TimeSpan PollOfWaiter() => PollSince(_ownerSince);

    /// <summary>A look has shown another gateway as the owner.</summary>
    internal void OnOwnerSeen(VolumeLockRecord held)
    {
        if (held.Owner != _owner)
        {
            (_owner, _holder, _ownerSince) = (held.Owner, held.Holder, _gateway.Time.GetTimestamp());
            _owners++;
            HolderChanged?.Invoke();
        }
    }

    /// <summary>The lock is free. A gateway that has not been passed over yet waits once for <see cref="HeadStart"/> if
    /// there is a third one, so that two cannot keep the lock between them.</summary>
    internal bool LetsOthersGoFirst(VolumeHead head)
    {
        bool waits = _owners == 1 && head.Openers.All.Count(opener => opener.Snapshot == 0) > 2;
        _owners += waits ? 1 : 0;
        return waits;
    }

    /// <summary>Another gateway wants the lock.</summary>
    /// <returns>True if it may be given up now. Otherwise the lock asks again.</returns>
    internal bool TryYield()
    {
        Invariant.Holds(_lock.State == VolumeLockState.Held);
        Invariant.Holds(!IsKept); // a share's server is never asked to yield
        if (!_user.IsBusy || _lock.HeldFor >= s_turn)
        {
            (_yieldedTenure, _yielded) = (_lock.Tenure, _gateway.Time.GetTimestamp());
        }

        return !_user.IsBusy;
    }

    /// <summary>Whether the lock's owner is a gateway that has ended, or has been silent for too long.</summary>
    /// <returns>Null if the header does not list the owner.</returns>
    internal async ValueTask<bool?> IsOwnerGoneAsync(VolumeHead head)
    {
        VolumeOpener? owner = head.Openers.All.FirstOrDefault(opener => opener.LockOwner == head.Lock!.Owner);
        TimeSpan? silence = owner is null ? null : await _gateway.Peers.SilenceOfAsync(_volume.Info.PoolId, owner);
        _isOwnerQuiet = silence != TimeSpan.Zero;
        return owner is null
            ? null
            : silence >= Times.PathSilence || await _gateway.Peers.HasEndedAsync(_volume.Info, owner);
    }

    /// <summary>Calls the owner once, so that it looks at the lock. A silent one is called again and again: it may have
    /// been restarted, and then gives up the lock of its earlier life.</summary>
    internal void CallIfDue(string holder)
    {
        TimeProvider time = _gateway.Time;
        bool isDue = _called is { } called
            ? time.GetElapsedTime(called) >= Times.Beat && _isOwnerQuiet
            : _yielded is not { } yielded || time.GetElapsedTime(yielded) >= s_freshHandOver;
        if (isDue && !_isCalling && _lock.CallGateway is { } call)
        {
            (_called, _isCalling) = (time.GetTimestamp(), true);
            _volume.Failures.Watch(_gateway.Peers.Calls.RunAsync(holder, () => CallAsync(holder, call)));
        }
    }

    /// <summary>A step of a hand-over has ended. If it took long, this gateway may have been cut off, and the requests
    /// that wait may have been served by another one since.</summary>
    /// <param name="began">When the step began.</param>
    internal void OnStepEnded(long began)
    {
        if (_gateway.Time.GetElapsedTime(began) >= _term)
        {
            _user.OnLeaseChanged(mayGoOn: false);
        }
    }

    internal void OnTaken(bool hasFenced)
    {
        (_owner, _owners, _called) = (0, 0, null);
        Taken?.Invoke(hasFenced);
    }

    internal void OnChanged(ResultCode result) => _user.OnLeaseChanged(result == ResultCode.Ok);

    // Nobody waits for it, because a call to a silent machine takes a second.
    private async Task CallAsync(string holder, GatewayCall call)
    {
        try
        {
            if (_lock.State == VolumeLockState.Waiting) // else it has come while the call waited for its turn
            {
                var lives = new GatewayWatch(_gateway.Client, _volume.Info.PoolId, _gateway.Time, Times);
                await lives.CallAsync(holder, _volume.Info.Name, call, default);
            }
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            // The owner also looks with each renewal, and the lock's own next step meets the same failure.
        }
        finally
        {
            _isCalling = false;
        }
    }
}
