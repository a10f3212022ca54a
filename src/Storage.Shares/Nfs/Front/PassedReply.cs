using System.Buffers.Binary;
using Storage.Reactor;

namespace Storage.Nfs;

/// <summary>Cuts a COMPOUND where it leaves the front's folders for a share, and joins the replies to the two
/// parts.</summary>
internal static class PassedReply
{
    private const int CodeAndStatusBytes = 8;

    /// <summary>Whether a share's server has accepted the SEQUENCE of the call that it answers.</summary>
    public static bool HasSequence(ReadOnlySpan<byte> reply) =>
        FirstResultsOf(reply) is > 0 and var at && WordAt(reply, at + sizeof(uint)) == (uint)NfsStatus.Ok;

    /// <summary>Has a share's server run the present operation and all behind it.</summary>
    /// <param name="compound">The call, whose reply is complete afterwards.</param>
    /// <param name="link">Leads to the server, which knows the client.</param>
    /// <param name="entersRoot">The operation has been read, and makes the share's root the current file.</param>
    public static async ValueTask PassOnAsync(Compound compound, FrontLink link, bool entersRoot)
    {
        if (compound.Place.Index <= 1 && !entersRoot)
        {
            await link.CallAsync(compound.Arguments.Bytes, compound.Reply);
        }
        else
        {
            using XdrWriter call = new(),
                reply = new();
            await link.CallAsync(WriteRest(compound, call, entersRoot), reply);
            Join(compound, reply.ToArray());
        }

        compound.IsPassedOn = true;
    }

    private static XdrWriter WriteRest(Compound compound, XdrWriter to, bool entersRoot)
    {
        BufferSegment call = compound.Arguments.Bytes;
        to.WriteFixed(call.Span[..(compound.FirstArguments - sizeof(uint))])
            .Write(compound.Operations - compound.Place.Index + 1)
            .WriteFixed(call.Span.Slice(compound.FirstArguments, SessionOperations.SequenceBytes));
        return entersRoot
            ? to.Write((int)Nfs4Operation.PutRootHandle).WriteFixed(compound.Arguments.Rest.Span)
            : to.WriteFixed(call.Span[compound.Place.Arguments..]);
    }

    private static void Join(Compound compound, ReadOnlySpan<byte> theirs)
    {
        XdrWriter reply = compound.Reply;
        int first = FirstResultsOf(theirs);
        int rest = first + CodeAndStatusBytes + SessionOperations.ResultBytes;
        if (!HasSequence(theirs) || theirs.Length < rest + CodeAndStatusBytes)
        {
            reply.Rewind(default);
            reply.WriteFixed(theirs);
            return;
        }

        // The operation keeps its own code, also where PUTROOTFH has stood for it.
        reply.Rewind(compound.Place.Results);
        reply.WriteFixed(compound.Arguments.Bytes.Span.Slice(compound.Place.Arguments, sizeof(uint)));
        reply.WriteFixed(theirs[(rest + sizeof(uint))..]);
        reply.Patch(new(RpcExchange.ReplyHeaderBytes, 0), WordAt(theirs, RpcExchange.ReplyHeaderBytes));
        reply.Patch(
            new(compound.FirstResults - sizeof(uint), 0),
            WordAt(theirs, first - sizeof(uint)) - 1 + (uint)compound.Place.Index
        );
    }

    // Behind the header, the status, the tag and the number of results; 0 if the reply has no result.
    private static int FirstResultsOf(ReadOnlySpan<byte> reply)
    {
        const int TagAt = RpcExchange.ReplyHeaderBytes + sizeof(uint);
        long at = TagAt + sizeof(uint) + ((WordAt(reply, TagAt) + 3L) & ~3) + sizeof(uint);
        return RpcExchange.HasResults(reply) && at + CodeAndStatusBytes <= reply.Length ? (int)at : 0;
    }

    private static uint WordAt(ReadOnlySpan<byte> bytes, int at) =>
        at <= bytes.Length - sizeof(uint) ? BinaryPrimitives.ReadUInt32BigEndian(bytes[at..]) : 0;
}
