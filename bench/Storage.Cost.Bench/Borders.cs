using System.Runtime.CompilerServices;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Cost.Bench;

// bench/cost finds the OSDs' share by names: all instructions below a method EnterOsd…, less those below LeaveOsd….

/// <summary>The loop as OSDs and their stores see it.</summary>
internal sealed class OsdLoop(IEventLoop inner) : IEventLoop
{
    private readonly Queue<(Action<object?>, object?)> _posted = [];
    private readonly Queue<(Action<object?>, object?)> _deferred = [];

    public TimeSpan Now => inner.Now;

    public TimeProvider TimeProvider => inner.TimeProvider;

    public bool IsCurrent => inner.IsCurrent;

    public void Post(Action<object?> callback, object? state)
    {
        if (!IsCurrent)
        {
            throw new InvalidOperationException("an OSD has used another thread, so the counts would not repeat");
        }

        _posted.Enqueue((callback, state));
        inner.Post(RunNext, _posted);
    }

    public void Defer(Action<object?> callback, object? state)
    {
        _deferred.Enqueue((callback, state));
        inner.Defer(RunNext, _deferred);
    }

    public ILoopTimer Schedule(TimeSpan delay, Action<object?> callback, object? state) =>
        inner.Schedule(delay, static work => EnterOsd(((Action<object?>, object?))work!), (callback, state));

    private static void RunNext(object? queue) => EnterOsd(((Queue<(Action<object?>, object?)>)queue!).Dequeue());

    [MethodImpl(MethodImplOptions.NoInlining)]
    private static void EnterOsd((Action<object?> Callback, object? State) work) => work.Callback(work.State);
}

/// <summary>Stands between a connection and its handler, and counts the messages that arrive.</summary>
internal sealed class CountedConnection(Meter meter, bool isOfOsd) : IConnection, IConnectionHandler
{
    public IConnection Inner { get; set; } = null!;

    public IConnectionHandler Handler { get; set; } = null!;

    public PeerIdentity Peer => Inner.Peer;

    public Principal Principal => Inner.Principal;

    public NodeAddress RemoteAddress => Inner.RemoteAddress;

    public bool IsAlive => Inner.IsAlive;

    public long QueuedBytes => Inner.QueuedBytes;

    public long HighWatermark => Inner.HighWatermark;

    public void Send(MessageType type, ReadOnlySpan<byte> body, BufferSegment data = default) =>
        Send(type, body, data.IsEmpty ? default : new ReadOnlySpan<BufferSegment>(in data));

    public void Send(MessageType type, ReadOnlySpan<byte> body, ReadOnlySpan<BufferSegment> data)
    {
        if (isOfOsd)
        {
            LeaveOsdToSend(type, body, data);
        }
        else
        {
            Pass(type, body, data);
        }
    }

    public void PauseReceiving() => Inner.PauseReceiving();

    public void ResumeReceiving() => Inner.ResumeReceiving();

    public void Close() => Inner.Close();

    public void OnOpened(IConnection connection) => Handler.OnOpened(this);

    public void OnMessage(IConnection connection, in Message message)
    {
        meter.Messages++;
        if (isOfOsd)
        {
            EnterOsd(in message);
        }
        else
        {
            Handler.OnMessage(this, in message);
        }
    }

    public void OnDrained(IConnection connection) => Handler.OnDrained(this);

    public void OnClosed(IConnection connection, CloseReason reason) => Handler.OnClosed(this, reason);

    [MethodImpl(MethodImplOptions.NoInlining)]
    private void EnterOsd(in Message message) => Handler.OnMessage(this, in message);

    [MethodImpl(MethodImplOptions.NoInlining)]
    private void LeaveOsdToSend(MessageType type, ReadOnlySpan<byte> body, ReadOnlySpan<BufferSegment> data) =>
        Pass(type, body, data);

    private void Pass(MessageType type, ReadOnlySpan<byte> body, ReadOnlySpan<BufferSegment> data)
    {
        Inner.Send(type, body, data);
        meter.Tls?.EndPassSoon();
    }
}
