using Storage.Block;
using Storage.Invariants;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>What the requests of one connection hold. A part is its own, so that small requests never wait for others;
/// the rest is lent.</summary>
/// <param name="shared">Where the rest comes from.</param>
/// <param name="own">Bytes that are always there.</param>
/// <param name="most">Bytes that all its requests together may hold; a single one may need more.</param>
/// <param name="resume">Called when what it waited for is there.</param>
public sealed class ConnectionMemory(RequestMemory shared, long own, long most, Action resume)
{
    private RequestMemory _shared = shared;
    private MemoryBudget _budget = shared.Whole;
    private Action? _leaveBudget;
    private long _lent;
    private long _ready; // lent for the request that waited, and not taken yet
    private long _wanted; // what it waits for
    private bool _hasWaited; // since then another loop may write the two fields above, under the lock

    /// <summary>Bytes that its requests hold.</summary>
    public long Held { get; private set; }

    /// <summary>The connection is gone and waits for nothing.</summary>
    public bool IsClosed { get; private set; }

    /// <summary>It has borrowed memory that others wait for.</summary>
    public bool HoldsUpOthers => _lent > 0 && _budget.IsShort;

    /// <summary>The budget in whose queue it stands; null if it does not wait.</summary>
    internal MemoryBudget? WaitsAt { get; set; }

    /// <summary>Lets its loans count against the limits of a volume and of that volume's tenant. To be called once,
    /// before it borrows.</summary>
    public void ChargeTo(VolumeInfo volume) => ChargeTo(() => _shared.Join(volume));

    /// <summary>The same for a connection that serves several volumes. All that name the same purpose count as one
    /// tenant.</summary>
    public void ChargeTo(string purpose) => ChargeTo(() => _shared.Join(purpose));

    /// <summary>The connection has moved to another loop of its gateway, before it has borrowed anything.</summary>
    /// <param name="memory">That loop's instance.</param>
    public void MoveTo(RequestMemory memory)
    {
        Invariant.Holds(_lent + _ready + _wanted == 0 && memory.Whole == _budget);
        _shared = memory;
    }

    /// <summary>Takes memory for a request before it is allocated.</summary>
    /// <returns>False if there is too little: to be tried again, for the same request, after the call back or after
    /// <see cref="Give"/>.</returns>
    public bool TryTake(long bytes)
    {
        if (!MayTry(bytes))
        {
            return false;
        }

        long missing = Math.Max(0, Held + bytes - own - _lent);
        if (missing == 0 && !_hasWaited)
        {
            Held += bytes;
            _shared.NoteRequest(bytes);
            return true;
        }

        using RequestMemory.Guard guard = _shared.Enter();
        if (missing > _ready)
        {
            // Connections that kept a part while they waited for the rest could wait for each other for ever.
            ReturnReady();
            missing += _budget.HasRoomFor(missing + _shared.Step) ? _shared.Step : 0;
            if (!_budget.TryLend(this, missing))
            {
                (_wanted, _hasWaited) = (missing, true);
                return false;
            }

            _ready = missing;
        }

        Held += bytes;
        _shared.NoteRequest(bytes);
        _hasWaited = false;
        _lent += missing;
        _ready -= missing;
        ReturnReady();
        return true;
    }

    /// <summary>Whether <see cref="TryTake"/> can succeed for so many bytes.</summary>
    public bool MayTry(long bytes) => WaitsAt is null && (Held == 0 || Held + bytes <= most);

    /// <summary>Gives back what was lent for a request that has waited, and that will not be tried again.</summary>
    public void ReturnUntaken()
    {
        if (_hasWaited)
        {
            using RequestMemory.Guard guard = _shared.Enter();
            ReturnReady();
        }
    }

    /// <summary>Gives memory back.</summary>
    public void Give(long bytes)
    {
        Held -= bytes;
        Invariant.Holds(Held >= 0);
        long left = _lent - Math.Max(0, Held - own);
        if (left > 0 && Held > 0 && _shared.Step > 0 && !_budget.IsShort)
        {
            // Read without the lock: if somebody has just begun to wait, the next request that ends sees it.
            left = left > 2 * _shared.Step ? left - _shared.Step : 0;
        }

        if (left > 0)
        {
            using RequestMemory.Guard guard = _shared.Enter();
            _lent -= left;
            _budget.TakeBack(left);
            LeaveBudgetIfDone();
        }
    }

    /// <summary>The connection asks for nothing more; what its requests hold they still give back.</summary>
    public void Close()
    {
        using RequestMemory.Guard guard = _shared.Enter();
        IsClosed = true;
        ReturnReady();
        if (WaitsAt is { } queue)
        {
            WaitsAt = null;
            _budget.TakeBack(_wanted, unreached: queue); // also serves those who have waited behind it
        }

        LeaveBudgetIfDone();
    }

    /// <summary>Its turn has come in all its budgets.</summary>
    internal void OnLent()
    {
        (_ready, _wanted, WaitsAt) = (_wanted, 0, null);
        _shared.Resume(resume);
    }

    private void ChargeTo(Func<(MemoryBudget, Action)> join)
    {
        if (!IsClosed)
        {
            using RequestMemory.Guard guard = _shared.Enter();
            Invariant.Holds(_lent + _ready + _wanted == 0);
            (_budget, _leaveBudget) = join();
        }
    }

    private void ReturnReady()
    {
        if (_ready is > 0 and var bytes)
        {
            _ready = 0;
            _budget.TakeBack(bytes);
        }
    }

    private void LeaveBudgetIfDone()
    {
        if (IsClosed && _lent == 0)
        {
            _leaveBudget?.Invoke();
            _leaveBudget = null;
        }
    }
}
