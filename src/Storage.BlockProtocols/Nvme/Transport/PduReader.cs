using System.Buffers.Binary;
using System.Runtime.InteropServices;
using Storage.Coding;
using Storage.Reactor;

namespace Storage.Nvme;

/// <summary>Parses what a host sends, and checks each length before anything is set aside for it. Data goes straight
/// into the buffer of its command.</summary>
internal sealed class PduReader(NvmeConnection connection)
{
    // The offsets of fields, by which a termination request names them.
    private const uint TypeField = 0;
    private const uint FlagsField = 1;
    private const uint HeaderLengthField = 2;
    private const uint DataOffsetField = 3;
    private const uint LengthField = 4;
    private const uint VersionField = 8;
    private const uint AlignmentField = 10;
    private const uint CommandIdField = 8;
    private const uint TagField = 10;
    private const uint TransferLengthField = 16;

    private const PduFlags BothDigests = PduFlags.HeaderDigest | PduFlags.DataDigest;
    private const int HighestAlignment = 31;

    private PduFlags _digests;
    private NvmeRequest? _receiving; // the command whose data, or the digest behind it, comes next
    private BufferSegment _unchecked; // data whose digest comes next
    private long _solicitedBefore; // bytes of all earlier H2CData PDUs
    private long _dataBegan; // the stream's count of bytes at the current one's header

    /// <summary>The host's ICReq has been answered.</summary>
    public bool IsInitialized { get; private set; }

    /// <summary>The host has sent a header, and not yet all that it announces.</summary>
    public bool IsInPdu => _receiving is not null;

    /// <summary>Grows while the host sends data that it was asked for.</summary>
    public long SolicitedBytes =>
        _solicitedBefore + (_receiving is { IsInCapsule: false } ? connection.Stream.BytesReceived - _dataBegan : 0);

    /// <summary>Takes at most one header, or one data digest.</summary>
    /// <returns>Bytes consumed; 0 if more are needed, or if the queue has paused the stream.</returns>
    public int Read(ReadOnlySpan<byte> bytes)
    {
        if (_receiving is not null)
        {
            return ReadDataDigest(bytes);
        }

        if (bytes.Length < PduHeader.Size)
        {
            return 0;
        }

        PduHeader header = MemoryMarshal.Read<PduHeader>(bytes);
        if (!IsExpected(header, bytes))
        {
            return bytes.Length;
        }

        if (!IsInitialized)
        {
            return bytes.Length < header.HeaderLength ? 0 : Initialize(header, bytes);
        }

        int headerEnd = header.HeaderLength + DigestSize(PduFlags.HeaderDigest);
        if (bytes.Length < headerEnd)
        {
            return 0;
        }

        if (!HasRightDigest(header, bytes) || !TryMeasure(header, headerEnd, bytes, out int dataLength))
        {
            return bytes.Length;
        }

        int dataOffset = dataLength > 0 ? header.DataOffset : headerEnd;
        if (bytes.Length < dataOffset)
        {
            return 0;
        }

        bool isTaken =
            header.Type == PduType.Command ? TryReadCommand(bytes, dataLength) : TryReadHostData(bytes, dataLength);
        return isTaken ? dataOffset : 0;
    }

    /// <summary>The data of the current PDU has arrived.</summary>
    public void OnData(BufferSegment data)
    {
        _unchecked = data;
        if ((_digests & PduFlags.DataDigest) == 0)
        {
            EndPdu();
        }
    }

    private int DigestSize(PduFlags digest) => (_digests & digest) != 0 ? PduHeader.DigestSize : 0;

    private bool IsExpected(PduHeader header, ReadOnlySpan<byte> bytes)
    {
        if (header.Type == PduType.HostTermination)
        {
            connection.Close("the host has terminated the connection for an error in the protocol");
            return false;
        }

        if (header.Type is not (PduType.InitializeRequest or PduType.Command or PduType.HostData))
        {
            return RejectField(TypeField, bytes, $"a PDU of type {(int)header.Type}, which hosts do not send");
        }

        if (IsInitialized == (header.Type == PduType.InitializeRequest))
        {
            return Reject(FatalError.SequenceError, 0, bytes, "ICReq must be the first PDU, and comes only once");
        }

        return header.HeaderLength == PduHeader.HeaderLengthOf(header.Type)
            || RejectField(HeaderLengthField, bytes, $"a header of {header.HeaderLength} bytes");
    }

    private int Initialize(PduHeader header, ReadOnlySpan<byte> bytes)
    {
        InitializeHeader request = MemoryMarshal.Read<InitializeHeader>(bytes[PduHeader.Size..]);
        if (header.Length != header.HeaderLength)
        {
            RejectField(LengthField, bytes, $"an ICReq of {header.Length} bytes");
        }
        else if (request.Version != 0)
        {
            Reject(FatalError.UnsupportedParameter, VersionField, bytes, $"PDU format version {request.Version}");
        }
        else if (request.Alignment > HighestAlignment)
        {
            RejectField(AlignmentField, bytes, $"a data alignment of {request.Alignment}");
        }
        else
        {
            IsInitialized = true;
            _digests = request.Digests & BothDigests;
            connection.Writer.Initialize(_digests, 4 * (request.Alignment + 1));
        }

        return header.HeaderLength;
    }

