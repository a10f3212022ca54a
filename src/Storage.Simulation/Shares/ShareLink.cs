using System.Net;
using Storage.Files;
using Storage.Nfs;
using Storage.Reactor;
using Storage.Shares;
using Storage.Simulation.Processes;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Shares;

/// <summary>One connection to one life of a gateway, in the place of TCP. Its near end runs as a client or as a
/// relaying gateway. A gateway that stands still learns of the connection's end only after the calls before
/// it.</summary>
internal sealed class ShareLink : IShareClient, IShareLink
{
    private const int MostHops = 2;

    private readonly ShareModel _model;
    private readonly NodeLoop _near;
    private readonly NodeLoop _far;
    private readonly Random _draws;
    private readonly ShareGrant _grant;
    private readonly int _hops;
    private readonly TaskCompletionSource _closed = new();
    private readonly TaskCompletionSource _reached = new();

    // The far end.
    private readonly Queue<(byte[] Call, TaskCompletionSource<byte[]> Reply)> _waiting = new();
    private ShareHost? _host;
    private ShareTenure? _tenure;
    private NfsFront? _front;
    private NfsConnection? _connection;
    private ShareLink? _onward;
    private string? _holder;
    private bool _hasHungUp;

    /// <param name="gateway">The gateway, which is running.</param>
    /// <param name="near">The process of the near end.</param>
    /// <param name="model">The share.</param>
    /// <param name="draws">Draws the delays.</param>
    /// <param name="grant">What the client may do.</param>
    /// <param name="hops">The gateways that have relayed the client so far.</param>
    public ShareLink(ShareNode gateway, NodeLoop near, ShareModel model, Random draws, ShareGrant grant, int hops = 0)
    {
        (_near, _far, _model, _draws, _grant, _hops) = (near, gateway.Loop!, model, draws, grant, hops);
        _far.Post(_ => _host = gateway.Attach(this), null);
    }

    /// <summary>Connects a machine to the port that all shares have in common.</summary>
    public ShareLink(ShareNode gateway, NodeLoop near, ShareModel model, Random draws, string machine)
    {
        (_near, _far, _model, _draws, _grant) = (near, gateway.Loop!, model, draws, new(machine, false, true));
        _far.Post(_ => ConnectToFront(gateway), null);
    }

    Task IShareLink.Reached => _reached.Task;

    public bool IsRelayed => _hops > 0;

    public ShareGrant Grant => _grant;

    public bool IsOpen => !_closed.Task.IsCompleted && _far.IsAlive;

    /// <summary>Sends a call.</summary>
    /// <returns>The reply; null if the connection has ended, or was closed after waiting too long.</returns>
    public async Task<byte[]?> CallAsync(byte[] call, TimeSpan patience)
    {
        var reply = new TaskCompletionSource<byte[]>();
        _far.Schedule(DrawDelay(), _ => Receive(call, reply), null);
        using var timeout = new CancellationTokenSource();
        await Task.WhenAny(reply.Task, _closed.Task, Task.Delay(patience, _near.TimeProvider, timeout.Token));
        timeout.Cancel();
        if (reply.Task.IsCompleted)
        {
            return await reply.Task;
        }

        Close();
        return null;
    }

    /// <summary>The near end closes the connection.</summary>
    public void Close()
    {
        if (_closed.TrySetResult())
        {
            _reached.TrySetResult();
            _far.Post(_ => HangUp(), null);
        }
    }

    async ValueTask IShareLink.CallAsync(BufferSegment call, XdrWriter reply) =>
        reply.WriteFixed(
            await CallAsync(call.Span.ToArray(), TimeSpan.FromSeconds(30))
                ?? throw new ShareStoppedException("the link has ended")
        );

    void IShareClient.Serve(ShareTenure tenure)
    {
        (_tenure, _connection) = (tenure, tenure.Server.Connect(_grant));
        PassOn();
    }

    void IShareClient.RelayTo(string holder)
    {
        _holder = _hops < MostHops ? holder : null;
        PassOn();
    }

    bool IShareClient.TryWaitAgain()
    {
        _holder = null;
        if (_tenure is not null || _onward is not null)
        {
            HangUp();
        }

        return !_hasHungUp;
    }

    void IShareClient.Close() => HangUp();

    // A gateway listens once it has a map.
    private void ConnectToFront(ShareNode gateway)
    {
        _connection = (_front = gateway.Front)?.Connect(
            new FrontPeer(
                IPAddress.Loopback,
                _grant.Host,
                grant => new ShareLink(gateway, _far, _model, _draws, ShareGrant.Of(grant)),
                HangUp
            )
        );
        if (_connection is null)
        {
            HangUp();
        }
    }

    private void Receive(byte[] call, TaskCompletionSource<byte[]> reply)
    {
        _waiting.Enqueue((call, reply));
        PassOn();
    }

    private void PassOn()
    {
        if (
            !_hasHungUp
            && _onward is null
            && _model.Gateways.Find(other => other.Name == _holder) is { Loop.IsAlive: true } owner
        )
        {
            _onward = new ShareLink(owner, _far, _model, _draws, _grant, _hops + 1);
            owner.Cluster.Coverage.Count("share.relayed");
        }

        // Only a front asks, and it is in the same process.
        if (_grant.BehindFront is not null && _hops == 0 && (_connection is not null || _onward is not null))
        {
            _reached.TrySetResult();
        }

        while (
            !_hasHungUp
            && (_connection is not null || _onward is not null)
            && _waiting.TryDequeue(out (byte[] Call, TaskCompletionSource<byte[]> Reply) next)
        )
        {
            Workload.Watch(AnswerAsync(next.Call, next.Reply), _model.Failed);
        }
    }

    private async Task AnswerAsync(byte[] call, TaskCompletionSource<byte[]> reply)
    {
        if (await (_onward?.CallAsync(call, TimeSpan.FromSeconds(30)) ?? ServeAsync(call)) is { } answer)
        {
            Tell(() => reply.SetResult(answer));
        }
        else
        {
            HangUp();
        }
    }

    private Task<byte[]?> ServeAsync(byte[] call) =>
        ServeAsync(call, (record, reply) =>
            _front?.HandleAsync(record, _connection!, reply) ?? _tenure!.HandleAsync(record, _connection!, reply)
        );

    /// <summary>Has a server carry out a call; null if its outcome is unknown.</summary>
    public static async Task<byte[]?> ServeAsync(byte[] call, Func<BufferSegment, XdrWriter, ValueTask> handle)
    {
        PageBuffer record = BufferPool.Shared.Rent(call.Length);
        using var reply = new XdrWriter();
        try
        {
            call.CopyTo(record.Span);
            await handle(record.Slice(0, call.Length), reply);
            return reply.ToArray();
        }
        catch (ShareStoppedException)
        {
            return null;
        }
        finally
        {
            record.Release();
        }
    }

    private void HangUp()
    {
        if (!_hasHungUp)
        {
            Tell(() => _ = _closed.TrySetResult() && _reached.TrySetResult());
            _hasHungUp = true;
            _connection?.OnClosed();
            _onward?.Close();
            _host?.Detach(this);
        }
    }

    private void Tell(Action arrive)
    {
        if (!_hasHungUp && _far.TryAct())
        {
            _near.Schedule(DrawDelay(), _ => arrive(), null);
        }
    }

    private TimeSpan DrawDelay() => TimeSpan.FromMicroseconds(_draws.Next(50, 1000));
}
