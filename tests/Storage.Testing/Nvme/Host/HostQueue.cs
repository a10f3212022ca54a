using System.Buffers.Binary;
using System.Runtime.InteropServices;
using Storage.Coding;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Security.Tls;

namespace Storage.Nvme;

/// <summary>
/// The host's end of one NVMe/TCP connection. It is strict: a PDU that breaks the specification closes the connection,
/// and fails all commands with the reason. All members are called on the stream's loop.
/// </summary>
public sealed class HostQueue : IStreamHandler, IDisposable
{
    private const PduFlags BothDigests = PduFlags.HeaderDigest | PduFlags.DataDigest;

    private readonly List<HostCommand> _commands = [];
    private readonly Stack<HostCommand> _idle = [];
    private readonly TaskCompletionSource _initialized = new();
    private readonly TaskCompletionSource _closed = new();
    private string? _failure;
    private int _longestDataPdu;
    private int _alignment;

    // The C2HData PDU that is being received.
    private HostCommand? _reading;
    private PduFlags _readingFlags;
    private int _readingEnd;
    private uint _readingDigest;

    private HostQueue() { }

    /// <summary>The connection, for those who send PDUs of their own.</summary>
    public IByteStream Stream { get; private set; } = null!;

    /// <summary>The digests that the controller has turned on.</summary>
    public PduFlags Digests { get; private set; }

    /// <summary>The most bytes that a command carries in its capsule. Every admin queue takes 8192.</summary>
    public int InCapsuleLimit { get; set; } = 8192;

    /// <summary>Completes when the connection has ended.</summary>
    public Task Closed => _closed.Task;

    /// <summary>The controller's termination request; null if it has sent none.</summary>
    public TerminationHeader? Termination { get; private set; }

    /// <summary>Connects, and exchanges ICReq and ICResp.</summary>
    /// <param name="dial">Makes the stream for its handler, and starts to connect it.</param>
    /// <param name="options">Only <see cref="NvmeHostOptions.Digests"/> counts here.</param>
    /// <exception cref="IOException">The connection has failed.</exception>
    public static async Task<HostQueue> OpenAsync(Func<IStreamHandler, IByteStream> dial, NvmeHostOptions options)
    {
        var queue = new HostQueue();
        queue.Stream = dial(queue);
        queue.SendPdu(PduType.InitializeRequest, 0, new InitializeHeader(0, 0, options.Digests, 0), default);
        await queue._initialized.Task;
        return queue;
    }

    /// <summary>Sends Connect.</summary>
    /// <exception cref="IOException">The connection has ended.</exception>
    public ValueTask<NvmeCompletion> ConnectAsync(ConnectRequest request)
    {
        var data = new byte[ConnectRequest.DataLength];
        return SubmitAsync(request.Write(data), data);
    }

    /// <summary>Sends a command. The caller keeps fewer commands under way than the queue has entries.</summary>
    /// <param name="command">The command; this method fills in its identifier and describes its data.</param>
    /// <param name="data">What is sent or filled, as the opcode says; in use until the command has completed.</param>
    /// <exception cref="IOException">The connection has ended.</exception>
    public ValueTask<NvmeCompletion> SubmitAsync(NvmeCommand command, Memory<byte> data = default)
    {
        if (_failure is not null)
        {
            return ValueTask.FromException<NvmeCompletion>(new IOException(_failure));
        }

        if (!_idle.TryPop(out HostCommand? slot))
        {
            _commands.Add(slot = new HostCommand(checked((ushort)_commands.Count), _idle));
        }

        bool inCapsule = command.SendsData && !data.IsEmpty && data.Length <= InCapsuleLimit;
        command.Id = slot.Id;
        command.Flags |= NvmeCommand.UsesSgl;
        command.DataLength = (uint)data.Length;
        command.DataType = inCapsule ? NvmeCommand.DataInCapsule : NvmeCommand.DataInTransport;
        ValueTask<NvmeCompletion> completion = slot.Start(data, command.SendsData);
        slot.Transferred = inCapsule ? data.Length : 0;
        SendPdu(PduType.Command, 0, command, data.Span[..slot.Transferred]);
        return completion;
    }

    /// <summary>Closes the connection, and fails the commands that are under way.</summary>
    public void Dispose() => Close("the host has closed the connection");

    internal void Close(string reason)
    {
        _failure ??= reason;
        Stream.Close();
    }

