using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Osd.Protocol;

/// <summary>Reads from a message between OSDs what the sender claims to hold, for traces and checkers. Each method
/// takes the whole body, and throws <see cref="MalformedDataException"/> if it is not of the named type.</summary>
public static class PeerClaims
{
    /// <summary>The object that a piece of a copy, or the answer to one, is about; and whether a piece says that
    /// somebody waits for it.</summary>
    public static (PgId Group, ObjectId Id, bool IsUrgent) PieceOf(MessageType type, ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        PgId group = GroupHeader.Decode(ref reader).Group;
        ObjectId id = ObjectId.Decode(ref reader);
        reader.ReadPgVersion();
        return (group, id, type == OsdMessageType.Push && (reader.ReadByte() & PushFlags.Urgent) != 0);
    }

    /// <summary>The sender's copy, by an <see cref="OsdMessageType.InfoReply"/> or a
    /// <see cref="OsdMessageType.Notify"/>.</summary>
    /// <returns>Null if the sender has no copy.</returns>
    public static CopyInfo? CopyOf(MessageType type, ReadOnlySpan<byte> body)
    {
        WireReader reader = AfterHeader(body);
        return type == OsdMessageType.InfoReply && !reader.ReadBoolean()
            ? null
            : CopyInfo.Of(PgInfo.Decode(ref reader));
    }

    /// <summary>The object that a <see cref="OsdMessageType.PushReply"/> confirms to have taken whole.</summary>
    /// <returns>Null if it answers an earlier piece, or refuses one.</returns>
    public static (ObjectId Id, PgVersion Version)? ObjectTaken(ReadOnlySpan<byte> body)
    {
        WireReader reader = AfterHeader(body);
        ObjectId id = ObjectId.Decode(ref reader);
        PgVersion version = reader.ReadPgVersion();
        bool isLast = reader.ReadBoolean();
        return isLast && (PieceOutcome)reader.ReadByte() == PieceOutcome.Taken ? (id, version) : null;
    }

    /// <summary>How far the sender is filled, by a <see cref="OsdMessageType.BackfillProgressReply"/>.</summary>
    public static (bool IsComplete, ObjectId? Cursor) FilledTo(ReadOnlySpan<byte> body)
    {
        WireReader reader = AfterHeader(body);
        return (reader.ReadBoolean(), reader.ReadCursor());
    }

    private static WireReader AfterHeader(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        GroupHeader.Decode(ref reader);
        return reader;
    }
}
