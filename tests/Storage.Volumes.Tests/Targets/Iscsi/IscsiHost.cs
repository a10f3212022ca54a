using System.Net;
using System.Net.Sockets;
using System.Numerics;
using System.Text;
using Xunit;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Targets.Tests.Iscsi;

/// <summary>A PDU as a host sends or receives it.</summary>
internal sealed record Pdu(byte[] Header, byte[] Data)
{
    public int Opcode => Header[0] & 0x3F;

    public int LoginStatus => ReadUInt16BigEndian(Header.AsSpan(36));

    public string[] Keys => Encoding.UTF8.GetString(Data).Split('\0', StringSplitOptions.RemoveEmptyEntries);

    public uint this[int offset]
    {
        get => ReadUInt32BigEndian(Header.AsSpan(offset));
        set => WriteUInt32BigEndian(Header.AsSpan(offset), value);
    }

    public string ValueOf(string key) =>
        Keys.Single(pair => pair.StartsWith(key + "=", StringComparison.Ordinal))[(key.Length + 1)..];
}

/// <summary>The end of a SCSI command.</summary>
/// <param name="Last">The PDU with the status.</param>
/// <param name="Data">What the Data-In PDUs have brought.</param>
internal sealed record Answer(Pdu Last, byte[] Data)
{
    public byte[] Sense => Last.Opcode == 0x21 && Last.Data.Length > 0 ? Last.Data[2..] : [];

    /// <summary>"good", another status in hexadecimal, or the sense as KEY/CODE.</summary>
    public string Outcome =>
        Sense is [0x72, ..] ? $"{Sense[1]:X}/{Sense[2]:X2}{Sense[3]:X2}"
        : Sense is not [] ? $"{Sense[2]:X}/{Sense[12]:X2}{Sense[13]:X2}"
        : Last.Header[3] == 0 ? "good"
        : $"{Last.Header[3]:X2}";

    /// <summary>The data of a command that has to succeed.</summary>
    public byte[] Good()
    {
        Assert.Equal("good", Outcome);
        return Data;
    }
}

/// <summary>An initiator on a blocking socket that shares no code with the target. It checks the digests and sequence
/// numbers of all that it receives.</summary>
internal sealed class IscsiHost : IDisposable
{
    public const uint NoTag = uint.MaxValue;

    private readonly Socket _socket = new(SocketType.Stream, ProtocolType.Tcp)
    {
        NoDelay = true,
        ReceiveTimeout = 20_000,
    };
    private readonly Dictionary<uint, byte[]> _writes = [];
    private readonly Dictionary<uint, MemoryStream> _reads = [];
    private readonly Dictionary<uint, Answer> _answers = [];
    private readonly string _name;
    private uint _lastTag;
    private uint? _statSN;

    public IscsiHost(EndPoint target, string name)
    {
        _name = name;
        _socket.Connect(target);
    }

    /// <summary>The next CmdSN. It wraps around early in each session.</summary>
    public uint CmdSN { get; set; } = uint.MaxValue - 3;

    public byte Isid { get; set; } = 1;

    public bool HasInput => _socket.Available > 0;

    public bool HasDigests { get; private set; }

    public int FirstBurst { get; private set; } = 65536;

    public bool SendsImmediateData { get; private set; } = true;

    public bool SendsUnsolicitedData { get; private set; }

    public static byte[] Text(params string[] keys) =>
        Encoding.UTF8.GetBytes(string.Concat(keys.Select(key => key + "\0")));

    /// <summary>Makes a request with a new tag. It takes a CmdSN unless its opcode has the immediate bit.</summary>
    public Pdu Request(int opcode, int flags, byte[]? data = null)
    {
        var pdu = new Pdu(new byte[48], data ?? [])
        {
            [16] = ++_lastTag,
            [20] = NoTag,
            [24] = CmdSN,
        };
        (pdu.Header[0], pdu.Header[1]) = ((byte)opcode, (byte)flags);
        CmdSN += (opcode & 0x40) == 0 ? 1u : 0;
        return pdu;
    }

