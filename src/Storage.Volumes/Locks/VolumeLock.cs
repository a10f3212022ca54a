using System.Diagnostics.CodeAnalysis;
using Storage.Client;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Volumes;

namespace Storage.Block;

/// <summary>Where an exclusive lock stands.</summary>
public enum VolumeLockState
{
    /// <summary>Not held, and not wanted.</summary>
    Free,

    /// <summary>Waited for.</summary>
    Waiting,

    /// <summary>Held: writes go out.</summary>
    Held,

    /// <summary>Writes under way end, then it is given up.</summary>
    Releasing,

    /// <summary>Taken away, as this owner was fenced or the volume is gone, or given up for good. Final.</summary>
    Lost,
}

/// <summary>
/// The exclusive lock of an open volume: taken at the first write, shown to be alive, handed over when somebody else
/// wants it, and given up at the end. Whoever takes it from an owner that seems dead has fenced that owner first, so
/// that of its writes none takes effect afterwards, not even when it comes back. Lives on the client's loop.
/// </summary>
public sealed class VolumeLock
{
    private static readonly TimeSpan s_pauseAfterFailure = TimeSpan.FromSeconds(1);

    private readonly VolumeInfo _volume;
    private readonly VolumeLockSteps _steps;
    private readonly IVolumeAuthority _authority;
    private readonly TimeProvider _time;
    private readonly string _holder;
    private readonly VolumeLockTimes _times;
    private CancellationTokenSource? _pause;
    private Task _work = Task.CompletedTask;
    private VolumeLockRecord? _record;
    private ulong _renewals;
    private long _confirmed;
    private long _letGo;
    private bool _mustYield;
    private bool _closing;

    // When it last went from one who is alive to another, or was asked for; null if it never did.
    private long? _contended;
    private long _waitingSince;
    private GatewayWatch? _lives;
    private long _livesSeen;
    private bool _looksAtOnce;
    private bool _retakes;
    private long _taken;
    private bool _hasFenced; // an owner, in this wait

    /// <summary>Creates the lock; nothing is asked of the cluster yet.</summary>
    /// <param name="client">The client.</param>
    /// <param name="volume">Which volume's.</param>
    /// <param name="authority">The monitors, who fence.</param>
    /// <param name="time">The loop's clock.</param>
    /// <param name="owner">A number drawn at random for this object, not 0.</param>
    /// <param name="holder">What to call the owner; at most <see cref="VolumeLockRecord.LongestHolder"/> bytes. A lock
    /// under the same name is taken to be left over from an earlier life.</param>
    /// <param name="times">The pace.</param>
    public VolumeLock(
        IObjectClient client,
        VolumeInfo volume,
        IVolumeAuthority authority,
        TimeProvider time,
        ulong owner,
        string holder,
        VolumeLockTimes? times = null
    )
    {
        ArgumentOutOfRangeException.ThrowIfZero(owner);
        _volume = volume;
        _steps = new VolumeLockSteps(client, volume);
        _authority = authority;
        _time = time;
        _holder = holder;
        _times = times ?? new VolumeLockTimes();
        Owner = owner;
        Pins = new LockPins(this);
        Stalls = new StallWatch(_time, _times, volume.Openers);
    }

    /// <summary>The number that writes name.</summary>
    public ulong Owner { get; }

    /// <summary>Counts how often it was taken: while it is held and this is the same, nobody else was in
    /// between.</summary>
    public int Tenure { get; private set; }

    /// <summary>Where it stands.</summary>
    public VolumeLockState State { get; private set; }

    /// <summary>Why it is lost: Blocklisted, or IoError if the volume is gone; until then Ok.</summary>
    public ResultCode Failure { get; private set; }

    /// <summary>Whether writes may go out now.</summary>
    internal bool AllowsWrites => IsConfirmedWithin(_times.LongestUnconfirmed);

    /// <summary>The time since it was last taken.</summary>
    internal TimeSpan HeldFor => _time.GetElapsedTime(_taken);

    /// <summary>While it is held: how long it took to get it.</summary>
    internal TimeSpan WaitedFor => _time.GetElapsedTime(_waitingSince, _taken);

    /// <summary>Stands for the writes that read before they write.</summary>
    internal LockPins Pins { get; }

    /// <summary>Stands for the requests of multipath hosts; null if the volume has none here.</summary>
    internal LockLease? Lease { get; set; }

    /// <summary>The volume's answer to a change: Ok lets waiting writes go, anything else ends them.</summary>
    internal Action<ResultCode, Exception?>? Changed { get; set; }

    /// <summary>Looks at the volume when the lock was taken, before anything is written; throws if it is
    /// gone.</summary>
    internal Func<ValueTask>? Taken { get; set; }

