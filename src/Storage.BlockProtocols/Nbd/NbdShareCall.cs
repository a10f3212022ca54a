using System.Buffers.Binary;
using System.Net;
using System.Text;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Security.Tls;
using static Storage.Nbd.NbdProtocol;

namespace Storage.Nbd;

/// <summary>Connects a relay to a gateway for one client of a share. It uses NBD's port and handshake, because those
/// have TLS and the cluster's identities, and need no further port on any gateway.</summary>
public sealed class NbdShareCall : IStreamHandler
{
    private const int GreetingLength = 18;
    private const int ReplyLength = 20;
    private const int LongestMessage = 4096;
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(3);

    private readonly TaskCompletionSource _connected = new();
    private readonly byte[] _request;
    private readonly TlsLayer? _tls;
    private readonly IStreamHandler _handler;
    private bool _isGreeted;

    private NbdShareCall(RelayRequest request, TlsLayer? tls, IStreamHandler handler) =>
        (_request, _tls, _handler) = (request.Encode(), tls, handler);

    /// <summary>Connects; on the loop.</summary>
    /// <param name="loop">The loop.</param>
    /// <param name="gateway">The gateway.</param>
    /// <param name="request">The share and the client.</param>
    /// <param name="identity">Whom the relay proves to be; null for plain text.</param>
    /// <param name="handler">Gets the stream if the gateway accepts, and hears of nothing otherwise.</param>
    /// <exception cref="NotAllowedException">The gateway has refused.</exception>
    /// <exception cref="IOException">The gateway cannot be reached, or has not answered within 3 s.</exception>
    public static async Task ConnectAsync(
        ReactorLoop loop,
        GatewayRecord gateway,
        RelayRequest request,
        TlsContext? identity,
        IStreamHandler handler
    )
    {
        var failure = new IOException($"gateway {gateway.Name} names no address");
        foreach (IPEndPoint address in AddressesOf(gateway))
        {
            var call = new NbdShareCall(
                request,
                identity is null ? null : new TlsLayer(loop, identity, StreamOptions.Default),
                handler
            );
            StreamSocket socket = StreamSocket.Connect(loop, address, call);
            ILoopTimer deadline = loop.Schedule(s_patience, static socket => ((StreamSocket)socket!).Close(), socket);
            try
            {
                await call._connected.Task;
                return;
            }
            catch (IOException e) when (e is not NotAllowedException)
            {
                failure = e;
            }
            finally
            {
                deadline.Cancel();
            }
        }

        throw failure;
    }

    /// <summary>Connects to the gateway that holds locks under a name, as the other overload does. A tenant can write
    /// any holder into its volume's lock, so the address comes from the map.</summary>
    /// <exception cref="IOException">There is no such gateway, or it refuses or does not answer.</exception>
    public static Task ConnectAsync(
        ReactorLoop loop,
        ClusterMap map,
        string holder,
        RelayRequest request,
        TlsContext? identity,
        IStreamHandler handler
    ) =>
        ConnectAsync(
            loop,
            GatewayRecord.AllOf(map).FirstOrDefault(one => one.ServesShares && one.Portals!.OpenerName == holder)
                ?? throw new IOException("the cluster map knows no such gateway"),
            request,
            identity,
            handler
        );

    /// <summary>Where a gateway's port for NBD may be reached: where it listens, and at the address that its portals
    /// announce, as behind a NAT. A gateway on loopback is reached nowhere else.</summary>
    public static IEnumerable<IPEndPoint> AddressesOf(GatewayRecord gateway) =>
        !IPEndPoint.TryParse(gateway.Address, out IPEndPoint? listening) ? []
        : IPAddress.IsLoopback(listening.Address) ? [listening]
        : new[] { gateway.Address, gateway.Portals?.Nvme, gateway.Portals?.Iscsi }
            .Select(text => IPEndPoint.TryParse(text ?? "", out IPEndPoint? portal) ? portal.Address : IPAddress.Any)
            .Except([IPAddress.Any, IPAddress.IPv6Any])
            .Select(address => new IPEndPoint(address, listening.Port));

    /// <inheritdoc/>
    public void OnConnected(IByteStream stream)
    {
        // The server's greeting changes nothing of what is said, so it all goes out at once.
        if (stream is StreamSocket)
        {
            stream.Send([0, 0, 0, (byte)(HandshakeFlags.FixedNewstyle | HandshakeFlags.NoZeroes)]);
        }

        bool startsTls = _tls is not null && stream is StreamSocket;
        byte[] option = [.. new byte[OptionHeaderLength], .. startsTls ? [] : _request];
        BinaryPrimitives.WriteUInt64BigEndian(option, OptionMagic);
        BinaryPrimitives.WriteUInt32BigEndian(
            option.AsSpan(8),
            (uint)(startsTls ? NbdOption.StartTls : NbdOption.Share)
        );
        BinaryPrimitives.WriteInt32BigEndian(option.AsSpan(12), option.Length - OptionHeaderLength);
        stream.Send(option);
    }

    /// <inheritdoc/>
    public int OnReceived(IByteStream stream, BufferSegment data)
    {
        if (!_isGreeted)
        {
            _isGreeted = data.Length >= GreetingLength;
            return _isGreeted ? GreetingLength : 0;
        }

        int length =
            data.Length < ReplyLength
                ? 0
                : (int)Math.Min(BinaryPrimitives.ReadUInt32BigEndian(data.Span[16..]), LongestMessage);
        if (data.Length < ReplyLength + length)
        {
            return 0;
        }

        var reply = (NbdOptionReply)BinaryPrimitives.ReadUInt32BigEndian(data.Span[12..]);
        if (reply != NbdOptionReply.Ack)
        {
            string message = Encoding.UTF8.GetString(data.Span.Slice(ReplyLength, length));
            stream.Close();
            _connected.TrySetException(
                reply == NbdOptionReply.Unsupported
                    ? new IOException("the gateway serves no shares")
                    : new NotAllowedException(message)
            );
        }
        else if (_tls is not null && stream is StreamSocket socket)
        {
            socket.HandTo((IStreamHandler)_tls.Connect(_ => socket, this));
        }
        else
        {
            HandOver(stream, _handler);
            _connected.TrySetResult();
        }

        return ReplyLength + length;
    }

    /// <inheritdoc/>
    public void OnPayload(IByteStream stream, BufferSegment payload) { }

    /// <inheritdoc/>
    public void OnWritable(IByteStream stream) { }

    /// <inheritdoc/>
    public void OnClosed(IByteStream stream, IoError error) =>
        _connected.TrySetException(
            new IOException((stream as TlsStream)?.Failure ?? $"the gateway does not answer ({error})")
        );

    /// <summary>Gives a socket, or TLS on it, another handler.</summary>
    internal static void HandOver(IByteStream stream, IStreamHandler handler)
    {
        if (stream is TlsStream tls)
        {
            tls.HandTo(handler);
        }
        else
        {
            ((StreamSocket)stream).HandTo(handler);
        }
    }
}
