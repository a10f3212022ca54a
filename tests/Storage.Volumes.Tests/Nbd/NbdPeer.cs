using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace Storage.Nbd.Tests;

/// <summary>An NBD client that says exactly what it is told to.</summary>
internal sealed class NbdPeer : IDisposable
{
    public const uint Structured = 8,
        Go = 7,
        Info = 6,
        SetContext = 10,
        Extended = 11,
        List = 3;
    private const ulong OptionMagic = 0x49484156454F5054;

    private readonly Socket _socket = new(SocketType.Stream, ProtocolType.Tcp)
    {
        NoDelay = true,
        ReceiveTimeout = 20_000,
        SendTimeout = 20_000,
    };

    public NbdPeer(EndPoint server)
    {
        _socket.Connect(server);
        Receive(18);
        Send([0, 0, 0, 3]);
    }

    /// <summary>How long to wait for an answer.</summary>
    public TimeSpan Patience
    {
        set => _socket.ReceiveTimeout = _socket.SendTimeout = (int)value.TotalMilliseconds;
    }

    public void Dispose() => _socket.Dispose();

    /// <summary>Ends the connection with a TCP reset.</summary>
    public void Reset() => _socket.Close(timeout: 0);

    public void Send(byte[] bytes) => _socket.Send(bytes);

    /// <summary>Exactly so many bytes.</summary>
    public byte[] Receive(int count)
    {
        var bytes = new byte[count];
        for (int at = 0; at < count; )
        {
            int some = _socket.Receive(bytes, at, count - at, SocketFlags.None);
            at += some > 0 ? some : throw new EndOfStreamException("the server has closed the connection");
        }

        return bytes;
    }

    /// <summary>Whether the server ends the connection, whatever it says before.</summary>
    public bool IsClosed()
    {
        try
        {
            var rest = new byte[1 << 16];
            while (_socket.Receive(rest) > 0) { }

            return true;
        }
        catch (SocketException exception) when (exception.SocketErrorCode is SocketError.ConnectionReset)
        {
            return true;
        }
    }

    public static byte[] Option(uint option, byte[] data) =>
        [.. Big(OptionMagic, 8), .. Big(option, 4), .. Big((ulong)data.Length, 4), .. data];

    public static byte[] Named(string name, params byte[] rest) =>
        [.. Big((ulong)Encoding.UTF8.GetByteCount(name), 4), .. Encoding.UTF8.GetBytes(name), .. rest];

    /// <summary>Sends an option and takes all replies to it, up to the last.</summary>
    public List<(uint Type, byte[] Data)> Ask(uint option, params byte[] data)
    {
        Send(Option(option, data));
        var replies = new List<(uint, byte[])>();
        while (true)
        {
            byte[] header = Receive(20);
            uint type = BinaryPrimitives.ReadUInt32BigEndian(header.AsSpan(12));
            replies.Add((type, Receive((int)BinaryPrimitives.ReadUInt32BigEndian(header.AsSpan(16)))));
            if (type == 1 || type >> 31 != 0)
            {
                return replies;
            }
        }
    }

    /// <summary>Goes to the transmission phase, with structured replies and block status.</summary>
    public NbdPeer Begin(string export, bool extended = false)
    {
        Ask(extended ? Extended : Structured);
        Ask(SetContext, Named(export, [.. Big(1, 4), .. Named("base:allocation")]));
        (uint type, byte[] data) = Ask(Go, Named(export, 0, 0))[^1];
        return type == 1 ? this : throw new IOException(Encoding.UTF8.GetString(data));
    }

    public static byte[] Request(
        int command,
        int flags,
        ulong offset,
        uint length,
        ulong cookie = 1,
        byte[]? payload = null
    ) =>
        [
            .. Big(0x25609513, 4),
            .. Big((ulong)flags, 2),
            .. Big((ulong)command, 2),
            .. Big(cookie, 8),
            .. Big(offset, 8),
            .. Big(length, 4),
            .. payload ?? [],
        ];

    public static byte[] ExtendedRequest(int command, int flags, long offset, long length, ulong cookie) =>
        [
            .. Big(0x21e41c71, 4),
            .. Big((ulong)flags, 2),
            .. Big((ulong)command, 2),
            .. Big(cookie, 8),
            .. Big((ulong)offset, 8),
            .. Big((ulong)length, 8),
        ];

    /// <summary>The next answer: its error, or 0, and its content.</summary>
    public (uint Error, byte[] Data) Answer()
    {
        byte[] header = Receive(16);
        if (BinaryPrimitives.ReadUInt32BigEndian(header) == 0x67446698)
        {
            return (BinaryPrimitives.ReadUInt32BigEndian(header.AsSpan(4)), []);
        }

        byte[] content = Receive((int)BinaryPrimitives.ReadUInt32BigEndian(Receive(4)));
        return (header[6] & 0x80) != 0 ? (BinaryPrimitives.ReadUInt32BigEndian(content), []) : (0, content);
    }

    /// <summary>Sends a request and takes its answer.</summary>
    public (uint Error, byte[] Data) Do(int command, int flags, ulong offset, uint length)
    {
        Send(Request(command, flags, offset, length, 1, command == 1 ? new byte[length] : null));
        return Answer();
    }

    /// <summary>As <see cref="Do"/>, with extended headers.</summary>
    public (uint Error, int Type, byte[] Data) DoExtended(
        int command,
        int flags,
        long offset,
        long length,
        byte[]? payload = null
    )
    {
        Send([.. ExtendedRequest(command, flags, offset, length, cookie: 4711), .. payload ?? []]);
        byte[] header = Receive(32);
        if (
            BinaryPrimitives.ReadUInt32BigEndian(header) != 0x6e8a278c
            || BinaryPrimitives.ReadInt64BigEndian(header.AsSpan(8)) != 4711
            || BinaryPrimitives.ReadInt64BigEndian(header.AsSpan(16)) != offset
        )
        {
            throw new InvalidDataException($"an answer that begins with {Convert.ToHexString(header)}");
        }

        byte[] content = Receive((int)BinaryPrimitives.ReadInt64BigEndian(header.AsSpan(24)));
        int type = BinaryPrimitives.ReadUInt16BigEndian(header.AsSpan(6));
        return (type >= 0x8000 ? BinaryPrimitives.ReadUInt32BigEndian(content) : 0, type, content);
    }

    public static byte[] Big(ulong value, int bytes)
    {
        var all = new byte[8];
        BinaryPrimitives.WriteUInt64BigEndian(all, value);
        return all[(8 - bytes)..];
    }
}
