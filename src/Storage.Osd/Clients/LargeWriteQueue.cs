using System.Runtime.InteropServices;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>
/// Where clients' large writes wait, in the order of arrival, while the <see cref="LargeWriteWindow"/> is full or the
/// <see cref="BacklogPace"/> forbids them. Once a write is in its PG's log, everything behind it waits for it: in that
/// PG, on the connections to the other members, in their journals and in their disks. Here it holds up only later
/// operations on its own object.
/// </summary>
internal sealed class LargeWriteQueue
{
    private const int LargeWritesInLeastWindow = 16;

    // A write whose PG does not serve must not keep the window shut. It counts only for as long as it would take at
    // this rate, which is therefore the least that large writes get of each primary. A disk also takes the
    // copies of other primaries, so the rate has to be well below a third of what a hard disk writes.
    private const double LeastBytesPerSecond = 10 << 20;
    private static readonly TimeSpan s_leastTurn = TimeSpan.FromMilliseconds(10);

    private readonly OsdState _state;
    private readonly LargeWriteWindow _window;
    private readonly Action<ClientOperation> _route;
    private readonly Queue<ClientOperation> _waiting = new();
    private readonly Dictionary<ObjectId, int> _waitingByObject = [];
    private readonly List<(ClientOperation Write, TimeSpan Until)> _counted = [];
    private long _countedBytes;
    private ILoopTimer? _timer;
    private bool _isReleaseDue;

    /// <summary>An empty queue.</summary>
    /// <param name="state">The OSD's.</param>
    /// <param name="route">Takes an operation that has waited.</param>
    public LargeWriteQueue(OsdState state, Action<ClientOperation> route)
    {
        (_state, _route) = (state, route);
        _window = new LargeWriteWindow(LargeWritesInLeastWindow * (long)state.Options.LargeWriteBytes);
    }

    /// <summary>Lets an operation that has just arrived pass, or keeps it until its turn.</summary>
    /// <returns>True if the caller goes on with it.</returns>
    public bool TryPass(ClientOperation operation)
    {
        if (operation.IsMover)
        {
            return true; // a move has had its turn where it began
        }

        bool isLarge = IsLarge(operation);
        if (!isLarge && operation.IsWrite)
        {
            _window.OnSmallArrived(operation.Arrived);
        }

        bool passes = isLarge
            ? _waiting.Count == 0 && TryCount(operation)
            : _waiting.Count == 0 || !_waitingByObject.ContainsKey(operation.Object);
        if (!passes)
        {
            _state.Counters.DelayedLargeWrites += isLarge ? 1 : 0;
            operation.WaitsForWindow = true;
            _waiting.Enqueue(operation);
            CollectionsMarshal.GetValueRefOrAddDefault(_waitingByObject, operation.Object, out _)++;
            ArmTimer();
        }

        return passes;
    }

    /// <summary>An operation was answered with success after so long.</summary>
    public void OnServed(ClientOperation operation, TimeSpan took)
    {
        if (operation.IsWrite && !operation.IsMover && !IsLarge(operation))
        {
            _window.OnSmallWritten(operation.Arrived + took, took, isWindowFull: _waiting.Count > 0);
        }
    }

    /// <summary>An operation is over, answered or not.</summary>
    public void OnEnded(ClientOperation operation)
    {
        if (!IsLarge(operation))
        {
            return;
        }

        for (int i = 0; i < _counted.Count; i++)
        {
            if (ReferenceEquals(_counted[i].Write, operation))
            {
                Uncount(i);
                ReleaseSoon();
                return;
            }
        }
    }

    /// <summary>Takes the operations of one connection out, or all of them; the caller ends them.</summary>
    public List<ClientOperation> Withdraw(IConnection? connection)
    {
        List<ClientOperation> gone = [];
        for (int left = _waiting.Count; left > 0; left--)
        {
            if (connection is null || ReferenceEquals(_waiting.Peek().Connection, connection))
            {
                gone.Add(Dequeue());
            }
            else
            {
                _waiting.Enqueue(_waiting.Dequeue());
            }
        }

        ReleaseSoon();
        return gone;
    }

    private bool IsLarge(ClientOperation operation) =>
        operation.IsWrite && operation.Data.Length >= _state.Options.LargeWriteBytes;

    // A write that is larger than the window goes alone.
    private bool TryCount(ClientOperation write)
    {
        TimeSpan now = _state.Now;
        long window = _window.BytesAt(now);
        int bytes = write.Data.Length;
        if (window == long.MaxValue)
        {
            return _state.Backlogs.TryTake(write);
        }

        for (int i = _counted.Count - 1; i >= 0; i--)
        {
            if (_counted[i].Until <= now)
            {
                Uncount(i);
            }
        }

        if ((_counted.Count > 0 && _countedBytes + bytes > window) || !_state.Backlogs.TryTake(write))
        {
            return false;
        }

        TimeSpan turn = TimeSpan.FromSeconds(bytes / LeastBytesPerSecond);
        _counted.Add((write, now + (turn > s_leastTurn ? turn : s_leastTurn)));
        _countedBytes += bytes;
        return true;
    }

    private void Uncount(int index)
    {
        _countedBytes -= _counted[index].Write.Data.Length;
        _counted.RemoveAt(index);
    }

    // Not at once: the caller may be in the middle of a PG's answers.
    private void ReleaseSoon()
    {
        if (_waiting.Count > 0 && !_isReleaseDue)
        {
            _isReleaseDue = true;
            _state.Loop.Defer(static queue => ((LargeWriteQueue)queue!).Release(), this);
        }
    }

    private void Release()
    {
        _isReleaseDue = false;
        while (_state.IsRunning && _waiting.TryPeek(out ClientOperation? next) && (!IsLarge(next) || TryCount(next)))
        {
            _route(Dequeue());
        }

        ArmTimer();
    }

    private ClientOperation Dequeue()
    {
        ClientOperation operation = _waiting.Dequeue();
        operation.WaitsForWindow = false;
        if (--CollectionsMarshal.GetValueRefOrNullRef(_waitingByObject, operation.Object) == 0)
        {
            _waitingByObject.Remove(operation.Object);
        }

        return operation;
    }

    // For when no write ends: a turn runs out, the small writes stop, or the pace allows the next one.
    private void ArmTimer()
    {
        if (_timer is null && _waiting.Count > 0 && _state.IsRunning)
        {
            _timer = _state.Loop.Schedule(s_leastTurn, static queue => ((LargeWriteQueue)queue!).OnTimer(), this);
        }
    }

    private void OnTimer()
    {
        _timer = null;
        Release();
    }
}
