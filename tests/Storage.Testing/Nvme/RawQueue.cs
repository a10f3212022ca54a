using System.Net;
using System.Net.Sockets;
using System.Numerics;
using System.Runtime.InteropServices;
using Storage.Nvme;
using Xunit;

namespace Storage.Tests.Kit.Nvme;

/// <summary>A command's completion with the data that came before it.</summary>
internal sealed record RawAnswer(ushort Id, NvmeStatus Status, ulong Result, bool MayRetry, byte[] Data)
{
    /// <summary>SQHD; null if the data's success flag stood for the response.</summary>
    public ushort? Head { get; init; }

    public RawAnswer Ok()
    {
        Assert.Equal(NvmeStatus.Success, Status);
        return this;
    }
}

/// <summary>A blocking NVMe/TCP connection to a loopback port that sends whatever it is told to. It has its own framing
/// and its own CRC, and checks the framing of all that it receives.</summary>
internal sealed class RawQueue : IDisposable
{
    private readonly Socket _socket = new(SocketType.Stream, ProtocolType.Tcp)
    {
        NoDelay = true,
        ReceiveTimeout = 30_000,
        SendTimeout = 30_000,
        LingerState = new LingerOption(true, 0), // long runs would use up the ports otherwise
    };

    private readonly Dictionary<ushort, byte[]> _unsent = [];
    private readonly Dictionary<ushort, byte[]> _received = [];
    private readonly List<RawAnswer> _early = [];
    private int _alignment = 4;
    private ushort _nextId;

    public RawQueue(int port) => _socket.Connect(IPAddress.Loopback, port);

    public Socket Socket => _socket;

    /// <summary>Bit 0 for header digests, bit 1 for data digests.</summary>
    public int Digests { get; private set; }

    /// <summary>Bytes of data in each H2CData PDU.</summary>
    public int PieceLength { get; set; } = 1 << 20;

    public static byte[] InitializeRequest(int digests = 0, int alignment = 0)
    {
        byte[] pdu = new byte[128];
        (pdu[2], pdu[4], pdu[10], pdu[11]) = (128, 128, (byte)alignment, (byte)digests);
        return pdu;
    }

    public RawQueue Initialize(int digests = 0, int alignment = 0)
    {
        Send(InitializeRequest(digests, alignment));
        byte[] response = ReceivePdu().Header;
        Assert.Equal((1, digests), (response[0], response[11]));
        (Digests, _alignment) = (digests, 4 * (alignment + 1));
        return this;
    }

    public RawAnswer Connect(ConnectRequest request)
    {
        byte[] data = new byte[ConnectRequest.DataLength];
        return Do(request.Write(data), data);
    }

    public RawAnswer Do(NvmeCommand command, byte[]? data = null, bool? inCapsule = null) =>
        Await(Submit(command, data, inCapsule));

    /// <summary>Sends a command. Data that is not in its capsule goes out while an answer is awaited.</summary>
    /// <returns>The command's id.</returns>
    public ushort Submit(NvmeCommand command, byte[]? data = null, bool? inCapsule = null)
    {
        Send(Capsule(ref command, data, inCapsule));
        return command.Id;
    }

    /// <summary>Gives a command its id and the description of its data, and makes its PDU.</summary>
    public byte[] Capsule(ref NvmeCommand command, byte[]? data = null, bool? inCapsule = null)
    {
        bool isInside = data is not null && (inCapsule ?? data.Length <= 8192);
        command.Id = ++_nextId;
        command.Flags |= NvmeCommand.UsesSgl;
        command.DataType = isInside ? NvmeCommand.DataInCapsule : NvmeCommand.DataInTransport;
        command.DataLength = (uint?)data?.Length ?? command.DataLength;
        if (data is not null && !isInside)
        {
            _unsent[command.Id] = data;
        }

        return Frame(command, isInside ? data : null);
    }

    public byte[] Frame(NvmeCommand command, byte[]? data, byte[]? padding = null) =>
        Frame(4, MemoryMarshal.AsBytes([command]), data, padding: padding);

    public byte[] HostData(ushort id, ushort tag, int offset, ReadOnlySpan<byte> data) =>
        Frame(6, MemoryMarshal.AsBytes([id | (tag << 16), offset, data.Length, 0]), data, flags: 4);

    public void Send(byte[] bytes) => _socket.Send(bytes);

    public RawAnswer Await(ushort id)
    {
        while (!_early.Exists(answer => answer.Id == id))
        {
            Step();
        }

        RawAnswer found = _early.Find(answer => answer.Id == id)!;
        _early.Remove(found);
        return found;
    }

    /// <summary>Whether a command was answered before one that has been awaited.</summary>
    public bool IsAnswered(ushort id) => _early.Exists(answer => answer.Id == id);

    /// <summary>Receives an R2T without answering it.</summary>
    public ushort ReceiveTag()
    {
        byte[] header = ReceivePdu().Header;
        Assert.Equal(9, header[0]);
        return BitConverter.ToUInt16(header, 10);
    }

