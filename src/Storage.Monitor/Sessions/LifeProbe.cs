using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Monitor.Sessions;

/// <summary>Dials an address to find out which process answers there.</summary>
internal sealed class LifeProbe : IConnectionHandler
{
    // A dead process refuses at once. Only a dead machine and a frozen process take this long.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(3);

    private readonly MonitorContext _context;
    private readonly IConnection _connection;
    private readonly ILoopTimer _timer;
    private Action<IConnection?>? _ended;

    private LifeProbe(MonitorContext context, NodeAddress address, Action<IConnection?> ended)
    {
        (_context, _ended) = (context, ended);
        _timer = context.Loop.Schedule(s_patience, static probe => ((LifeProbe)probe!)._connection.Close(), this);
        _connection = context.Transport.Connect(address, this);
    }

    /// <summary>Begins a probe.</summary>
    /// <param name="context">The monitor's.</param>
    /// <param name="address">Where to.</param>
    /// <param name="ended">Called once, unless the monitor stops: with the connection, which is closed afterwards, or
    /// with null if nobody has answered.</param>
    public static void Start(MonitorContext context, NodeAddress address, Action<IConnection?> ended) =>
        _ = new LifeProbe(context, address, ended);

    // What the caller sends needs its time to leave, so only the timer closes the connection.
    public void OnOpened(IConnection connection) => End(connection);

    public void OnMessage(IConnection connection, in Message message) { }

    public void OnDrained(IConnection connection) { }

    public void OnClosed(IConnection connection, CloseReason reason)
    {
        _timer.Cancel();
        End(null);
    }

    private void End(IConnection? connection)
    {
        (Action<IConnection?>? ended, _ended) = (_ended, null);
        if (!_context.IsStopped)
        {
            ended?.Invoke(connection);
        }
    }
}
