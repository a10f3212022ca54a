using Storage.Security.Nvme;
using static System.Buffers.Binary.BinaryPrimitives;
using static Storage.Nvme.DhChapMessages;

namespace Storage.Nvme;

/// <summary>The messages of DH-HMAC-CHAP: AUTH_TYPE in the low byte, and AUTH_ID in the high one.</summary>
internal enum DhChapMessage
{
    Negotiate = 0x0000, // AUTH_Negotiate
    Challenge = 0x0101, // DH-HMAC-CHAP_Challenge
    Reply = 0x0201, // DH-HMAC-CHAP_Reply
    ControllerSuccess = 0x0301, // DH-HMAC-CHAP_Success1
    HostSuccess = 0x0401, // DH-HMAC-CHAP_Success2
    HostFailure = 0xF000, // AUTH_Failure2
    ControllerFailure = 0xF100, // AUTH_Failure1
}

/// <summary>RCODEEX: the explanation in a failure message.</summary>
internal enum DhChapFailure
{
    Failed = 1,
    ProtocolNotUsable = 2,
    SecureChannelMismatch = 3,
    HashNotUsable = 4,
    GroupNotUsable = 5,
    IncorrectPayload = 6,
    IncorrectMessage = 7,
}

/// <summary>
/// What all messages share (NVMe Base Specification, "NVMe In-band Authentication"). Each begins with its kind in bytes
/// 0 and 1, and has the transaction's identifier in bytes 4 and 5. The readers take any bytes, ignore what follows a
/// message, and return null for a malformed one.
/// </summary>
internal static class DhChapMessages
{
    /// <summary>CDW10 of Authentication Send and Receive: SECP E9h, SPSP1 and SPSP0 01h.</summary>
    public const uint Protocol = 0xE901_0100;

    /// <summary>Bytes of a failure message, which is the shortest.</summary>
    public const int ShortestLength = 8;

    /// <summary>Bytes of the fixed part of the messages that follow the negotiation.</summary>
    public const int HeaderLength = 16;

    public static DhChapMessage KindOf(ReadOnlySpan<byte> message) => (DhChapMessage)ReadUInt16LittleEndian(message);

    public static ushort TransactionOf(ReadOnlySpan<byte> message) => ReadUInt16LittleEndian(message[4..]);

    public static byte[] Begin(DhChapMessage kind, ushort transaction, int length)
    {
        var message = new byte[length];
        WriteUInt16LittleEndian(message, (ushort)kind);
        WriteUInt16LittleEndian(message.AsSpan(4), transaction);
        return message;
    }

    public static byte[] Failure(DhChapMessage kind, ushort transaction, DhChapFailure reason)
    {
        byte[] message = Begin(kind, transaction, ShortestLength);
        (message[6], message[7]) = (1, (byte)reason);
        return message;
    }
}

/// <summary>The host's offer. It has no hash functions if the host does not offer DH-HMAC-CHAP.</summary>
internal sealed record DhChapNegotiate(
    ushort Transaction,
    IReadOnlyList<NvmeHash> Hashes,
    IReadOnlyList<DhGroup> Groups
)
{
    private const int DescriptorLength = 64;
    private const int ListLength = 30;
    private const byte DhChap = 1;

    /// <summary>SC_C: the host wants to go on under TLS, with a key that comes of this exchange.</summary>
    public bool WantsSecureChannel { get; private init; }

    public static DhChapNegotiate? Read(byte[] message)
    {
        if (message.Length < ShortestLength || message.Length < ShortestLength + (message[7] * DescriptorLength))
        {
            return null;
        }

        byte[] offer = message
            .Skip(ShortestLength)
            .Chunk(DescriptorLength)
            .Take(message[7])
            .FirstOrDefault(one => one[0] == DhChap)
            ?? new byte[DescriptorLength];
        return offer[2] > ListLength || offer[3] > ListLength
            ? null
            : new DhChapNegotiate(
                TransactionOf(message),
                [.. offer.Skip(4).Take(offer[2]).Select(id => (NvmeHash)id)],
                [.. offer.Skip(4 + ListLength).Take(offer[3]).Select(id => (DhGroup)id)]
            )
            {
                WantsSecureChannel = message[6] != 0,
            };
    }

    public byte[] Write()
    {
        byte[] message = Begin(DhChapMessage.Negotiate, Transaction, ShortestLength + DescriptorLength);
        message[7] = 1;
        Span<byte> offer = message.AsSpan(ShortestLength);
        (offer[0], offer[2], offer[3]) = (DhChap, (byte)Hashes.Count, (byte)Groups.Count);
        Hashes.Select(hash => (byte)hash).ToArray().CopyTo(offer[4..]);
        Groups.Select(group => (byte)group).ToArray().CopyTo(offer[(4 + ListLength)..]);
        return message;
    }
}