    /// <summary>Told the header's <see cref="VolumeInfo.Voucher"/> at each look of the owner.</summary>
    internal Action<ulong>? VoucherSeen { get; set; }

    /// <summary>Told of a stall, with the clock of its timestamps; see <see cref="LockWaiters"/>.</summary>
    internal Action<Stall, TimeProvider>? TakenAfterStall { get; set; }

    /// <summary>When its gateway was frozen or cut off.</summary>
    internal StallWatch Stalls { get; }

    /// <summary>The other gateways that have the volume open; null if no gateway owns this lock.</summary>
    internal SilentOpeners? Others { get; set; }

    /// <summary>As <see cref="VolumeStore.CallGateway"/>.</summary>
    internal GatewayCall? CallGateway { get; init; }

    private bool IsContended => _contended is { } since && _time.GetElapsedTime(since) < _times.Contention;

    /// <summary>Waits for the volume's writes under way.</summary>
    internal Func<ValueTask<ResultCode>>? Drain { get; set; }

    /// <summary>Whether writes wait for the lock.</summary>
    internal Func<bool>? IsNeeded { get; set; }

    // Whoever has asked may have gone away. Multipath hosts are not kept waiting long for that one.
    private TimeSpan Courtesy => Lease is null ? _times.Courtesy : _times.Poll;

    private bool HasWaiters => IsNeeded?.Invoke() == true || Pins.IsWaiting || Lease?.IsWaiting == true;

    /// <summary>Whether it is held, and was taken or renewed no longer ago than this.</summary>
    internal bool IsConfirmedWithin(TimeSpan term) =>
        State == VolumeLockState.Held && _time.GetElapsedTime(_confirmed) < term;

    /// <summary>A write waits for it.</summary>
    internal void Want()
    {
        if (State == VolumeLockState.Free && !_closing)
        {
            State = VolumeLockState.Waiting;
            _work = WorkAsync();
        }
    }

    /// <summary>Somebody else wants it: looks at once, and not with the next sign of life.</summary>
    [Experimental(NoPromise.Id)]
    public void Look()
    {
        // Also if it is looking just now, or is just taking the lock: what it reads may be older.
        _looksAtOnce = State is VolumeLockState.Held or VolumeLockState.Waiting;
        if (State == VolumeLockState.Held)
        {
            _pause?.Cancel();
        }
    }

    /// <summary>Gives it up if it is held, so that the next write waits for <see cref="Others"/> again.</summary>
    internal void Retake()
    {
        if (State == VolumeLockState.Held)
        {
            _retakes = true;
            Look();
        }
    }

    /// <inheritdoc cref="LockPins.KeepThroughAsync"/>
    [Experimental(NoPromise.Id)]
    public ValueTask<ResultCode> KeepThroughAsync(Func<ValueTask<ResultCode>> request) =>
        Pins.KeepThroughAsync(request);

    /// <summary>An OSD has refused a write because its owner is fenced.</summary>
    internal void OnFenced() => Lose(ResultCode.Blocklisted, null);

    /// <summary>Lets the writes under way end and gives the lock up for good: those that wait for it, and later ones,
    /// end with Blocklisted.</summary>
    /// <returns>When somebody else may have it.</returns>
    public async ValueTask ReleaseAsync()
    {
        _closing = true;
        _pause?.Cancel();
        await _work;
        Lose(ResultCode.Blocklisted, null);
    }

    private async Task WorkAsync()
    {
        try
        {
            do
            {
                if (await TakeAsync())
                {
                    await HoldAsync();
                    await GiveUpAsync();
                }
            } while (!_closing && State == VolumeLockState.Waiting);
        }
        catch (VolumeException)
        {
            Lose(ResultCode.IoError, null); // the volume is gone
        }
        catch (ObjectOperationException e) when (e.Result == ResultCode.Blocklisted)
        {
            Lose(ResultCode.Blocklisted, null); // the client itself was fenced
        }
#pragma warning disable CA1031 // the callers of the writes that wait are the ones to be told
        catch (Exception e)
        {
            Lose(ResultCode.IoError, e);
        }
#pragma warning restore CA1031
    }

