using Storage.Block;
using Storage.Coding;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Storage.Iscsi;

/// <summary>Sends PDUs with their sequence numbers, padding and digests. A PDU is begun, has its own fields filled in,
/// and is then sent.</summary>
internal sealed class PduWriter(IByteStream stream, CommandWindow window)
{
    // Shorter data are copied. Otherwise each short answer that a host leaves unread would keep a whole buffer.
    private const int LeastShared = 2048;

    private readonly byte[] _header = new byte[PduHeader.Length + sizeof(uint)];
    private uint _statSN = 1;

    /// <summary>What holds for the next PDU: the defaults until the login is over.</summary>
    public SessionParameters Parameters { get; set; } = new();

    /// <summary>Begins a PDU that carries a status, and so takes a StatSN.</summary>
    public PduHeader BeginStatus(Opcode opcode, int flags, uint taskTag)
    {
        PduHeader header = Begin(opcode, flags, taskTag);
        _statSN++;
        return header;
    }

    /// <summary>Begins a PDU that only shows the next StatSN.</summary>
    public PduHeader Begin(Opcode opcode, int flags, uint taskTag)
    {
        var header = new PduHeader(_header.AsSpan(0, PduHeader.Length));
        header.Bytes.Clear();
        (header.Bytes[0], header.Bytes[1]) = ((byte)opcode, (byte)flags);
        header[16] = taskTag;
        header[24] = _statSN;
        header[28] = window.Expected;
        header[32] = window.Highest;
        return header;
    }

    /// <summary>Sends the PDU that was begun, with a copy of some data.</summary>
    public void Send(ReadOnlySpan<byte> data = default)
    {
        SendHeader(data.Length);
        if (!data.IsEmpty)
        {
            stream.Send(data);
            SendTrailer(data.Length, Parameters.HasDataDigest ? Crc32C.Compute(data) : 0);
        }
    }

    /// <summary>Sends the PDU that was begun, with a range of what was read, from the buffers that it is in.</summary>
    /// <param name="pieces">What was read. The pieces that are sent whole are taken off.</param>
    /// <param name="sent">Bytes of the first piece that earlier PDUs have sent.</param>
    /// <param name="length">Bytes to send.</param>
    public void Send(ref ReadOnlySpan<VolumePiece> pieces, ref int sent, int length)
    {
        SendHeader(length);
        uint digest = 0;
        for (int rest = length; rest > 0; )
        {
            VolumePiece piece = pieces[0];
            BufferSegment part =
                sent < piece.Data.Length
                    ? piece.Data.Slice(sent, Math.Min(rest, piece.Data.Length - sent))
                    : Volume.Zeroes.Slice(0, Math.Min(Math.Min(rest, piece.Length - sent), Volume.Zeroes.Capacity));
            if (part.Length < LeastShared)
            {
                stream.Send(part.Span);
            }
            else
            {
                stream.Send(part);
            }

            digest = Parameters.HasDataDigest ? Crc32C.Compute(part.Span, digest) : 0;
            rest -= part.Length;
            sent += part.Length;
            if (sent == piece.Length)
            {
                pieces = pieces[1..];
                sent = 0;
            }
        }

        SendTrailer(length, digest);
    }

    /// <summary>Refuses a PDU; the session goes on.</summary>
    public void Reject(PduHeader refused, RejectReason reason)
    {
        if (refused.IsNumbered)
        {
            window.GiveBack(refused.CmdSN);
        }

        BeginStatus(Opcode.Reject, PduHeader.Final, PduHeader.NoTag).Bytes[2] = (byte)reason;
        Send(refused.Bytes);
    }

    private void SendHeader(int dataLength)
    {
        WriteInt32BigEndian(_header.AsSpan(4), dataLength);
        if (Parameters.HasHeaderDigest)
        {
            WriteUInt32LittleEndian(
                _header.AsSpan(PduHeader.Length),
                Crc32C.Compute(_header.AsSpan(0, PduHeader.Length))
            );
        }

        stream.Send(_header.AsSpan(0, Parameters.HasHeaderDigest ? _header.Length : PduHeader.Length));
    }

    private void SendTrailer(int dataLength, uint digest)
    {
        Span<byte> trailer = stackalloc byte[8];
        trailer.Clear();
        int length = -dataLength & 3;
        if (Parameters.HasDataDigest)
        {
            WriteUInt32LittleEndian(trailer[length..], Crc32C.Compute(trailer[..length], digest));
            length += sizeof(uint);
        }

        if (length > 0)
        {
            stream.Send(trailer[..length]);
        }
    }
}
