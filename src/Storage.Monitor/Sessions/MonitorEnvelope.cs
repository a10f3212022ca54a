using Google.Protobuf;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Wire;

namespace Storage.Monitor.Sessions;

/// <summary>A message of an OSD or client that a follower passes on to the leader. Body: version u8, kind u8, id u64,
/// instance u64, type u16, the message's body, the sender's <see cref="Principal"/>.</summary>
/// <param name="Origin">Who sent it to the follower.</param>
/// <param name="Principal">As whom the sender is known.</param>
/// <param name="Type">The type of the sender's message.</param>
/// <param name="Body">The body of the sender's message.</param>
public readonly record struct MonitorForward(
    PeerIdentity Origin,
    Principal Principal,
    MessageType Type,
    ReadOnlyMemory<byte> Body
)
{
    private const byte FormatVersion = 1;

    internal void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteByte((byte)Origin.Kind);
        writer.WriteUInt64(Origin.Id);
        writer.WriteUInt64(Origin.Instance);
        writer.WriteUInt16((ushort)Type);
        writer.WriteBytes(Body.Span);
        Principal.EncodeUnlessAnybody(writer);
    }

    /// <summary>Reads the body of a <see cref="MessageType.MonitorForward"/>; the result has its own copy.</summary>
    /// <exception cref="MalformedDataException">The bytes are no such body.</exception>
    public static MonitorForward Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "forwarded message");
        var origin = new PeerIdentity((EntityKind)reader.ReadByte(), reader.ReadUInt64(), reader.ReadUInt64());
        var type = (MessageType)reader.ReadUInt16();
        byte[] message = reader.ReadBytes().ToArray();
        return new MonitorForward(origin, Principal.DecodeRest(ref reader), type, message);
    }
}

/// <summary>An admin request that a follower passes on. Body: version u8, correlation u64 (the follower's), id (2 ×
/// u64; the client's, or drawn by the follower's process), method, request bytes, the client's address
/// (from version 4 on), <see cref="FirstSentAfter"/> i64 (from version 5 on; in version 6, -1 for none),
/// <see cref="Command"/> bytes (in version 6), the client's <see cref="Principal"/>.</summary>
internal readonly record struct AdminRequestMessage(
    ulong Correlation,
    RequestId Id,
    Principal Principal,
    string Method,
    ReadOnlyMemory<byte> Body
)
{
    private const byte FormatVersion = 6;
    private const byte VersionWithoutCommand = 5;
    private const byte VersionWithoutAge = 4;
    private const byte VersionWithoutAddress = 3;

    /// <summary>The client's address; null for a leader that may be of release 1.4.</summary>
    public string? From { get; init; }

    /// <summary>See <see cref="Rpc.Admin.AdminRequest.FirstSentAfter"/>; null for a leader that may be of release 1.5.
    /// It is sent only together with <see cref="From"/>.</summary>
    public long? FirstSentAfter { get; init; }

    /// <summary>See <see cref="Rpc.Admin.AdminRequest.Command"/>; null for a leader that may be of release 1.5. It is
    /// sent only together with <see cref="From"/>.</summary>
    public Rpc.Admin.AuditEntry? Command { get; init; }

    public void Encode(WireWriter writer)
    {
        writer.WriteByte(
            From is null ? VersionWithoutAddress
            : Command is not null ? FormatVersion
            : FirstSentAfter is null ? VersionWithoutAge
            : VersionWithoutCommand
        );
        writer.WriteUInt64(Correlation);
        writer.WriteUInt64(Id.Origin);
        writer.WriteUInt64(Id.Number);
        writer.WriteString(Method);
        writer.WriteBytes(Body.Span);
        if (From is not null)
        {
            writer.WriteString(From);
            if (Command is not null)
            {
                writer.WriteInt64(FirstSentAfter ?? -1);
                writer.WriteBytes(Command.ToByteArray());
            }
            else if (FirstSentAfter is { } count)
            {
                writer.WriteInt64(count);
            }
        }

        Principal.EncodeUnlessAnybody(writer);
    }

    public static AdminRequestMessage Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        byte version = reader.ReadVersion(FormatVersion, "admin request");
        ulong correlation = reader.ReadUInt64();
        var id = new RequestId(reader.ReadUInt64(), reader.ReadUInt64());
        string method = reader.ReadString();
        byte[] request = reader.ReadBytes().ToArray();
        string? from = version > VersionWithoutAddress ? reader.ReadString() : null;
        long? firstSentAfter = version > VersionWithoutAge ? reader.ReadInt64() : null;
        Rpc.Admin.AuditEntry? command =
            version > VersionWithoutCommand ? Audit.AuditLog.Parse(reader.ReadBytes()) : null;
        return new AdminRequestMessage(correlation, id, Principal.DecodeRest(ref reader), method, request)
        {
            From = from,
            FirstSentAfter = command is not null && firstSentAfter < 0 ? null : firstSentAfter,
            Command = command,
        };
    }
}

/// <summary>The leader's answer. Body: version u8, correlation u64, reason of the refusal u8, message, reply
/// bytes.</summary>
internal readonly record struct AdminReplyMessage(ulong Correlation, Refusal Refusal, ReadOnlyMemory<byte> Reply)
{
    private const byte FormatVersion = 1;

    public void Encode(WireWriter writer)
    {
        writer.WriteByte(FormatVersion);
        writer.WriteUInt64(Correlation);
        writer.WriteByte((byte)Refusal.Reason);
        writer.WriteString(Refusal.Message ?? "");
        writer.WriteBytes(Reply.Span);
    }

    public static AdminReplyMessage Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "admin reply");
        var message = new AdminReplyMessage(
            reader.ReadUInt64(),
            new Refusal((RefusalReason)reader.ReadByte(), reader.ReadString()),
            reader.ReadBytes().ToArray()
        );
        reader.ExpectEnd();
        return message;
    }
}
