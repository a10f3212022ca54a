using Storage.Invariants;

namespace Storage.Gateway;

/// <summary>What the requests of one connection hold. A part is its own, so that small requests never wait for others;
/// the rest is lent.</summary>
/// <param name="shared">Where the rest comes from.</param>
/// <param name="own">Bytes that are always there.</param>
/// <param name="most">Bytes that all its requests together may hold; a single one may need more.</param>
/// <param name="resume">Called when what it waited for is there.</param>
public sealed class ConnectionMemory(RequestMemory shared, long own, long most, Action resume)
{
    private long _lent;
    private long _ready; // lent for the request that waited, and not taken yet
    private bool _isQueued;

    /// <summary>Bytes that its requests hold.</summary>
    public long Held { get; private set; }

    /// <summary>The connection is gone and waits for nothing.</summary>
    public bool IsClosed { get; private set; }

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
        if (missing > _ready)
        {
            if (!shared.TryLend(this, missing - _ready))
            {
                _isQueued = true;
                return false;
            }

            _ready = missing;
        }

        Held += bytes;
        shared.NoteRequest(bytes);
        _lent += missing;
        long left = _ready - missing;
        _ready = 0;
        if (left > 0)
        {
            shared.TakeBack(left);
        }

        return true;
    }

    /// <summary>Whether <see cref="TryTake"/> can succeed for so many bytes.</summary>
    public bool MayTry(long bytes) => !_isQueued && (Held == 0 || Held + bytes <= most);

    /// <summary>Gives memory back.</summary>
    public void Give(long bytes)
    {
        Held -= bytes;
        Invariant.Holds(Held >= 0);
        long left = _lent - Math.Max(0, Held - own);
        if (left > 0)
        {
            _lent -= left;
            shared.TakeBack(left);
        }
    }

    /// <summary>The connection asks for nothing more; what its requests hold they still give back.</summary>
    public void Close()
    {
        IsClosed = true;
        long left = _ready;
        _ready = 0;
        shared.TakeBack(left); // serves others also if it was the one that everybody waited behind
    }

    internal void OnLent(long bytes)
    {
        _isQueued = false;
        _ready += bytes;
        resume();
    }
}