    /// <summary>Receives a termination request, behind which the connection has to end.</summary>
    public (FatalError Error, uint Information) ReceiveTermination()
    {
        (byte[] header, byte[] data) = ReceivePdu();
        Assert.Equal(3, header[0]);
        Assert.InRange(data.Length, 8, 128);
        Assert.Equal(0, AwaitEnd());
        return ((FatalError)BitConverter.ToUInt16(header, 8), BitConverter.ToUInt32(header, 10));
    }

    /// <summary>Waits until the server has ended the connection.</summary>
    /// <returns>Bytes that came before.</returns>
    public long AwaitEnd()
    {
        long total = 0;
        byte[] bytes = new byte[64 << 10];
        for (int count; (count = ReceiveSome(bytes)) > 0; )
        {
            total += count;
        }

        return total;
    }

    public void Dispose() => _socket.Dispose();

    private static byte[] Crc(ReadOnlySpan<byte> bytes)
    {
        uint crc = uint.MaxValue;
        foreach (byte next in bytes)
        {
            crc = BitOperations.Crc32C(crc, next);
        }

        return BitConverter.GetBytes(~crc);
    }

    private byte[] Frame(
        byte type,
        ReadOnlySpan<byte> fields,
        ReadOnlySpan<byte> data,
        int flags = 0,
        ReadOnlySpan<byte> padding = default
    )
    {
        int digests = data.IsEmpty ? Digests & 1 : Digests;
        int start = 8 + fields.Length + (4 * (digests & 1)) + padding.Length;
        byte[] header =
        [
            type,
            (byte)(flags | digests),
            (byte)(8 + fields.Length),
            (byte)(data.IsEmpty ? 0 : start),
            .. BitConverter.GetBytes(start + data.Length + (2 * (digests & 2))),
            .. fields,
        ];
        return
        [
            .. header,
            .. (digests & 1) != 0 ? Crc(header) : [],
            .. padding,
            .. data,
            .. (digests & 2) != 0 ? Crc(data) : [],
        ];
    }

    private void Step()
    {
        (byte[] header, byte[] data) = ReceivePdu();
        ushort id = BitConverter.ToUInt16(header, header[0] == 5 ? 20 : 8);
        switch (header[0])
        {
            case 5:
                int status = BitConverter.ToUInt16(header, 22);
                _received.Remove(id, out byte[]? brought);
                _early.Add(
                    new(
                        id,
                        (NvmeStatus)((status >> 1) & 0x7FF),
                        BitConverter.ToUInt64(header, 8),
                        status < 0x8000,
                        brought ?? []
                    )
                    {
                        Head = BitConverter.ToUInt16(header, 16),
                    }
                );
                break;
            case 7:
                Assert.Equal(
                    (4, 0, data.Length),
                    (header[1] & 4, BitConverter.ToInt32(header, 12), BitConverter.ToInt32(header, 16))
                );
                Assert.Equal(0, header[3] % _alignment);
                if ((header[1] & 8) != 0)
                {
                    _early.Add(new(id, NvmeStatus.Success, 0, MayRetry: true, data));
                }
                else
                {
                    _received.Add(id, data);
                }

                break;
            case 9:
                int length = BitConverter.ToInt32(header, 16);
                byte[] all = _unsent.Remove(id, out byte[]? kept) ? kept : new byte[length];
                Assert.Equal(all.Length, length);
                for (int at = 0; at < length; at += PieceLength)
                {
                    Send(
                        HostData(
                            id,
                            BitConverter.ToUInt16(header, 10),
                            at,
                            all.AsSpan(at, Math.Min(PieceLength, length - at))
                        )
                    );
                }

                break;
            default:
                throw new EndOfStreamException($"a PDU of type {header[0]}: {Convert.ToHexString(header)}");
        }
    }

    private (byte[] Header, byte[] Data) ReceivePdu()
    {
        byte[] start = Receive(8);
        byte[] pdu = [.. start, .. Receive(BitConverter.ToInt32(start, 4) - 8)];
        int headerLength = pdu[2];
        if (pdu[0] == 3)
        {
            return (pdu[..headerLength], pdu[headerLength..]);
        }

        Assert.Equal(pdu[3] == 0 ? Digests & 1 : Digests, pdu[1] & 3);
        byte[] data = pdu[3] == 0 ? [] : pdu[pdu[3]..^(2 * (Digests & 2))];
        Assert.True((pdu[1] & 1) == 0 || pdu.AsSpan(headerLength).StartsWith(Crc(pdu.AsSpan(0, headerLength))));
        Assert.True((pdu[1] & 2) == 0 || pdu.AsSpan().EndsWith(Crc(data)));
        return (pdu[..headerLength], data);
    }

    private byte[] Receive(int count)
    {
        byte[] bytes = new byte[count];
        for (int at = 0, some; at < count; at += some)
        {
            if ((some = ReceiveSome(bytes.AsSpan(at))) == 0)
            {
                throw new EndOfStreamException("the server has ended the connection");
            }
        }

        return bytes;
    }

    private int ReceiveSome(Span<byte> into)
    {
        try
        {
            return _socket.Receive(into);
        }
        catch (SocketException e) when (e.SocketErrorCode != SocketError.TimedOut)
        {
            return 0;
        }
    }
}