    private bool HasRightDigest(PduHeader header, ReadOnlySpan<byte> bytes)
    {
        if (((header.Flags ^ _digests) & PduFlags.HeaderDigest) != 0)
        {
            return RejectField(FlagsField, bytes, "the header digest is not as agreed");
        }

        if ((_digests & PduFlags.HeaderDigest) == 0)
        {
            return true;
        }

        uint digest = BinaryPrimitives.ReadUInt32LittleEndian(bytes[header.HeaderLength..]);
        return digest == Crc32C.Compute(bytes[..header.HeaderLength])
            || Reject(FatalError.HeaderDigestError, digest, bytes, "a header does not match its digest");
    }

    private bool TryMeasure(PduHeader header, int headerEnd, ReadOnlySpan<byte> bytes, out int dataLength)
    {
        dataLength = 0;
        if (header.Length == headerEnd && header.Type == PduType.Command)
        {
            return true;
        }

        long length = (long)header.Length - Math.Max(header.DataOffset, headerEnd) - DigestSize(PduFlags.DataDigest);
        int limit = header.Type == PduType.Command ? NvmeLimits.LongestCapsuleData : NvmeLimits.LongestTransfer;
        if (length <= 0)
        {
            return RejectField(LengthField, bytes, $"a PDU of only {header.Length} bytes");
        }

        if (length > limit)
        {
            return Reject(FatalError.DataLimitExceeded, 0, bytes, $"{length} bytes of data; the limit is {limit}");
        }

        if (header.DataOffset < headerEnd)
        {
            return RejectField(DataOffsetField, bytes, "a PDU whose data begins inside its header");
        }

        dataLength = (int)length;
        return ((header.Flags ^ _digests) & PduFlags.DataDigest) == 0
            || RejectField(FlagsField, bytes, "the data digest is not as agreed");
    }

    private bool TryReadCommand(ReadOnlySpan<byte> bytes, int dataLength)
    {
        CommandQueue queue = connection.Queue;
        if (queue.IsFull)
        {
            return Reject(FatalError.SequenceError, 0, bytes, "more commands than the queue has entries");
        }

        if (queue.TryBegin(MemoryMarshal.Read<NvmeCommand>(bytes[PduHeader.Size..]), dataLength) is not { } request)
        {
            return false; // the same bytes come again
        }

        if (dataLength == 0)
        {
            queue.OnArrived(request);
        }
        else
        {
            _receiving = request;
            connection.Stream.ReceiveInto(request.Buffer!.Slice(0, dataLength));
        }

        return true;
    }

    private bool TryReadHostData(ReadOnlySpan<byte> bytes, int dataLength)
    {
        TransferHeader transfer = MemoryMarshal.Read<TransferHeader>(bytes[PduHeader.Size..]);
        if (connection.Queue.FindAwaitingData(transfer.Tag) is not { } request)
        {
            return RejectField(TagField, bytes, "data that was not asked for");
        }

        if (transfer.CommandId != request.Command.Id)
        {
            return RejectField(CommandIdField, bytes, "data with the tag of another command");
        }

        if (transfer.Length != dataLength)
        {
            return RejectField(TransferLengthField, bytes, "a data PDU whose two lengths differ");
        }

        if (transfer.Offset != request.Received || dataLength > request.Command.DataLength - request.Received)
        {
            return Reject(FatalError.DataOutOfRange, 0, bytes, "data outside of the range that comes next");
        }

        _receiving = request;
        _dataBegan = connection.Stream.BytesReceived;
        connection.Stream.ReceiveInto(request.Buffer!.Slice(request.Received, dataLength));
        return true;
    }

    private int ReadDataDigest(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length < PduHeader.DigestSize)
        {
            return 0;
        }

        // The stream is still in step, so only the command fails, and the host sends it again.
        if (BinaryPrimitives.ReadUInt32LittleEndian(bytes) != Crc32C.Compute(_unchecked.Span))
        {
            _receiving!.Refusal = NvmeStatus.TransientTransportError;
        }

        EndPdu();
        return PduHeader.DigestSize;
    }

    private void EndPdu()
    {
        NvmeRequest request = _receiving!;
        int length = _unchecked.Length;
        (_receiving, _unchecked) = (null, default);
        request.Received += length;
        if (request.IsInCapsule)
        {
            connection.Queue.OnArrived(request);
            return;
        }

        _solicitedBefore += length;
        if (request.Received == request.Command.DataLength)
        {
            connection.Queue.OnDataComplete(request);
        }
    }

    private bool RejectField(uint field, ReadOnlySpan<byte> bytes, string problem) =>
        Reject(FatalError.InvalidHeaderField, field, bytes, problem);

    private bool Reject(FatalError error, uint information, ReadOnlySpan<byte> bytes, string problem)
    {
        int length = Math.Max(PduHeader.Size, PduHeader.HeaderLengthOf((PduType)bytes[0]));
        connection.Terminate(error, information, bytes[..Math.Min(length, bytes.Length)], problem);
        return false;
    }
}
