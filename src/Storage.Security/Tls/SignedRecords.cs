using System.Buffers.Binary;
using System.Security.Cryptography;
using Storage.Reactor;

namespace Storage.Security.Tls;

/// <summary>
/// Records that anybody can read and nobody can change, repeat, drop or reorder: length u32, tag (16 bytes), bytes.
/// The tag is their AES-GMAC, with the record's number as the nonce and a key for each direction that the TLS
/// handshake gave. TLS 1.3 in OpenSSL 3.0 has no suite that does not encrypt.
/// </summary>
internal sealed class SignedRecords : IRecords
{
    private const int KeyLength = 16;
    private const int TagLength = 16;
    private const int HeadLength = sizeof(int) + TagLength;
    private const int Longest = IRecords.Longest;

    private readonly RecordCarrier _carrier;
    private readonly AesGcm _sending;
    private readonly AesGcm _receiving;
    private readonly byte[] _nonce = new byte[12];
    private ulong _sent;
    private ulong _received;
    private int _proved; // bytes at the carrier's front that belong to a record whose tag was right

    public SignedRecords(TlsSession session, RecordCarrier carrier, bool dials)
    {
        Span<byte> keys = stackalloc byte[2 * KeyLength];
        session.ExportKeys(keys);
        _carrier = carrier;
        _sending = new AesGcm(keys.Slice(dials ? 0 : KeyLength, KeyLength), TagLength);
        _receiving = new AesGcm(keys.Slice(dials ? KeyLength : 0, KeyLength), TagLength);
        CryptographicOperations.ZeroMemory(keys);
    }

    public bool MayHaveMore => !_carrier.Rest.IsEmpty;

    public void Write(ReadOnlySpan<byte> bytes)
    {
        for (int at = 0; at < bytes.Length; at += Longest)
        {
            ReadOnlySpan<byte> record = bytes.Slice(at, Math.Min(Longest, bytes.Length - at));
            WriteHead(record);
            _carrier.Stream.Send(record);
        }
    }

    public void Write(BufferSegment bytes)
    {
        for (int at = 0; at < bytes.Length; at += Longest)
        {
            BufferSegment record = bytes.Slice(at, Math.Min(Longest, bytes.Length - at));
            WriteHead(record.Span);
            _carrier.Stream.Send(record);
        }
    }

    public int Read(Span<byte> room)
    {
        if (_proved == 0)
        {
            Prove(_carrier.Rest);
        }

        int count = _carrier.Take(room[..Math.Min(room.Length, _proved)]);
        _proved -= count;
        return count;
    }

    public void Dispose()
    {
        _sending.Dispose();
        _receiving.Dispose();
    }

    private void WriteHead(ReadOnlySpan<byte> record)
    {
        Span<byte> head = _carrier.Stream.Reserve(HeadLength);
        BinaryPrimitives.WriteInt32LittleEndian(head, record.Length);
        _sending.Encrypt(Nonce(_sent++), [], [], head[sizeof(int)..], record);
        _carrier.Stream.Commit(HeadLength);
    }

    private void Prove(ReadOnlySpan<byte> rest)
    {
        if (!BinaryPrimitives.TryReadInt32LittleEndian(rest, out int length))
        {
            return;
        }

        if (length is <= 0 or > Longest)
        {
            _carrier.Failure = $"a record of {length} bytes; the limit is {Longest}";
        }
        else if (rest.Length >= HeadLength + length)
        {
            try
            {
                _receiving.Decrypt(
                    Nonce(_received++),
                    [],
                    rest[sizeof(int)..HeadLength],
                    [],
                    rest.Slice(HeadLength, length)
                );
                _carrier.Consumed += HeadLength;
                _proved = length;
            }
            catch (AuthenticationTagMismatchException)
            {
                _carrier.Failure = "a record was changed on its way";
            }
        }
    }

    private ReadOnlySpan<byte> Nonce(ulong record)
    {
        BinaryPrimitives.WriteUInt64LittleEndian(_nonce, record);
        return _nonce;
    }
}
