using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Client;

/// <summary>
/// The operations on one object of a pool with several tiers, which must keep their order although some may be
/// redirected. Operations that name a stay follow each other at once, because a tier that refuses one refuses all that
/// follow. Without a stay only reads go together. After a refusal all wait until the rest has come back too, and then
/// go on from the first. Objects with the same hash share a route, which only costs them redirections.
/// </summary>
internal sealed class ObjectRoute
{
    // A move that is being settled explains three: to the directory, to the old tier, and to the new one.
    private const int MostRedirections = 3;

    private readonly List<PendingOperation> _operations = [];
    private int _out;
    private int _writesOut;
    private int _redirections;
    private bool _isLedByDirectory;
    private ulong _firstRefused; // 0 unless operations are coming back

    /// <summary>The owner of the tiers, and the object's hash.</summary>
    public (long Pool, uint Hash) Key { get; private set; }

    /// <summary>Where the next operation goes.</summary>
    public ObjectPlace Place { get; private set; }

    /// <summary>No operation goes by an older map than the one by which another was refused. So a tier knows every
    /// fence and snapshot that the object's former tier has obeyed.</summary>
    public Epoch WaitFor { get; private set; }

    /// <summary>Nothing goes until a short pause is over.</summary>
    public bool IsPaused { get; set; }

    /// <summary>The last of those pauses; zero for none.</summary>
    public TimeSpan Pause { get; set; }

    /// <summary>Whether the redirections have led in a circle.</summary>
    public bool IsAstray => _redirections > MostRedirections;

    /// <summary>Whether to pause after the last refusal. The directory's answer is followed at once, because the place
    /// that it has prepared for a new object is cleared away if the write is slow to come.</summary>
    public bool NeedsPause => IsAstray && !_isLedByDirectory;

    public bool IsEmpty => _operations.Count == 0;

    /// <summary>The first operation that has no place; null if all have one.</summary>
    public PendingOperation? FirstWaiting
    {
        get
        {
            for (int i = _out < _operations.Count ? 0 : _out; i < _operations.Count; i++)
            {
                if (_operations[i].Place is null)
                {
                    return _operations[i];
                }
            }

            return null;
        }
    }

    public void Reset((long Pool, uint Hash) key, ObjectPlace hint) =>
        (Key, Place, WaitFor, IsPaused, Pause, _redirections, _firstRefused) = (
            key,
            hint,
            default,
            false,
            default,
            0,
            0
        );

    public void Join(PendingOperation operation)
    {
        (operation.Route, operation.WasFoundMissing) = (this, false);
        _operations.Add(operation);
    }

    /// <summary>Takes in an operation that left while the pool had one tier.</summary>
    public void Adopt(PendingOperation operation, long tier)
    {
        Join(operation);
        Place = new ObjectPlace(tier, ObjectPlace.Original);
        Depart(operation);
    }

    /// <summary>Gives an operation its place, if it may go now.</summary>
    public bool TryDepart(PendingOperation operation, Epoch epoch)
    {
        bool isAlone = Place.IsStay || _out == 0 || (_writesOut == 0 && !operation.Operation!.IsWrite);
        if (!isAlone || _firstRefused != 0 || IsPaused || WaitFor > epoch || FirstWaiting != operation)
        {
            return false;
        }

        // The successor of a draining directory takes that directory's word. It holds neither for another object with
        // the same hash, nor for an operation that came later.
        if (Place.Generation == ObjectPlace.Missing && !operation.WasFoundMissing)
        {
            if (_out > 0)
            {
                return false;
            }

            Place = default;
        }

        Depart(operation);
        return true;
    }

    public void OnAnswered(PendingOperation operation, ObjectPlace place)
    {
        (_redirections, Pause) = (0, TimeSpan.Zero);
        if (_firstRefused == 0 && !Place.IsStay && operation.Place == Place)
        {
            Place = place;
        }
    }

    /// <summary>An operation comes back undone.</summary>
    /// <param name="operation">The operation.</param>
    /// <param name="place">Where it was told to go.</param>
    /// <param name="epoch">The map of whoever said so.</param>
    public void OnRefused(PendingOperation operation, ObjectPlace place, Epoch epoch)
    {
        _redirections += _firstRefused == 0 ? 1 : 0;
        _isLedByDirectory = operation.Place?.Generation == 0 && place.Generation != 0;
        operation.WasFoundMissing = place.Generation == ObjectPlace.Missing;
        WaitFor = epoch > WaitFor ? epoch : WaitFor;
        if (_firstRefused == 0 || operation.Sequence < _firstRefused)
        {
            (Place, _firstRefused) = (place, operation.Sequence);
        }

        Return(operation);
    }

    public void Leave(PendingOperation operation)
    {
        Return(operation);
        _operations.Remove(operation);
        operation.Route = null;
    }

    private void Depart(PendingOperation operation)
    {
        operation.Place = Place;
        _out++;
        _writesOut += operation.Operation!.IsWrite ? 1 : 0;
    }

    private void Return(PendingOperation operation)
    {
        if (operation.Place is not null)
        {
            operation.Place = null;
            _writesOut -= operation.Operation!.IsWrite ? 1 : 0;
            _firstRefused = --_out == 0 ? 0 : _firstRefused;
        }
    }
}
