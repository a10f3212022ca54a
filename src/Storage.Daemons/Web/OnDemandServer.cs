using System.Net.Sockets;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Hosting;

namespace Storage.Daemons.Web;

/// <summary>A web server that is built when its first caller comes, so that it costs neither memory nor time of the
/// daemon's start where nobody calls.</summary>
internal sealed class OnDemandServer : IAsyncDisposable
{
    private readonly IReadOnlyList<Socket> _sockets;
    private readonly Task<WebApplication?> _server;
    private volatile bool _isEnding;

    /// <param name="sockets">Listening sockets, at least one; they are closed with the server.</param>
    /// <param name="build">Builds the server on them.</param>
    /// <param name="warn">Told if that fails. The daemon's own work goes on.</param>
    public OnDemandServer(IReadOnlyList<Socket> sockets, Func<WebApplication> build, Action<string> warn)
    {
        _sockets = sockets;
        string places = string.Join(" and ", sockets.Select(socket => socket.LocalEndPoint));
        _server = Task.Factory.StartNew(
            () => AwaitCaller(build, failure => warn($"nothing is served on {places}: {failure}")),
            default,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default
        );
    }

    public async ValueTask DisposeAsync()
    {
        _isEnding = true;
        if (!_server.IsCompleted)
        {
            CloseSockets();
        }

        if (await _server is { } server)
        {
            await server.DisposeAsync();
        }
    }

    private WebApplication? AwaitCaller(Func<WebApplication> build, Action<Exception> failed)
    {
        try
        {
            Socket.Select(_sockets.ToList(), null, null, Timeout.InfiniteTimeSpan);
            WebApplication? server = _isEnding ? null : build();
            server?.Start();
            return server;
        }
        catch (Exception e)
        {
            CloseSockets();
            if (!_isEnding)
            {
                failed(e);
            }

            return null;
        }
    }

    private void CloseSockets()
    {
        foreach (Socket socket in _sockets)
        {
            socket.Dispose();
        }
    }
}
