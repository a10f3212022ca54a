using Storage.Invariants;
using Storage.Reactor.Descriptors;

namespace Storage.Vhost;

/// <summary>One queue of a guest's disk: which request is next, which are in flight, and when the guest is interrupted.
/// A request is known by its <i>head</i>, the number of its first descriptor.</summary>
/// <remarks>Requests end in any order, but the guest gets their answers in the order of the available ring. So the
/// used index alone says where the next gateway resumes. Nothing but the rings is left when QEMU migrates or saves a
/// guest whose gateway is dead.</remarks>
internal sealed class VirtQueue(int number, GuestMemory memory) : IDisposable
{
    private readonly Queue<ushort> _inFlight = []; // the available ring from _used up to NextAvailable
    private readonly Queue<ushort> _repeated = []; // in flight, and to be started again before new ones
    private readonly List<ushort> _postponed = [];
    private SplitRing? _ring; // null while it is stopped or broken
    private Taken[] _requests = []; // by head
    private EventDescriptor? _kick;
    private EventDescriptor? _call;
    private bool _hasEventIndex;
    private int? _leftToTake; // null unless it is stopping
    private int _leftovers; // offered before the start, and not taken yet
    private ushort _used;
    private ushort _notified;

    public int Number => number;

    /// <summary>The ring's entries, a power of two.</summary>
    public int Size { get; set; } = 1;

    public RingAddresses Addresses { get; set; }

    /// <summary>The index of the next request in the available ring.</summary>
    public ushort NextAvailable { get; set; }

    /// <summary>New requests are taken. That is so from the start, because some releases of QEMU never say it.
    /// </summary>
    public bool IsEnabled { get; set; } = true;

    public bool IsStarted => _kick is not null;

    /// <summary>It has started, and is neither broken nor stopping.</summary>
    public bool IsServed => _ring is not null && _leftToTake is null;

    /// <summary>It stands in its disk's line of queues that may have requests.</summary>
    public bool IsInLine { get; set; }

    /// <summary>The requests that were taken, and that the volume works on.</summary>
    public int Active { get; private set; }

    public bool IsIdle => Active + _repeated.Count + _postponed.Count == 0 && _leftToTake is not > 0;

    public bool HasPostponed => _postponed.Count > 0;

    /// <summary>The number of answers that the guest has been given; it wraps around.</summary>
    public ushort Answered => _used;

    /// <summary>Some <see cref="IsLeftover"/> request has no answer yet. They are always the oldest ones.</summary>
    public bool HasLeftovers =>
        _leftovers > 0 || (_inFlight.TryPeek(out ushort oldest) && _requests[oldest].IsLeftover);

    public bool HasAnswersToTell => _used != _notified;

    /// <summary>Takes over the descriptor that interrupts the guest; null if the guest polls.</summary>
    public void SetCall(EventDescriptor? call)
    {
        _call?.Dispose();
        _call = call;
        if (IsStarted)
        {
            _call?.Signal(); // the last interrupt may have gone to the old one
        }
    }

    /// <summary>Takes over the descriptor by which the guest kicks, and starts unless it has started.</summary>
    /// <exception cref="BrokenRingException">The ring cannot be used.</exception>
    public void Start(EventDescriptor kick, bool hasEventIndex)
    {
        bool wasStarted = IsStarted;
        _kick?.Dispose();
        _kick = kick;
        if (wasStarted)
        {
            return;
        }

        (_requests, _hasEventIndex) = (new Taken[Size], hasEventIndex);
        _ring = new SplitRing(memory, Addresses, Size);
        NextAvailable = _used = _notified = _ring.UsedIndex;
        _leftovers = Math.Min((ushort)(_ring.AvailableIndex - _used), Size);
        _call?.Signal(); // an earlier process may have died between an answer and its interrupt
    }

    /// <summary>Finds the ring again after the memory or the addresses have changed.</summary>
    /// <exception cref="BrokenRingException">It is gone.</exception>
    public void FindRingAgain() => _ring = _ring is null ? null : new SplitRing(memory, Addresses, Size);

    /// <summary>Reads the next request without taking it. If there is none, the guest will kick for the next one.
    /// </summary>
    /// <exception cref="BrokenRingException">The guest has broken a rule.</exception>
    public bool TryPeek(GuestBuffers readable, GuestBuffers writable, out ushort head)
    {
        bool isNew = !_repeated.TryPeek(out head);
        bool takesNew = _leftToTake is { } left ? left > 0 : IsEnabled;
        if (_ring is null || (isNew && !(takesNew && HasNew(_ring))))
        {
            _leftToTake = _leftToTake is null ? null : 0;
            return false;
        }

        head = isNew ? _ring.HeadAt(NextAvailable) : head;
        _ring.ReadChain(head, readable, writable);
        SplitRing.Require(!isNew || !_requests[head].IsInFlight, "a request was offered again before its answer");
        return true;
    }

