using Storage.Cluster;
using Storage.Reactor;

namespace Storage.Messaging.Links;

/// <summary>
/// Tests the link to one daemon, which echoes probes on two connections of their own. Time alone cannot tell a bad link
/// from a busy machine, but order can. While a large probe is out, small ones are sent after it on the other
/// connection. If two of them come back in turn, both processes have run and have read their sockets, and so the large
/// probe has <em>stalled</em> in the network.
/// </summary>
internal sealed class LinkProbe(IEventLoop loop, ITransport transport, EntityKind kind, ulong id, NodeAddress address)
    : IConnectionHandler
{
    // Seconds in which a probe has stalled. A connection may merely wait for TCP to repeat what a past fault has
    // dropped, so a new one has to stall too before the link counts as blocked.
    private const int RedialAfter = 2;
    private const int BlockedAfter = 5;

    // Seconds without any answer. After the second figure, what was known of the link is dropped and it is redialled.
    private const int SilentAfter = 4;
    private const int ForgottenAfter = 11;

    // Stalls among the last 128 probes.
    private const int LossyFrom = 8;
    private const int SoundFrom = 2;

    // Probes in a row without a stall, about six seconds of them.
    private const int RecoveringAfter = 24;

    // More than a jumbo frame, and less than TCP sends without waiting for an acknowledgement.
    private static readonly byte[] s_largeProbe = new byte[10_000];

    // Twice this is less than the 200 ms that TCP waits before it repeats a lost packet.
    private static readonly TimeSpan s_headStart = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan s_inDoubt = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan s_shortestLoss = TimeSpan.FromSeconds(8);

    private IConnection? _large;
    private IConnection? _small;
    private ILoopTimer? _timer;
    private bool _isLargeOpen;
    private bool _isSmallOpen;
    private bool _isLargeOut;
    private bool _isSmallOut;
    private bool _isSmallLater; // the small probe that is out was sent after the large one
    private int _overtaken;
    private int _stalledSeconds;
    private int _silentSeconds;
    private bool _hasStalled;
    private UInt128 _stalls; // a bit for each large probe, the newest one lowest
    private TimeSpan _inDoubtSince;
    private bool _isLossy;

    public NodeAddress Address => address;

    /// <summary>The ticks since the last answer, or in which a large probe has stalled.</summary>
    public int UselessSeconds => Math.Max(_silentSeconds, _stalledSeconds);

    public LinkCondition Condition =>
        _stalledSeconds >= BlockedAfter ? LinkCondition.Blocked
        : _isLossy && UInt128.TrailingZeroCount(_stalls) >= RecoveringAfter ? LinkCondition.Recovering
        : _isLossy ? LinkCondition.Lossy
        : _silentSeconds > SilentAfter ? LinkCondition.Silent
        : LinkCondition.Sound;

    /// <summary>Called once a second.</summary>
    public void Tick()
    {
        if (++_silentSeconds % ForgottenAfter == 0)
        {
            Close();
            (_stalls, _isLossy) = (0, false);
        }

        if (_overtaken >= 2)
        {
            _overtaken = 0;
            if (++_stalledSeconds % RedialAfter == 0)
            {
                _isLargeOpen = false;
                Drop(ref _large);
            }
        }

        _large ??= transport.ConnectForProbes(address, this);
        _small ??= transport.ConnectForProbes(address, this);
        if (_timer is null)
        {
            Step();
        }
    }

    /// <summary>Ends both connections. The next tick makes new ones.</summary>
    public void Close()
    {
        _isLargeOpen = _isSmallOpen = _isSmallOut = false;
        EndLargeProbe();
        Drop(ref _large);
        Drop(ref _small);
    }

    public void OnOpened(IConnection connection)
    {
        if ((connection.Peer.Kind, connection.Peer.Id) != (kind, id) || connection.Peer.Level < FormatLevel.SickDisks)
        {
            connection.Close();
        }
        else if (connection == _small)
        {
            _isSmallOpen = true;
            SendSmall(); // tells the peer what the connection is for
        }
        else if (connection == _large)
        {
            _isLargeOpen = true;
            SendLarge();
        }
    }

    public void OnMessage(IConnection connection, in Message message)
    {
        _silentSeconds = 0;
        if (connection == _large && _isLargeOut)
        {
            Record(_hasStalled);
            EndLargeProbe();
            if (_stalls != 0)
            {
                StepAfter(s_inDoubt);
            }
        }
        else if (connection == _small)
        {
            _isSmallOut = false;
            _overtaken += _isSmallLater ? 1 : 0;
            _hasStalled |= _overtaken >= 2;
            if (_isLargeOut && _overtaken < 2)
            {
                StepAfter(s_headStart);
            }
        }
    }

    public void OnDrained(IConnection connection) { }

    public void OnClosed(IConnection connection, CloseReason reason)
    {
        if (connection == _large || connection == _small)
        {
            Close();
        }
    }

    private static void Drop(ref IConnection? connection)
    {
        IConnection? dropped = connection;
        connection = null;
        dropped?.Close();
    }

    private void StepAfter(TimeSpan delay)
    {
        _timer?.Cancel();
        _timer = loop.Schedule(delay, static probe => ((LinkProbe)probe!).Step(), this);
    }

    private void Step()
    {
        _timer = null;
        if (!_isLargeOut && _isLargeOpen)
        {
            SendLarge();
        }
        else if (_isLargeOut && _isSmallOpen && !_isSmallOut)
        {
            SendSmall();
        }
    }

    private void SendLarge()
    {
        _isLargeOut = true;
        _large!.Send(MessageType.LinkProbe, s_largeProbe);
        StepAfter(s_headStart);
    }

    private void SendSmall()
    {
        (_isSmallOut, _isSmallLater) = (true, _isLargeOut);
        _small!.Send(MessageType.LinkProbe, []);
    }

    private void EndLargeProbe()
    {
        _timer?.Cancel();
        _timer = null;
        _isLargeOut = _isSmallLater = _hasStalled = false;
        _overtaken = _stalledSeconds = 0;
    }

    private void Record(bool hasStalled)
    {
        _inDoubtSince = _stalls == 0 ? loop.Now : _inDoubtSince;
        _stalls = (_stalls << 1) | (hasStalled ? UInt128.One : UInt128.Zero);
        int count = (int)UInt128.PopCount(_stalls);
        _isLossy = _isLossy
            ? count > SoundFrom
            : hasStalled && count >= LossyFrom && loop.Now - _inDoubtSince >= s_shortestLoss;
    }
}
