using Storage.Coding;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Iscsi;

/// <summary>Takes the PDUs that a <see cref="PduReader"/> finds.</summary>
internal interface IPduHandler
{
    /// <summary>A header has arrived, and its digest is right.</summary>
    /// <returns>Where the beginning of the data segment goes. What does not fit there is dropped.</returns>
    BufferSegment BeginPdu(PduHeader header);

    /// <summary>All of the PDU has arrived, and its data digest is right.</summary>
    void EndPdu(PduHeader header);
}

/// <summary>Cuts a stream into PDUs and checks their lengths and digests. Data segments go straight into the handler's
/// buffers. Its methods throw <see cref="IscsiProtocolException"/>.</summary>
internal sealed class PduReader(IByteStream stream, IPduHandler handler)
{
    private const int DigestLength = 4;

    private readonly byte[] _header = new byte[PduHeader.Length];
    private int _longestSegment = SessionParameters.LoginSegment;
    private bool _hasHeaderDigest;
    private bool _hasDataDigest;
    private bool _isInPdu;
    private int _toDrop; // data that nobody wants, and the padding
    private bool _awaitsDigest;
    private uint _digest;

    /// <summary>The login is over, and what it has agreed on holds from the next PDU on.</summary>
    public void Apply(SessionParameters parameters)
    {
        (_hasHeaderDigest, _hasDataDigest) = (parameters.HasHeaderDigest, parameters.HasDataDigest);
        _longestSegment = SessionParameters.LongestSegment;
    }

    /// <returns>The bytes consumed; 0 if more are needed.</returns>
    public int Receive(ReadOnlySpan<byte> data)
    {
        if (!_isInPdu)
        {
            return ReceiveHeader(data);
        }

        int consumed = Math.Min(_toDrop, data.Length);
        if (consumed > 0)
        {
            _digest = _awaitsDigest ? Crc32C.Compute(data[..consumed], _digest) : 0;
            _toDrop -= consumed;
        }
        else if (data.Length >= DigestLength)
        {
            if (ReadUInt32LittleEndian(data) != _digest)
            {
                throw new IscsiProtocolException("a data digest is wrong");
            }

            (consumed, _awaitsDigest) = (DigestLength, false);
        }

        EndIfComplete();
        return consumed;
    }

    /// <summary>The buffer that the handler has named is full.</summary>
    public void ReceivePayload(BufferSegment payload)
    {
        _digest = _awaitsDigest ? Crc32C.Compute(payload.Span) : 0;
        EndIfComplete();
    }

    private int ReceiveHeader(ReadOnlySpan<byte> data)
    {
        if (data.Length < PduHeader.Length)
        {
            return 0;
        }

        // Additional headers are skipped. They serve long CDBs and bidirectional commands, which are all refused.
        int headers = PduHeader.Length + (4 * data[4]);
        int consumed = headers + (_hasHeaderDigest ? DigestLength : 0);
        if (data.Length < consumed)
        {
            return 0;
        }

        if (_hasHeaderDigest && ReadUInt32LittleEndian(data[headers..]) != Crc32C.Compute(data[..headers]))
        {
            throw new IscsiProtocolException("a header digest is wrong");
        }

        data[..PduHeader.Length].CopyTo(_header);
        var header = new PduHeader(_header);
        int length = header.DataLength;
        if (length > _longestSegment)
        {
            throw new IscsiProtocolException($"a PDU has {length} bytes of data; the limit is {_longestSegment}");
        }

        BufferSegment destination = handler.BeginPdu(header);
        (_isInPdu, _digest, _awaitsDigest) = (true, 0, _hasDataDigest && length > 0);
        _toDrop = length - destination.Length + (-length & 3);
        if (destination.IsEmpty)
        {
            EndIfComplete();
        }
        else
        {
            stream.ReceiveInto(destination);
        }

        return consumed;
    }

    private void EndIfComplete()
    {
        if (_toDrop == 0 && !_awaitsDigest)
        {
            _isInPdu = false;
            handler.EndPdu(new PduHeader(_header));
        }
    }
}