    // Until it is held (true), lost, or not wanted any more.
    private async ValueTask<bool> TakeAsync()
    {
        _steps.ForgetWatched();
        _lives = null;
        _livesSeen = 0;
        _hasFenced = false;
        _waitingSince = _time.GetTimestamp();
        bool hasStalled = false;
        while (!_closing)
        {
            try
            {
                long began = _time.GetTimestamp();
                bool isTaken = await TryTakeAsync();
                await (isTaken ? LookAtVolumeAsync() : ValueTask.CompletedTask);
                Lease?.OnStepEnded(began);
                hasStalled |= _time.GetElapsedTime(began) >= LockLease.TermOf(_times);
                if (State == VolumeLockState.Lost)
                {
                    return false; // an answer to a write of an earlier tenure has said so meanwhile
                }

                if (isTaken)
                {
                    if (hasStalled)
                    {
                        Stalls.Note(_waitingSince);
                    }

                    if (Stalls.Take() is { } stall)
                    {
                        TakenAfterStall?.Invoke(stall, _time);
                    }

                    Invariant.Holds(State == VolumeLockState.Waiting);
                    Invariant.Holds(_record?.Owner == Owner);
                    (_mustYield, _retakes) = (false, false);
                    (_confirmed, _taken) = (began, _time.GetTimestamp());
                    State = VolumeLockState.Held;
                    Tenure++;
                    Lease?.OnTaken(_hasFenced);
                    Tell(ResultCode.Ok, null);
                    return true;
                }
            }
            catch (ObjectOperationException e) when (e.Result != ResultCode.Blocklisted)
            {
                // The header cannot be read at the moment. Those that wait are told; a later write tries again.
                Tell(e.Result, null);
                await PauseAsync(s_pauseAfterFailure);
                if (!HasWaiters)
                {
                    break;
                }
            }
        }

        State = State == VolumeLockState.Lost ? State : VolumeLockState.Free;
        return false;
    }

    private async ValueTask<bool> TryTakeAsync()
    {
        VolumeHead head = await _steps.ReadAsync(default);
        VolumeLockRecord? held = head.Lock;
        if (held?.Owner == Owner)
        {
            _record = held;
            return true;
        }

        // The clients of a share send nothing to its next owner before that has the lock.
        if (Others is { } others && Lease?.IsKept != true && !await others.AreSettledAsync(head))
        {
            await PauseAsync(_times.Beat / 4);
            return false;
        }

        if (held is null && _mustYield && _time.GetElapsedTime(_letGo) < Courtesy)
        {
            await PauseAsync(PollSince(_letGo)); // it was given up for somebody, who has not taken it yet
            return false;
        }

        if (held is null && Lease?.LetsOthersGoFirst(head) == true)
        {
            await PauseAsync(LockLease.HeadStart);
            return false;
        }

        if (held is not null)
        {
            _mustYield = false;
            Lease?.OnOwnerSeen(held);
            if (
                held.Holder != _holder
                && !_steps.SeemsDead(held, _time, _times.Patience)
                && !((Lease is { } lease ? await lease.IsOwnerGoneAsync(head) : null) ?? await HasEndedAsync(held))
            )
            {
                await AskForAsync(held, head.IsWanted);
                return false;
            }

            await _steps.FenceAsync(_authority, held, default);
            _hasFenced = true;
            _contended = Lease is null ? _contended : null; // a dead gateway will not ask for its many locks again
        }

        var mine = new VolumeLockRecord(Owner, ++_renewals, _time.GetUtcNow().ToUnixTimeMilliseconds(), _holder);
        if (!await _steps.TryReplaceAsync(held, mine, default))
        {
            return false; // somebody was faster, or the owner was alive
        }

        _record = mine;
        return true;
    }

    private async ValueTask AskForAsync(VolumeLockRecord held, bool isWanted)
    {
        if (Lease is { IsKept: true })
        {
            await PauseAsync(Lease.PollOfWaiter());
            return;
        }

        if (!isWanted)
        {
            await _steps.AskForAsync(held, default);
        }

        if (Lease is { } lease)
        {
            lease.CallIfDue(held.Holder);
        }
        else if (!isWanted && !IsContended && CallGateway is { } call)
        {
            await (_lives ??= _steps.WatchGateways(_time, _times)).CallAsync(held.Holder, _volume.Name, call, default);
        }

        // Who is alive lets go soon. Otherwise this may take a while.
        _contended = _time.GetTimestamp();
        bool isEarly = _time.GetElapsedTime(_waitingSince) < _times.Contention;
        await PauseAsync(Lease?.PollOfWaiter() ?? (isEarly ? _times.ContendedPoll : _times.Poll));
    }

    private TimeSpan PollSince(long since) => Lease?.PollSince(since) ?? _times.ContendedPoll;

    /// <summary>Lets all who wait go on with Ok, and ends their wait with any other result.</summary>
    internal void Tell(ResultCode result, Exception? failure)
    {
        Changed?.Invoke(result, failure);
        Pins.OnLockChanged(result);
        Lease?.OnChanged(result);
    }