    public Pdu LoginRequest(int flags, byte[] text)
    {
        Pdu request = Request(0x43, flags, text);
        (request.Header[8], request.Header[13], request[20]) = (0x80, Isid, 0);
        return request;
    }

    public Pdu LoginStep(int flags, params string[] keys) => Exchange(LoginRequest(flags, Text(keys)));

    /// <summary>Logs in with one request in the operational stage.</summary>
    public Pdu LogIn(params string[] keys)
    {
        Pdu response = LoginStep(0x87, [$"InitiatorName={_name}", .. keys]);
        HasDigests = response.Keys.Contains("HeaderDigest=CRC32C");
        SendsImmediateData = !response.Keys.Contains("ImmediateData=No");
        SendsUnsolicitedData = response.Keys.Contains("InitialR2T=No");
        FirstBurst = response.Keys.Contains("FirstBurstLength=512") ? 512 : FirstBurst;
        return response;
    }

    public Pdu Exchange(Pdu request)
    {
        Send(request);
        return Receive();
    }

    public Pdu Manage(int function, uint task = NoTag)
    {
        Pdu request = Request(0x42, 0x80 | function);
        request[20] = task;
        return request;
    }

    public Pdu Command(byte[] cdb, int wanted = 0, byte[]? data = null, int attribute = 1)
    {
        int immediate = SendsImmediateData ? Math.Min(data?.Length ?? 0, Math.Min(FirstBurst, 8192)) : 0;
        bool hasMore = SendsUnsolicitedData && immediate < Math.Min(data?.Length ?? 0, FirstBurst);
        int direction =
            data is not null ? 0x20
            : wanted > 0 ? 0x40
            : 0;
        Pdu command = Request(0x01, (hasMore ? 0 : 0x80) | direction | attribute, data?[..immediate]);
        command[20] = (uint)(data?.Length ?? wanted);
        cdb.CopyTo(command.Header, 32);
        (_writes[command[16]], _reads[command[16]]) = (data ?? [], new MemoryStream());
        return command;
    }

    /// <summary>Sends a command with its unsolicited data.</summary>
    /// <returns>Its tag.</returns>
    public uint Start(byte[] cdb, int wanted = 0, byte[]? data = null, int attribute = 1)
    {
        Pdu command = Command(cdb, wanted, data, attribute);
        Send(command);
        if ((command.Header[1] & 0x80) == 0)
        {
            SendData(command[16], NoTag, command.Data.Length, Math.Min(data!.Length, FirstBurst));
        }

        return command[16];
    }

    public Answer Run(byte[] cdb, int wanted = 0, byte[]? data = null) => Finish(Start(cdb, wanted, data));

    /// <summary>Serves all commands until this one has ended.</summary>
    public Answer Finish(uint tag)
    {
        while (!_answers.ContainsKey(tag))
        {
            Serve(Receive());
        }

        return _answers[tag];
    }

    public void Serve(Pdu pdu)
    {
        if (pdu.Opcode == 0x31)
        {
            SendData(pdu[16], pdu[20], (int)pdu[40], (int)(pdu[40] + pdu[44]));
            return;
        }

        Assert.True(pdu.Opcode is 0x21 or 0x25, $"opcode {pdu.Opcode:x2}");
        if (pdu.Opcode == 0x25)
        {
            Assert.Equal(_reads[pdu[16]].Length, pdu[40]);
            _reads[pdu[16]].Write(pdu.Data);
        }

        if (pdu.Opcode == 0x21 || (pdu.Header[1] & 1) != 0)
        {
            _answers.Add(pdu[16], new Answer(pdu, _reads[pdu[16]].ToArray()));
        }
    }

    /// <summary>Proves that the target has read all that was sent, and has sent nothing before its echo.</summary>
    public Pdu Ping()
    {
        Pdu echo = Exchange(Request(0x40, 0x80, [1, 2, 3]));
        Assert.Equal(0x20, echo.Opcode);
        Assert.Equal([1, 2, 3], echo.Data);
        return echo;
    }

    public byte[] Encode(Pdu pdu) => Encode(pdu, []);