    void IStreamHandler.OnConnected(IByteStream stream) { }

    void IStreamHandler.OnPayload(IByteStream stream, BufferSegment payload) { }

    void IStreamHandler.OnWritable(IByteStream stream) { }

    int IStreamHandler.OnReceived(IByteStream stream, BufferSegment data)
    {
        try
        {
            return _failure is not null ? data.Length
                : _reading is not null ? ReceiveData(_reading, data.Span)
                : ReceiveHeader(data.Span);
        }
        catch (InvalidDataException wrong)
        {
            Close($"the controller breaks the protocol: {wrong.Message}");
            return data.Length;
        }
    }

    void IStreamHandler.OnClosed(IByteStream stream, IoError error)
    {
        _failure ??= (stream as TlsStream)?.Failure;
        _failure ??= error.IsNone ? "the controller has closed the connection" : $"the connection has failed: {error}";
        _initialized.TrySetException(new IOException(_failure));
        _closed.SetResult();
        foreach (HostCommand command in _commands.Where(command => command.IsUnderWay))
        {
            command.Fail(new IOException(_failure));
        }
    }

    private static void Require(bool condition, string otherwise)
    {
        if (!condition)
        {
            throw new InvalidDataException(otherwise);
        }
    }

    private void SendPdu<T>(PduType type, PduFlags flags, in T header, ReadOnlySpan<byte> data)
        where T : unmanaged
    {
        flags |= data.IsEmpty ? Digests & PduFlags.HeaderDigest : Digests;
        int headerLength = PduHeader.HeaderLengthOf(type);
        int start = headerLength + DigestLength(flags, PduFlags.HeaderDigest);
        start = data.IsEmpty ? start : (start + _alignment - 1) / _alignment * _alignment;
        int length = start + data.Length + DigestLength(flags, PduFlags.DataDigest);

        Span<byte> room = stackalloc byte[start];
        room.Clear();
        MemoryMarshal.Write(
            room,
            new PduHeader(type, flags, (byte)headerLength, (byte)(data.IsEmpty ? 0 : start), (uint)length)
        );
        MemoryMarshal.Write(room[PduHeader.Size..], header);
        if ((flags & PduFlags.HeaderDigest) != 0)
        {
            BinaryPrimitives.WriteUInt32LittleEndian(room[headerLength..], Crc32C.Compute(room[..headerLength]));
        }

        Stream.Send(room);
        Stream.Send(data);
        if ((flags & PduFlags.DataDigest) != 0)
        {
            BinaryPrimitives.WriteUInt32LittleEndian(room, Crc32C.Compute(data));
            Stream.Send(room[..PduHeader.DigestSize]);
        }
    }

    private static int DigestLength(PduFlags flags, PduFlags digest) =>
        (flags & digest) != 0 ? PduHeader.DigestSize : 0;

    private int ReceiveHeader(ReadOnlySpan<byte> bytes)
    {
        if (!MemoryMarshal.TryRead(bytes, out PduHeader pdu))
        {
            return 0;
        }

        Require(pdu.HeaderLength != 0 && pdu.HeaderLength == PduHeader.HeaderLengthOf(pdu.Type), "HLEN is wrong");
        int headerEnd = pdu.HeaderLength + DigestLength(pdu.Flags, PduFlags.HeaderDigest);
        int length = Math.Max(headerEnd, pdu.DataOffset);
        if (bytes.Length < length)
        {
            return 0;
        }

        ReadOnlySpan<byte> header = bytes[PduHeader.Size..];
        if (pdu.Type == PduType.ControllerTermination)
        {
            Termination = MemoryMarshal.Read<TerminationHeader>(header);
            Close($"the controller has terminated the connection: {Termination.Value.Error}");
            return bytes.Length;
        }

        bool hasData = pdu.Type == PduType.ControllerData;
        Require(
            (pdu.Flags & BothDigests) == (hasData ? Digests : Digests & PduFlags.HeaderDigest),
            "digest flags are wrong"
        );
        Require(
            hasData ? pdu.DataOffset >= headerEnd : pdu.Length == length && pdu.DataOffset == 0,
            "PDO or PLEN is wrong"
        );
        Require(
            _initialized.Task.IsCompleted != (pdu.Type == PduType.InitializeResponse),
            "ICResp must come first, and once"
        );
        Require(
            headerEnd == pdu.HeaderLength
                || BinaryPrimitives.ReadUInt32LittleEndian(bytes[pdu.HeaderLength..])
                    == Crc32C.Compute(bytes[..pdu.HeaderLength]),
            "a header does not match its digest"
        );
        switch (pdu.Type)
        {
            case PduType.InitializeResponse:
                Initialize(MemoryMarshal.Read<InitializeHeader>(header));
                break;
            case PduType.Response:
                Complete(MemoryMarshal.Read<NvmeCompletion>(header));
                break;
            case PduType.ReadyToTransfer:
                SendData(MemoryMarshal.Read<TransferHeader>(header));
                break;
            case PduType.ControllerData:
                ExpectData(pdu, MemoryMarshal.Read<TransferHeader>(header));
                break;
            default:
                throw new InvalidDataException($"it has sent a PDU of type {pdu.Type}");
        }

        return length;
    }

