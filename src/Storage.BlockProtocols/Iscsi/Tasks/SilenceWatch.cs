using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.Iscsi;

/// <summary>
/// Notices that a host has fallen silent while one of its writes is outstanding, before that host changes its path.
/// Otherwise this could happen: the write waits here for memory or for the lock; the network fails; the host repeats
/// the write on another path, and then writes newer data there; at last the first copy begins, and overwrites them.
/// No timer runs while the session has no such command.
/// </summary>
/// <param name="server">Has the clock and the timeout.</param>
/// <param name="connection">The connection to ping, and to end.</param>
/// <param name="stream">Its socket.</param>
/// <param name="hasWrites">Whether a command is outstanding that can change the volume without the host.</param>
internal sealed class SilenceWatch(
    IscsiServer server,
    IscsiConnection connection,
    IByteStream stream,
    Func<bool> hasWrites
)
{
    private const int TicksPerTimeout = 6;

    private ILoopTimer? _timer;
    private long _received;
    private long _sent;
    private bool _hadUnsent;
    private int _silentTicks;

    /// <summary>A PDU of a command has arrived.</summary>
    public void Start()
    {
        if (_timer is null)
        {
            _silentTicks = 0;
            Schedule();
        }
    }

    private void Schedule()
    {
        (_received, _sent, _hadUnsent) = (stream.BytesReceived, stream.BytesSent, stream.QueuedBytes > 0);
        _timer = server.Loop.Schedule(
            server.Options.SilenceTimeout / TicksPerTimeout,
            static watch => ((SilenceWatch)watch!).OnTick(),
            this
        );
    }

    private void OnTick()
    {
        _timer = null;
        if (connection.IsEnding || !hasWrites())
        {
            return;
        }

        // A ping may be queued behind much data. A full socket that takes more proves as well that the host is there.
        bool wasHeard = stream.BytesReceived != _received || (_hadUnsent && stream.BytesSent != _sent);
        _silentTicks = wasHeard ? 0 : _silentTicks + 1;

        // The silence has begun up to one tick before the first that was counted.
        if (_silentTicks == TicksPerTimeout - 1)
        {
            connection.Fail("the host has fallen silent while its writes were outstanding");
            return;
        }

        Schedule(); // before the ping, which would look like data that the socket has not taken
        if (_silentTicks == 1)
        {
            connection.Ping();
        }
    }
}