/// <summary>The controller's choice and challenge. Without a group, the public value is empty.</summary>
internal sealed record DhChapChallenge(
    ushort Transaction,
    NvmeHash Hash,
    DhGroup Group,
    uint Sequence,
    byte[] Value,
    byte[] PublicValue
)
{
    public static DhChapChallenge? Read(byte[] message)
    {
        if (message.Length < HeaderLength || KindOf(message) != DhChapMessage.Challenge)
        {
            return null;
        }

        var (hash, group) = ((NvmeHash)message[8], (DhGroup)message[9]);
        int valueEnd = HeaderLength + message[6];
        int end = valueEnd + ReadUInt16LittleEndian(message.AsSpan(10));
        return
            hash is >= NvmeHash.Sha256 and <= NvmeHash.Sha512
            && message[6] == hash.Length()
            && Enum.IsDefined(group)
            && end <= message.Length
            ? new(
                TransactionOf(message),
                hash,
                group,
                ReadUInt32LittleEndian(message.AsSpan(12)),
                message[HeaderLength..valueEnd],
                message[valueEnd..end]
            )
            : null;
    }

    public byte[] Write()
    {
        byte[] header = Begin(DhChapMessage.Challenge, Transaction, HeaderLength);
        (header[6], header[8], header[9]) = ((byte)Value.Length, (byte)Hash, (byte)Group);
        WriteUInt16LittleEndian(header.AsSpan(10), (ushort)PublicValue.Length);
        WriteUInt32LittleEndian(header.AsSpan(12), Sequence);
        return [.. header, .. Value, .. PublicValue];
    }
}

/// <summary>The host's proof. Its challenge is empty unless the controller has to prove a key too.</summary>
internal sealed record DhChapReply(
    ushort Transaction,
    byte[] Proof,
    byte[] Challenge,
    uint Sequence,
    byte[] PublicValue
)
{
    public static DhChapReply? Read(byte[] message)
    {
        if (message.Length < HeaderLength)
        {
            return null;
        }

        int proofEnd = HeaderLength + message[6];
        int challengeEnd = proofEnd + message[6];
        int end = challengeEnd + ReadUInt16LittleEndian(message.AsSpan(10));
        return message[8] <= 1 && end <= message.Length
            ? new(
                TransactionOf(message),
                message[HeaderLength..proofEnd],
                message[8] == 1 ? message[proofEnd..challengeEnd] : [],
                ReadUInt32LittleEndian(message.AsSpan(12)),
                message[challengeEnd..end]
            )
            : null;
    }

    public byte[] Write()
    {
        byte[] header = Begin(DhChapMessage.Reply, Transaction, HeaderLength);
        (header[6], header[8]) = ((byte)Proof.Length, (byte)Math.Sign(Challenge.Length));
        WriteUInt16LittleEndian(header.AsSpan(10), (ushort)PublicValue.Length);
        WriteUInt32LittleEndian(header.AsSpan(12), Sequence);
        return [.. header, .. Proof, .. Challenge.Length > 0 ? Challenge : new byte[Proof.Length], .. PublicValue];
    }
}

/// <summary>The controller has accepted the host. Its own proof is empty unless the host has asked for it.</summary>
internal sealed record DhChapSuccess(ushort Transaction, int HashLength, byte[] Proof)
{
    public static DhChapSuccess? Read(byte[] message) =>
        message.Length >= HeaderLength
        && KindOf(message) == DhChapMessage.ControllerSuccess
        && message.Length >= HeaderLength + message[6]
            ? new(
                TransactionOf(message),
                message[6],
                message[8] == 1 ? message[HeaderLength..(HeaderLength + message[6])] : []
            )
            : null;

    public byte[] Write()
    {
        byte[] header = Begin(DhChapMessage.ControllerSuccess, Transaction, HeaderLength);
        (header[6], header[8]) = ((byte)HashLength, (byte)Math.Sign(Proof.Length));
        return [.. header, .. Proof];
    }
}