    private void Initialize(InitializeHeader response)
    {
        Require(response is { Version: 0, Alignment: < 32, Limit: >= 4096 }, "ICResp has a wrong field");
        Digests = response.Digests & BothDigests;
        _alignment = 4 * (response.Alignment + 1);
        _longestDataPdu = (int)Math.Min(response.Limit, int.MaxValue);
        _initialized.SetResult();
    }

    private HostCommand Find(ushort id)
    {
        Require(id < _commands.Count && _commands[id].IsUnderWay, "it names a command that is not under way");
        return _commands[id];
    }

    private HostCommand FindTransfer(TransferHeader transfer, bool toController)
    {
        HostCommand command = Find(transfer.CommandId);
        Require(
            command.SendsData == toController
                && transfer.Offset == command.Transferred
                && transfer.Length > 0
                && transfer.Length <= command.Data.Length - command.Transferred,
            "a transfer does not continue its command's data"
        );
        return command;
    }

    private void Complete(NvmeCompletion completion)
    {
        HostCommand command = Find(completion.CommandId);
        Require(
            completion.Status != NvmeStatus.Success || command.Transferred == command.Data.Length,
            "a command has succeeded without all of its data"
        );
        command.Complete(completion);
    }

    private void SendData(TransferHeader request)
    {
        HostCommand command = FindTransfer(request, toController: true);
        for (int end = command.Transferred + (int)request.Length; command.Transferred < end; )
        {
            int offset = command.Transferred;
            int length = Math.Min(end - offset, _longestDataPdu);
            command.Transferred += length;
            SendPdu(
                PduType.HostData,
                command.Transferred == end ? PduFlags.Last : 0,
                request with
                {
                    Offset = (uint)offset,
                    Length = (uint)length,
                },
                command.Data.Span.Slice(offset, length)
            );
        }
    }

    private void ExpectData(PduHeader pdu, TransferHeader transfer)
    {
        HostCommand command = FindTransfer(transfer, toController: false);
        int end = command.Transferred + (int)transfer.Length;
        Require(
            pdu.Length == pdu.DataOffset + transfer.Length + DigestLength(pdu.Flags, PduFlags.DataDigest),
            "PLEN is wrong"
        );
        Require(((pdu.Flags & PduFlags.Last) != 0) == (end == command.Data.Length), "LAST_PDU is wrong");
        (_reading, _readingFlags, _readingEnd, _readingDigest) = (command, pdu.Flags, end, 0);
    }

    private int ReceiveData(HostCommand command, ReadOnlySpan<byte> bytes)
    {
        int count = Math.Min(bytes.Length, _readingEnd - command.Transferred);
        int digestLength = DigestLength(_readingFlags, PduFlags.DataDigest);
        bytes[..count].CopyTo(command.Data.Span[command.Transferred..]);
        command.Transferred += count;
        _readingDigest = digestLength == 0 ? 0 : Crc32C.Compute(bytes[..count], _readingDigest);
        if (command.Transferred < _readingEnd || bytes.Length < count + digestLength)
        {
            return count;
        }

        Require(
            digestLength == 0 || BinaryPrimitives.ReadUInt32LittleEndian(bytes[count..]) == _readingDigest,
            "data does not match its digest"
        );
        _reading = null;
        if ((_readingFlags & PduFlags.Success) != 0)
        {
            Complete(new NvmeCompletion(0, 0, 0, command.Id, 0));
        }

        return count + digestLength;
    }
}