    public byte[] Encode(Pdu pdu, byte[] additionalHeaders)
    {
        WriteInt32BigEndian(pdu.Header.AsSpan(4), ((additionalHeaders.Length / 4) << 24) | pdu.Data.Length);
        byte[] headers = [.. pdu.Header, .. additionalHeaders];
        byte[] padded = [.. pdu.Data, .. new byte[-pdu.Data.Length & 3]];
        return [.. headers, .. Digest(headers), .. padded, .. Digest(padded)];
    }

    public void Send(Pdu pdu) => Send(Encode(pdu));

    public void Send(ReadOnlySpan<byte> bytes) => _socket.Send(bytes);

    /// <summary>Sends, unless the target has closed the connection.</summary>
    public bool TrySend(byte[] bytes) => _socket.Send(bytes, SocketFlags.None, out _) == bytes.Length;

    public void StopSending()
    {
        try
        {
            _socket.Shutdown(SocketShutdown.Send);
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.NotConnected)
        {
            // The target has closed first.
        }
    }

    /// <summary>Drops what comes next; false if the target has closed the connection.</summary>
    public bool TryReceive() => _socket.Receive(new byte[16 << 10], SocketFlags.None, out _) > 0;

    /// <summary>Receives the next PDU that is not a ping, and answers the pings before it.</summary>
    public Pdu Receive()
    {
        Pdu pdu;
        while ((pdu = ReceiveAny()).Opcode == 0x20 && pdu[16] == NoTag)
        {
            AnswerPing(pdu);
        }

        return pdu;
    }

    public void AnswerPing(Pdu ping)
    {
        Pdu answer = Request(0x40, 0x80);
        (answer[16], answer[20]) = (NoTag, ping[20]);
        Send(answer);
    }

    public Pdu ReceiveAny()
    {
        byte[] header = ReceiveChecked(48);
        int length = ReadInt32BigEndian(header.AsSpan(4));
        var pdu = new Pdu(header, ReceiveChecked((length + 3) & ~3)[..length]);
        bool hasStatus = pdu.Opcode switch
        {
            0x31 => false,
            0x25 => (header[1] & 1) != 0,
            0x20 => pdu[16] != NoTag,
            _ => true,
        };
        if (hasStatus)
        {
            Assert.Equal(_statSN ?? pdu[24], pdu[24]);
            _statSN = pdu[24] + 1;
        }

        return pdu;
    }

    /// <summary>Reads until the target has closed the connection.</summary>
    /// <returns>The bytes that came before.</returns>
    public long AwaitEnd()
    {
        long total = 0;
        byte[] buffer = new byte[64 << 10];
        try
        {
            for (int count; (count = _socket.Receive(buffer)) > 0; total += count) { }
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.ConnectionReset)
        {
            // The target has closed with unread bytes.
        }

        return total;
    }

    public void Dispose() => _socket.Dispose();

    private void SendData(uint tag, uint transferTag, int from, int end)
    {
        for (uint number = 0; from < end; from += 32 << 10)
        {
            int to = Math.Min(end, from + (32 << 10));
            var pdu = new Pdu(new byte[48], _writes[tag][from..to])
            {
                [16] = tag,
                [20] = transferTag,
                [36] = number++,
                [40] = (uint)from,
            };
            (pdu.Header[0], pdu.Header[1]) = (0x05, to == end ? (byte)0x80 : (byte)0);
            Send(pdu);
        }
    }

    private byte[] Digest(byte[] bytes) =>
        HasDigests && bytes.Length > 0
            ? BitConverter.GetBytes(~bytes.Aggregate(uint.MaxValue, BitOperations.Crc32C))
            : [];

    private byte[] ReceiveChecked(int length)
    {
        using var stream = new NetworkStream(_socket);
        byte[] bytes = new byte[length];
        stream.ReadExactly(bytes);
        byte[] expected = Digest(bytes),
            digest = new byte[expected.Length];
        stream.ReadExactly(digest);
        Assert.Equal(expected, digest);
        return bytes;
    }
}