    // A gateway that was killed need not be waited for: its port refuses connections, and it says nothing any more.
    private async ValueTask<bool> HasEndedAsync(VolumeLockRecord held)
    {
        if (CallGateway is null || (_livesSeen != 0 && _time.GetElapsedTime(_livesSeen) < _times.Beat / 2))
        {
            return false;
        }

        _livesSeen = _time.GetTimestamp();
        _lives ??= _steps.WatchGateways(_time, _times);
        return await _lives.HasEndedAsync(held.Holder, _volume.Name, CallGateway, default);
    }

    // What commands did to the volume as the lock's owners is known before anything is written.
    private async ValueTask LookAtVolumeAsync()
    {
        try
        {
            if (Taken is not null)
            {
                await Taken();
            }
        }
        catch (VolumeException)
        {
            await _steps.TryReplaceAsync(_record, null, default);
            throw;
        }
    }

    // Shows signs of life until the lock is lost, wanted by somebody else, or not needed any more.
    private async ValueTask HoldAsync()
    {
        long written = _confirmed;
        while (State == VolumeLockState.Held && !_closing)
        {
            TimeSpan rest = _times.Renewal - _time.GetElapsedTime(written);
            if (!_looksAtOnce)
            {
                TimeSpan poll = IsContended ? PollSince(_contended!.Value) : rest;
                await PauseAsync(poll < rest ? poll : rest);
            }

            _looksAtOnce = false;
            if (State != VolumeLockState.Held || _closing)
            {
                return;
            }

            try
            {
                long began = _time.GetTimestamp();
                bool renews = _time.GetElapsedTime(written) >= _times.Renewal;
                bool renewed = renews && await RenewAsync();
                written = renews ? began : written;
                VolumeHead head = await _steps.ReadAsync(default);
                VoucherSeen?.Invoke(head.Voucher);
                if (head.Lock?.Owner != Owner)
                {
                    Lose(ResultCode.Blocklisted, null); // nobody takes it without fencing us
                    return;
                }

                _record = head.Lock;
                Others?.Know(head.Openers, head.PackedPassedOver);
                if (renewed && State == VolumeLockState.Held)
                {
                    _confirmed = began;
                    Tell(ResultCode.Ok, null);
                }

                bool goes = head.IsWanted || _retakes;
                if (goes && Lease?.IsKept != true && renewed == renews && State == VolumeLockState.Held)
                {
                    _contended = _time.GetTimestamp();
                    Lease?.OnStepEnded(began);
                    if (Pins.TryYield(isLeaseIdle: Lease?.TryYield() != false))
                    {
                        _mustYield = head.IsWanted;
                        return;
                    }
                }
            }
            catch (ObjectOperationException e) when (e.Result != ResultCode.Blocklisted)
            {
                await PauseAsync(s_pauseAfterFailure);
            }
        }
    }

    private ValueTask<bool> RenewAsync()
    {
        Invariant.Holds(_record?.Owner == Owner); // only its own record is ever renewed

        // Of all times that it was held: else it would look like an old one.
        VolumeLockRecord next = _record with { Renewals = ++_renewals };
        return _steps.TryReplaceAsync(_record, next, default);
    }

    private async ValueTask GiveUpAsync()
    {
        if (State != VolumeLockState.Held)
        {
            return;
        }

        // From here on writes wait; those under way end first, as ours.
        State = VolumeLockState.Releasing;
        if (Drain is not null)
        {
            await Drain();
        }

        if (State == VolumeLockState.Releasing)
        {
            long began = _time.GetTimestamp();
            Invariant.Holds(_record?.Owner == Owner); // only its own record is ever removed
            await _steps.TryReplaceAsync(_record, null, default);
            Lease?.OnStepEnded(began);
            _letGo = _time.GetTimestamp();
            _record = null;
            State = !_closing && HasWaiters ? VolumeLockState.Waiting : VolumeLockState.Free;
        }
    }

    private void Lose(ResultCode result, Exception? failure)
    {
        Invariant.Holds(result != ResultCode.Ok);
        if (State != VolumeLockState.Lost)
        {
            State = VolumeLockState.Lost;
            Failure = result;
            _pause?.Cancel();
            Tell(result, failure);
        }
    }

    private async ValueTask PauseAsync(TimeSpan length)
    {
        if (length <= TimeSpan.Zero)
        {
            return;
        }

        using var pause = new CancellationTokenSource();
        _pause = pause;
        try
        {
            await Task.Delay(length, _time, pause.Token);
        }
        catch (OperationCanceledException)
        {
            // The lock is to be given up, or is lost.
        }
        finally
        {
            _pause = null;
        }
    }
}
