using System.Net;
using System.Net.Sockets;

namespace Storage.Fuzz.Tests.Kit;

/// <summary>A TCP connection to a loopback port that sends exactly what it is given.</summary>
internal sealed class RawConnection : IDisposable
{
    /// <summary>How long a whole request may stay without an answer, also on an overloaded machine.</summary>
    public static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    private static readonly TimeSpan s_congestion = TimeSpan.FromMilliseconds(200);

    private readonly Socket _socket = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)
    {
        NoDelay = true,
        LingerState = new LingerOption(true, 0), // long runs would use up the ports otherwise
    };

    public static async Task<RawConnection> OpenAsync(int port)
    {
        var connection = new RawConnection();
        await connection._socket.ConnectAsync(IPAddress.Loopback, port);
        return connection;
    }

    /// <returns>False if the server has ended the connection.</returns>
    /// <exception cref="TimeoutException">The server takes nothing.</exception>
    public async Task<bool> SendAsync(ReadOnlyMemory<byte> bytes) =>
        await SendAsync(bytes, Patience) ?? throw new TimeoutException("the server takes no more bytes");

    /// <summary>Sends for a client that takes no answers, which the server may stop listening to.</summary>
    /// <returns>False if not all was taken.</returns>
    public async Task<bool> OfferAsync(ReadOnlyMemory<byte> bytes) => await SendAsync(bytes, s_congestion) == true;

    /// <returns>Exactly so many bytes; null if the server has ended the connection before.</returns>
    /// <exception cref="TimeoutException">The server is silent.</exception>
    public async Task<byte[]?> ReceiveAsync(int count)
    {
        var bytes = new byte[count];
        for (int at = 0, some; at < count; at += some)
        {
            if ((some = await ReceiveSomeAsync(bytes.AsMemory(at))) == 0)
            {
                return null;
            }
        }

        return bytes;
    }

    /// <returns>Bytes received; 0 if the server has ended the connection.</returns>
    /// <exception cref="TimeoutException">The server is silent.</exception>
    public async Task<int> ReceiveSomeAsync(Memory<byte> into)
    {
        using var patience = new CancellationTokenSource(Patience);
        try
        {
            return await _socket.ReceiveAsync(into, patience.Token);
        }
        catch (SocketException)
        {
            return 0;
        }
        catch (OperationCanceledException)
        {
            throw new TimeoutException("the server neither answers nor ends the connection");
        }
    }

    public void Dispose() => _socket.Dispose();

    // Null if the time is over.
    private async Task<bool?> SendAsync(ReadOnlyMemory<byte> bytes, TimeSpan limit)
    {
        using var patience = new CancellationTokenSource(limit);
        try
        {
            while (!bytes.IsEmpty)
            {
                bytes = bytes[await _socket.SendAsync(bytes, patience.Token)..];
            }

            return true;
        }
        catch (SocketException)
        {
            return false;
        }
        catch (OperationCanceledException)
        {
            return null;
        }
    }
}
