using Storage.Block;
using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// Keeps a volume's lock from being handed over between a read and the write that depends on it. The lock can still be
/// taken by force, but then its owner is fenced for good, and the write fails. Used on the client's loop.
/// </summary>
/// <param name="exclusive">The lock.</param>
internal sealed class LockPins(VolumeLock exclusive)
{
    private readonly Queue<TaskCompletionSource<ResultCode>> _waiting = new();
    private int _count;
    private int _requests; // pinned as a whole; their layers may need further pins to end

    // The tenure that is about to end. It gets no new pins, or a busy guest would keep the lock for ever.
    private int _closedTenure;

    /// <summary>Whether somebody waits for a pin.</summary>
    public bool IsWaiting => _waiting.Count > 0;

    private bool MayPin => exclusive.AllowsWrites && _closedTenure != exclusive.Tenure;

    /// <summary>Waits for the lock, and keeps it until <see cref="Unpin"/>.</summary>
    /// <returns>Ok, or why the lock cannot be had. Nothing is pinned then.</returns>
    public ValueTask<ResultCode> PinAsync()
    {
        if (exclusive.State == VolumeLockState.Lost)
        {
            return new(exclusive.Failure);
        }

        if (MayPin)
        {
            _count++;
            return new(ResultCode.Ok);
        }

        var waiter = new TaskCompletionSource<ResultCode>();
        _waiting.Enqueue(waiter);
        exclusive.Want();
        return new(waiter.Task);
    }

    public void Unpin()
    {
        Invariant.Holds(_count > 0);
        if (--_count == 0 && _closedTenure == exclusive.Tenure)
        {
            exclusive.Look();
        }
    }

    /// <summary>Keeps the lock through a whole request. A stream of these would keep it for ever.</summary>
    /// <returns>The request's outcome, or why the lock cannot be had.</returns>
    public async ValueTask<ResultCode> KeepThroughAsync(Func<ValueTask<ResultCode>> request)
    {
        if (await PinAsync() is not ResultCode.Ok and var refusal)
        {
            return refusal;
        }

        _requests++;
        _closedTenure = 0; // the lock may have been asked for since the pin was given
        try
        {
            return await request();
        }
        finally
        {
            Invariant.Holds(_requests <= _count); // each whole request has a pin
            _requests--;
            Unpin();
        }
    }

    /// <summary>Another gateway wants the lock.</summary>
    /// <param name="isLeaseIdle">False while requests of multipath hosts run, which may still need pins.</param>
    /// <returns>Whether the lock may be given up now.</returns>
    public bool TryYield(bool isLeaseIdle)
    {
        _closedTenure = isLeaseIdle && _requests == 0 ? exclusive.Tenure : 0;
        OnLockChanged(ResultCode.Ok);
        return isLeaseIdle && _count == 0;
    }

    /// <summary>With Ok, those who wait get their pins if the lock allows it. Any other result ends their wait.
    /// </summary>
    public void OnLockChanged(ResultCode result)
    {
        for (int left = _waiting.Count; left > 0 && IsWaiting && (result != ResultCode.Ok || MayPin); left--)
        {
            _count += result == ResultCode.Ok ? 1 : 0;
            _waiting.Dequeue().SetResult(result);
        }
    }
}
