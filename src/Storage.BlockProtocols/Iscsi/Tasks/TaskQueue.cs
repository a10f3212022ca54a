using Storage.Gateway;
using Storage.Scsi;

namespace Storage.Iscsi;

/// <summary>
/// Decides when the commands of a session have their turn: by their task attributes, and when there is memory for them.
/// A shortage of memory never stops the connection from being read, as it does in NBD. The data of earlier writes,
/// pings and aborts come behind the command that waits, and only they can free memory or keep the session alive.
/// </summary>
internal sealed class TaskQueue
{
    private const long CostPerCommand = 256;

    // What a session may have under way before a volume that holds it back, since the memory is for all.
    private const long MostHeldBack = 4 << 20;

    private readonly IscsiServer _server;
    private readonly TargetSession _session;
    private readonly ConnectionMemory _memory;
    private readonly List<IscsiTask> _waiting = [];
    private int _admitted;
    private int _admittedBarriers; // admitted tasks that are not simple; no later simple one may start
    private long _parkedBytes;

    /// <param name="server">The owner of the shared memory.</param>
    /// <param name="session">The volume.</param>
    /// <param name="onMemory">Called on the loop when memory has come that a task waits for.</param>
    public TaskQueue(IscsiServer server, TargetSession session, Action onMemory)
    {
        (_server, _session) = (server, session);
        _memory = new ConnectionMemory(
            server.Targets.Memory,
            server.Options.OwnBytesPerConnection,
            server.Options.MaxBytesPerConnection,
            () => server.Loop.Post(static action => ((Action)action!)(), onMemory)
        );
        _memory.ChargeTo(session.Info);
    }

    /// <summary>The memory of tasks that have ended, and whose answers the socket still holds.</summary>
    public long UnsentBytes { get; private set; }

    /// <summary>It holds shared memory while others wait for some.</summary>
    public bool HoldsUpOthers => _memory.HoldsUpOthers;

    /// <summary>Admits a new task at once, or lets it wait.</summary>
    /// <param name="task">A prepared task.</param>
    /// <param name="unsolicitedBytes">The data that come without being asked for, and need a buffer now.</param>
    /// <returns>False if it can neither start nor keep its data while it waits.</returns>
    public bool TryAdd(IscsiTask task, int unsolicitedBytes)
    {
        // Commands without data, such as path checks, do not wait behind those that wait for memory.
        bool isNext =
            _waiting.Count == 0
            || task.Order == TaskOrder.HeadOfQueue
            || (task.Memory == 0 && task.Order == TaskOrder.Simple && _waiting.TrueForAll(IsSimple));
        if (isNext && TryAdmit(task))
        {
            return true;
        }

        if (
            unsolicitedBytes > 0
            && _parkedBytes + unsolicitedBytes > _server.Options.OwnBytesPerConnection
            && _server.UnsolicitedBytes + unsolicitedBytes > _server.Options.MaxUnsolicitedBytes
        )
        {
            return false;
        }

        Park(task, unsolicitedBytes);
        _waiting.Insert(task.Order == TaskOrder.HeadOfQueue ? 0 : _waiting.Count, task);
        return true;
    }

    /// <summary>Admits the first task that waits, if its turn has come.</summary>
    public IscsiTask? AdmitNext()
    {
        if (_waiting.Count == 0 || _waiting[0] is var task && !TryAdmit(task))
        {
            return null;
        }

        Withdraw(task);
        return task;
    }

    /// <summary>Gives back what was lent for a task that has been aborted meanwhile.</summary>
    public void ReturnUnneeded()
    {
        if (_waiting.Count == 0 && !_memory.IsClosed)
        {
            _memory.TryTake(0);
        }
    }

    /// <summary>Takes a task out of the queue, if it is there.</summary>
    public void Withdraw(IscsiTask task)
    {
        if (_waiting.Remove(task))
        {
            Park(task, 0);
        }
    }

    /// <summary>A task has ended. Its memory counts until <see cref="Settle"/> finds its answer sent.</summary>
    public void Remove(IscsiTask task)
    {
        if (task.IsAdmitted)
        {
            _admitted--;
            _admittedBarriers -= IsSimple(task) ? 0 : 1;
            UnsentBytes += task.Cost;
        }
        else
        {
            Withdraw(task);
        }
    }

    /// <summary>Gives back the memory of answers that have left.</summary>
    /// <param name="queuedBytes">What the socket still holds.</param>
    public void Settle(long queuedBytes)
    {
        if (UnsentBytes - queuedBytes is var sent and > 0)
        {
            UnsentBytes = queuedBytes;
            _memory.Give(sent);
        }
    }

    /// <summary>No more tasks will be admitted.</summary>
    public void Close() => _memory.Close();

    private static bool IsSimple(IscsiTask task) => task.Order == TaskOrder.Simple;

    private bool TryAdmit(IscsiTask task)
    {
        bool isInOrder = task.Order switch
        {
            TaskOrder.Simple => _admittedBarriers == 0,
            TaskOrder.Ordered => _admitted == 0,
            _ => true,
        };
        long cost = task.Memory == 0 ? 0 : task.Memory + CostPerCommand;
        bool isHeldBack = _admitted > 0 && _memory.Held > MostHeldBack && _session.IsHoldingBack;
        if (!isInOrder || (cost > 0 && (isHeldBack || !_memory.TryTake(cost))))
        {
            return false;
        }

        (task.IsAdmitted, task.Cost) = (true, cost);
        _admitted++;
        _admittedBarriers += IsSimple(task) ? 0 : 1;
        return true;
    }

    private void Park(IscsiTask task, int bytes)
    {
        _parkedBytes += bytes - task.ParkedBytes;
        _server.AddUnsolicited(bytes - task.ParkedBytes);
        task.ParkedBytes = bytes;
    }
}