    /// <summary>Takes the request that <see cref="TryPeek"/> has just given.</summary>
    public void Take(ushort head)
    {
        Active++;
        if (!_repeated.TryDequeue(out _))
        {
            _inFlight.Enqueue(head);
            _requests[head].IsInFlight = true;
            if (_leftovers > 0)
            {
                _leftovers--;
                _requests[head].IsLeftover = true;
            }

            NextAvailable++;
            _leftToTake--;
        }
    }

    /// <summary>Whether a request in flight was offered before the queue started, or started over.</summary>
    public bool IsLeftover(ushort head) => _requests[head].IsLeftover;

    /// <summary>Gives a request back to the guest once all earlier ones have ended; <see cref="Interrupt"/> has to
    /// follow.</summary>
    /// <param name="head">The request.</param>
    /// <param name="written">The bytes that were written to its buffers.</param>
    public void Answer(ushort head, uint written)
    {
        Invariant.Holds(--Active >= 0);
        _requests[head].Written = written;
        while (_inFlight.TryPeek(out ushort oldest) && _requests[oldest].Written is { } bytes)
        {
            _ring!.Publish(_used++, oldest, bytes);
            _requests[_inFlight.Dequeue()] = default;
        }
    }

    /// <summary>Interrupts the guest, if it has asked for that after one of the answers since the last call.</summary>
    public void Interrupt()
    {
        // The guest writes its wish and then looks for answers. With a fence on both sides, one sees the other.
        Interlocked.MemoryBarrier();
        ushort answers = (ushort)(_used - _notified);
        if (
            _ring is not null
            && answers > 0
            && (_hasEventIndex ? (ushort)(_ring.UsedEvent - _notified) < answers : _ring.WantsInterrupts)
        )
        {
            _call?.Signal();
        }

        _notified = _used;
    }

    /// <summary>Leaves a request unanswered until <see cref="RepeatPostponed"/>.</summary>
    public void Postpone(ushort head)
    {
        Invariant.Holds(--Active >= 0);
        if (_ring is not null)
        {
            _postponed.Add(head);
        }
    }

    /// <summary>Does nothing until the last round has been taken, so that new requests have their turn in between.
    /// </summary>
    public void RepeatPostponed()
    {
        if (_repeated.Count == 0)
        {
            _postponed.ForEach(_repeated.Enqueue);
            _postponed.Clear();
        }
    }

    /// <summary>Starts over with all requests in flight. Whoever has taken them will not answer them.</summary>
    public void RepeatAll()
    {
        Active = 0;
        _postponed.Clear();
        _repeated.Clear();
        foreach (ushort head in _inFlight)
        {
            _requests[head] = new Taken(IsInFlight: true, IsLeftover: true, Written: null);
            _repeated.Enqueue(head);
        }
    }

    /// <summary>Leaves the ring alone until the queue is stopped and started again.</summary>
    public void Break()
    {
        (_ring, _leftToTake) = (null, null);
        _inFlight.Clear();
        _postponed.Clear();
        _repeated.Clear();
    }

    /// <summary>Lets it become <see cref="IsIdle"/>.</summary>
    /// <param name="takesOffered">Also serve what the ring holds now. Otherwise both ends of a migration have
    /// these requests, and the <see cref="LeftoverGuard"/> has to decide.</param>
    public void BeginToStop(bool takesOffered) =>
        _leftToTake = takesOffered && _ring is not null ? (ushort)(_ring.AvailableIndex - NextAvailable) : 0;

    public void Stop()
    {
        Interrupt();
        Break();
        _kick?.Dispose();
        (_kick, _leftovers) = (null, 0);
    }

    public void Dispose()
    {
        Break();
        Stop();
        SetCall(null);
    }

    private bool HasNew(SplitRing ring)
    {
        ushort count = (ushort)(ring.AvailableIndex - NextAvailable);
        if (count == 0 && _hasEventIndex)
        {
            // A request that comes before the guest sees this wish brings no kick, so the ring is read once more.
            ring.SetAvailableEvent(NextAvailable);
            Interlocked.MemoryBarrier();
            count = (ushort)(ring.AvailableIndex - NextAvailable);
        }

        SplitRing.Require(count <= Size, "its ring offers more requests than it can hold");
        return count > 0;
    }

    // Written is null until the request has ended.
    private record struct Taken(bool IsInFlight, bool IsLeftover, uint? Written);
}
