using System.Net;
using System.Net.Sockets;
using Storage.Nfs;

namespace Storage.Daemons.Gateways;

/// <summary>Connects a TCP and a UDP port to a <see cref="Portmapper"/>. Clients ask it only when they mount, so it
/// runs on the thread pool and takes nothing from the gateway's loops.</summary>
internal sealed class PortmapListener : IAsyncDisposable
{
    /// <summary>A further connection displaces the oldest one.</summary>
    public const int MostConnections = 256;

    private static readonly TimeSpan s_longestConnection = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_afterFailure = TimeSpan.FromMilliseconds(100);

    private readonly Portmapper _portmapper;
    private readonly Action<string> _warn;
    private readonly Socket _streams;
    private readonly Socket _datagrams;
    private readonly CancellationTokenSource _ending = new();
    private readonly List<(Socket Socket, Task Served)> _connections = [];
    private readonly Task _running;

    /// <summary>Listens at once.</summary>
    /// <param name="at">Where it listens.</param>
    /// <param name="portmapper">Answers the calls.</param>
    /// <param name="warn">Is told of failures that are not a client's; it has to limit their rate.</param>
    /// <exception cref="SocketException">One of the ports is taken, or this process may not have it.</exception>
    public PortmapListener(IPEndPoint at, Portmapper portmapper, Action<string> warn)
    {
        (_portmapper, _warn) = (portmapper, warn);
        _streams = Bind(at, SocketType.Stream);
        try
        {
            _streams.Listen();
            _datagrams = Bind(at, SocketType.Dgram);
        }
        catch
        {
            _streams.Dispose();
            throw;
        }

        _running = Task.WhenAll(Task.Run(() => RepeatAsync(AcceptAsync)), Task.Run(() => RepeatAsync(ReceiveAsync)));
    }

    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync();
        await _running;
        await Task.WhenAll(_connections.Select(one => one.Served));
        _streams.Dispose();
        _datagrams.Dispose();
        _ending.Dispose();
    }

    private static Socket Bind(IPEndPoint at, SocketType type)
    {
        var socket = new Socket(at.AddressFamily, type, ProtocolType.Unspecified);
        try
        {
            bool isDual = at.Address.Equals(IPAddress.IPv6Any);
            if (isDual)
            {
                socket.DualMode = true;
            }

            // Without this, a datagram that arrives before the first receive would not tell where it was sent.
            if (type == SocketType.Dgram && (isDual || at.AddressFamily == AddressFamily.InterNetwork))
            {
                socket.SetSocketOption(SocketOptionLevel.IP, SocketOptionName.PacketInformation, true);
            }

            if (type == SocketType.Dgram && at.AddressFamily == AddressFamily.InterNetworkV6)
            {
                socket.SetSocketOption(SocketOptionLevel.IPv6, SocketOptionName.PacketInformation, true);
            }

            socket.Bind(at);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    private async Task RepeatAsync(Func<Task> step)
    {
        while (!_ending.IsCancellationRequested)
        {
            try
            {
                await step();
            }
            catch (OperationCanceledException)
            {
                return;
            }
            catch (SocketException e)
            {
                _warn($"the portmapper has missed a client: {e.Message}");
                await Task.Delay(s_afterFailure);
            }
        }
    }

    private async Task ReceiveAsync()
    {
        byte[] call = new byte[Portmapper.LongestCall];
        SocketReceiveMessageFromResult got = await _datagrams.ReceiveMessageFromAsync(
            call,
            _datagrams.LocalEndPoint!, // only its family counts
            _ending.Token
        );
        if (
            got.PacketInformation.Address is { } local
            && await _portmapper.AnswerAsync(call.AsMemory(0, got.ReceivedBytes), local, isTcp: false) is { } reply
        )
        {
            DatagramReply.Send(_datagrams, reply, local, got.RemoteEndPoint);
        }
    }

    private async Task AcceptAsync()
    {
        Socket client = await _streams.AcceptAsync(_ending.Token);
        _connections.RemoveAll(one => one.Served.IsCompletedSuccessfully);
        if (_connections.Count >= MostConnections)
        {
            _connections[0].Socket.Dispose();
            await _connections[0].Served;
            _connections.RemoveAt(0);
        }

        _connections.Add((client, Task.Run(() => ServeAsync(client))));
    }

    private async Task ServeAsync(Socket client)
    {
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(_ending.Token);
        patience.CancelAfter(s_longestConnection);
        try
        {
            IPAddress local = ((IPEndPoint)client.LocalEndPoint!).Address;
            await using var stream = new NetworkStream(client);
            while (
                await _portmapper.AnswerAsync(await RpcRecords.ReadAsync(stream, patience.Token), local, isTcp: true)
                    is { } reply
            )
            {
                await RpcRecords.WriteAsync(stream, reply, patience.Token);
            }
        }
        catch (Exception e)
            when (e is IOException or SocketException or OperationCanceledException or ObjectDisposedException)
        {
            // The client has left, stood still, sent no call, or was displaced. Each of these only ends its connection.
        }
        finally
        {
            client.Dispose();
        }
    }
}
