using System.Buffers.Binary;
using System.Runtime.InteropServices;
using Storage.Block;
using Storage.Coding;
using Storage.Reactor;

namespace Storage.Nvme;

/// <summary>Sends a controller's PDUs with the digests and the alignment that were agreed. What a read has brought is
/// sent from the buffers it came in.</summary>
internal sealed class PduWriter(NvmeConnection connection)
{
    private PduFlags _digests;
    private int _alignment = 4;

    private bool HasDataDigest => (_digests & PduFlags.DataDigest) != 0;

    /// <summary>Answers the host's ICReq.</summary>
    /// <param name="digests">The digests of all later PDUs.</param>
    /// <param name="alignment">The data in a PDU begins at a multiple of so many bytes.</param>
    public void Initialize(PduFlags digests, int alignment)
    {
        SendHeader(PduType.InitializeResponse, new InitializeHeader(0, 0, digests, NvmeLimits.LongestTransfer));
        (_digests, _alignment) = (digests, alignment);
    }

    public void SendResponse(in NvmeCompletion completion) => SendHeader(PduType.Response, completion);

    public void SendReadyToTransfer(in TransferHeader transfer) => SendHeader(PduType.ReadyToTransfer, transfer);

    /// <summary>Sends all the data of a command in one PDU.</summary>
    /// <param name="request">The command. Its data is in its buffer if it has one, and otherwise in its read.</param>
    /// <param name="replacesResponse">No response will follow.</param>
    public void SendData(NvmeRequest request, bool replacesResponse)
    {
        SendHeader(
            PduType.ControllerData,
            new TransferHeader(request.Command.Id, 0, 0, request.Command.DataLength),
            PduFlags.Last | (replacesResponse ? PduFlags.Success : 0) | (_digests & PduFlags.DataDigest),
            request.Command.DataLength
        );
        uint digest = 0;
        if (request.Buffer is not null)
        {
            Send(request.Data, ref digest);
        }

        foreach (VolumePiece piece in request.Read.Pieces)
        {
            Send(piece.Data, ref digest);
            for (int rest = piece.Length - piece.Data.Length; rest > 0; rest -= Volume.Zeroes.Capacity)
            {
                Send(Volume.Zeroes.Slice(0, Math.Min(rest, Volume.Zeroes.Capacity)), ref digest);
            }
        }

        if (HasDataDigest)
        {
            BinaryPrimitives.WriteUInt32LittleEndian(connection.Stream.Reserve(PduHeader.DigestSize), digest);
            connection.Stream.Commit(PduHeader.DigestSize);
        }
    }

    /// <summary>Sends a termination request, which never has digests.</summary>
    public void SendTermination(in TerminationHeader termination, ReadOnlySpan<byte> offendingHeader)
    {
        int headerLength = PduHeader.HeaderLengthOf(PduType.ControllerTermination);
        Span<byte> pdu = stackalloc byte[headerLength + offendingHeader.Length];
        var header = new PduHeader(PduType.ControllerTermination, 0, (byte)headerLength, 0, (uint)pdu.Length);
        MemoryMarshal.Write(pdu, header);
        MemoryMarshal.Write(pdu[PduHeader.Size..], termination);
        offendingHeader.CopyTo(pdu[headerLength..]);
        connection.Stream.Send(pdu);
    }

    private void Send(BufferSegment data, ref uint digest)
    {
        if (!data.IsEmpty)
        {
            digest = HasDataDigest ? data.Checksum(digest) : 0;
            connection.Stream.Send(data);
        }
    }

    private void SendHeader<T>(PduType type, in T fields, PduFlags flags = PduFlags.None, uint dataLength = 0)
        where T : struct
    {
        int headerLength = PduHeader.HeaderLengthOf(type);
        bool hasDigest = (_digests & PduFlags.HeaderDigest) != 0;
        int length = headerLength + (hasDigest ? PduHeader.DigestSize : 0);
        if (dataLength > 0)
        {
            length = (length + _alignment - 1) / _alignment * _alignment;
        }

        var header = new PduHeader(
            type,
            flags | (_digests & PduFlags.HeaderDigest),
            (byte)headerLength,
            dataLength > 0 ? (byte)length : (byte)0,
            (uint)length + dataLength + (dataLength > 0 && HasDataDigest ? PduHeader.DigestSize : 0u)
        );
        Span<byte> pdu = connection.Stream.Reserve(length)[..length];
        pdu.Clear();
        MemoryMarshal.Write(pdu, header);
        MemoryMarshal.Write(pdu[PduHeader.Size..], fields);
        if (hasDigest)
        {
            BinaryPrimitives.WriteUInt32LittleEndian(pdu[headerLength..], Crc32C.Compute(pdu[..headerLength]));
        }

        connection.Stream.Commit(length);
    }
}
