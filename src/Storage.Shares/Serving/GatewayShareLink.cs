using Storage.Files;
using Storage.Gateway;
using Storage.Nfs;
using Storage.Reactor;

namespace Storage.Shares;

/// <summary>A front's link to a share. It is a client of the share's <see cref="ShareHost"/> in its own gateway, so
/// that gateway watches the owner, and takes over when that is gone. Calls go to the host's loop, or straight to the
/// gateway that owns the share.</summary>
internal sealed class GatewayShareLink : IShareLink
{
    private readonly ShareLoop _near;
    private readonly RelayRequest _grant;
    private readonly TaskCompletionSource _reached = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Task _attached;
    private GatewayLoop? _home; // null if the share's loop is the front's
    private HostSide? _far;
    private RpcCaller? _remote;

    public GatewayShareLink(ShareLoop near, RelayRequest grant)
    {
        (_near, _grant) = (near, grant);
        (_attached = AttachAsync()).Watch();
    }

    public Task Reached => _reached.Task;

    public bool IsOpen { get; private set; } = true;

    public ValueTask CallAsync(BufferSegment call, XdrWriter reply) =>
        !IsOpen ? throw new ShareStoppedException("the share changes hands")
        : _remote is not null ? _remote.CallAsync(call, reply)
        : _home is null ? _far!.HandleAsync(call, reply)
        : new(OnHomeAsync(() => _far!.HandleAsync(call, reply).AsTask()));

    public void Close()
    {
        if (IsOpen)
        {
            IsOpen = false;
            _remote?.Close();
            DetachAsync(hasWaitedInVain: _reached.TrySetResult()).Watch();
        }
    }

    private async Task AttachAsync()
    {
        await Task.Yield();
        using VolumeHome? home = _near.Core.Loop?.All.Claim(_grant.Share);
        try
        {
            _home = home is null || home.Number == _near.Core.Loop!.Number ? null : await home.GetLoopAsync();
            await OnHomeAsync(() =>
            {
                _far = new HostSide(this, _home is null ? _near : _near.Server.On(_home));
                _far.Attach();
                return Task.CompletedTask;
            });
        }
        catch (Exception e) when (e is IOException or ShareStoppedException)
        {
            _near.Options.ConnectionFailed(_grant.Host, e.Message);
            Close();
        }
    }

    private async Task DetachAsync(bool hasWaitedInVain)
    {
        await Task.Yield();
        await _attached;
        try
        {
            await OnHomeAsync(() =>
            {
                _far?.Detach(hasWaitedInVain);
                return Task.CompletedTask;
            });
        }
        catch (ShareStoppedException)
        {
            // The gateway ends, and that loop has ended with its hosts.
        }
    }

    private async Task OnHomeAsync(Func<Task> work)
    {
        try
        {
            await (_home is null ? work() : _home.Thread.InvokeAsync(work));
        }
        catch (ObjectDisposedException)
        {
            throw new ShareStoppedException("the gateway ends");
        }
    }

    // The host has named another gateway, or null for none.
    private void Follow(string? holder)
    {
        if (Reached.IsCompleted)
        {
            Close();
            return;
        }

        _remote?.Close();
        if ((_remote = holder is null ? null : new RpcCaller(Close)) is { } caller)
        {
            DialAsync(caller, holder!).Watch();
        }
    }

    private async Task DialAsync(RpcCaller caller, string holder)
    {
        await _near.DialAsync(holder, _grant, caller, isWanted: () => IsOpen && _remote == caller);
        _ = _remote == caller && _reached.TrySetResult();
    }

    /// <summary>The part that lives on the share's loop.</summary>
    private sealed class HostSide(GatewayShareLink link, ShareLoop owner) : IShareClient
    {
        private readonly TimeSpan _attachedAt = owner.Loop.Now;
        private ShareHost? _host;
        private ShareTenure? _tenure;
        private NfsConnection? _connection;

        public bool IsRelayed => false;

        public ShareGrant Grant { get; } = ShareGrant.Of(link._grant);

        public void Attach()
        {
            if ((_host = owner.TryGetHost(link._grant.Share)) is null)
            {
                Close();
            }

            _host?.Attach(this);
        }

        public void Detach(bool hasWaitedInVain)
        {
            if (hasWaitedInVain && owner.Loop.Now - _attachedAt > ShareLoop.StallPeriod / 2)
            {
                _host?.NoteWaiting();
            }

            _connection?.OnClosed();
            _host?.Detach(this);
        }

        public ValueTask HandleAsync(BufferSegment call, XdrWriter reply) =>
            _tenure!.HandleAsync(call, _connection!, reply);

        public void Serve(ShareTenure tenure)
        {
            (_tenure, _connection) = (tenure, tenure.Server.Connect(Grant));
            Tell(() => link._reached.TrySetResult());
        }

        public void RelayTo(string holder) => Tell(() => link.Follow(holder));

        public bool TryWaitAgain()
        {
            Tell(() => link.Follow(null));
            return _tenure is null;
        }

        public void Close() => Tell(link.Close);

        private void Tell(Action news) => link._near.Loop.Post(static news => ((Action)news!)(), news);
    }
}
