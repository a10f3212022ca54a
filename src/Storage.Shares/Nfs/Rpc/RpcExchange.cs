using Storage.Files;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Nfs;

/// <summary>Whether a server has taken a call (accept_stat).</summary>
internal enum RpcAcceptance
{
    Success = 0,
    ProgramUnavailable = 1,
    ProgramMismatch = 2,
    ProcedureUnavailable = 3,
    GarbageArguments = 4,
}

/// <summary>Carries out the calls of some programs.</summary>
internal interface IRpcPrograms
{
    /// <summary>Writes a call's results.</summary>
    /// <exception cref="MalformedDataException">Its arguments cannot be read.</exception>
    ValueTask<RpcAcceptance> DispatchAsync(uint program, uint version, RpcCall call);
}

/// <summary>Reads the header of a call, and writes that of its reply (RFC 5531).</summary>
internal static class RpcExchange
{
    public const uint RpcVersion = 2;

    /// <summary>The bytes of a reply before its results, if the call was accepted.</summary>
    public const int ReplyHeaderBytes = 24;

    private const int LongestCredential = 400;

    /// <inheritdoc cref="NfsServer.HandleAsync"/>
    public static async ValueTask AnswerAsync(
        IRpcPrograms programs,
        BufferSegment record,
        NfsConnection connection,
        XdrWriter reply
    )
    {
        const int Reply = 1;
        const int Denied = 1;
        var arguments = new XdrReader(record);
        uint id = arguments.ReadUInt32();
        arguments.ReadAtMost(0);
        reply.Write(id).Write(Reply);
        if (arguments.ReadUInt32() != RpcVersion)
        {
            reply.Write(Denied).Write(0).Write(RpcVersion).Write(RpcVersion);
            return;
        }

        (uint program, uint version, uint procedure) = (
            arguments.ReadUInt32(),
            arguments.ReadUInt32(),
            arguments.ReadUInt32()
        );
        if (ReadCaller(arguments) is not { } caller)
        {
            const int AuthenticationError = 1;
            const int RejectedCredential = 2;
            reply.Write(Denied).Write(AuthenticationError).Write(RejectedCredential);
            return;
        }

        XdrMark status = reply.Write(0).Write(0).Write(0).Mark; // accepted, and an empty verifier
        reply.Write((int)RpcAcceptance.Success);
        var call = new RpcCall(id, procedure, connection, connection.Grant.CallerOf(caller), arguments, reply)
        {
            Claimed = caller,
        };
        try
        {
            if (await programs.DispatchAsync(program, version, call) is not RpcAcceptance.Success and var refusal)
            {
                reply.Patch(status, (uint)refusal);
            }
        }
        catch (MalformedDataException)
        {
            reply.Rewind(status);
            reply.Write((int)RpcAcceptance.GarbageArguments);
        }
    }

    /// <summary>Answers the calls of NFS and MOUNT that do nothing, and those that no server here has.</summary>
    public static RpcAcceptance AnswerOther(uint program, uint version, RpcCall call)
    {
        switch (program, version)
        {
            case (RpcLimits.NfsProgram, 3 or 4) or (RpcLimits.MountProgram, 3):
                return call.Procedure == 0 ? RpcAcceptance.Success : RpcAcceptance.ProcedureUnavailable;
            case (RpcLimits.NfsProgram or RpcLimits.MountProgram, _):
                call.Reply.Write(3).Write(program == RpcLimits.NfsProgram ? 4 : 3);
                return RpcAcceptance.ProgramMismatch;
            default:
                return RpcAcceptance.ProgramUnavailable;
        }
    }

    /// <summary>Writes a reply that denies with AUTH_TOOWEAK, behind the call's number. With it a mount says at once
    /// that access is denied. If the connection were only closed, it would hang.</summary>
    public static XdrWriter Deny(XdrWriter reply) => reply.Write(1).Write(1).Write(1).Write(5);

    /// <summary>Whether a reply has results behind its header.</summary>
    public static bool HasResults(ReadOnlySpan<byte> reply) =>
        reply.Length > ReplyHeaderBytes && !reply[8..ReplyHeaderBytes].ContainsAnyExcept((byte)0);

    // Null for a flavor other than AUTH_NONE and AUTH_SYS.
    private static FileCaller? ReadCaller(XdrReader from)
    {
        const int MostGroups = 16;
        (uint flavor, BufferSegment body) = (from.ReadUInt32(), from.ReadOpaque(LongestCredential));
        from.ReadUInt32();
        from.ReadOpaque(LongestCredential);
        if (flavor != 1)
        {
            return flavor == 0 ? FileCaller.Nobody : null;
        }

        var credential = new XdrReader(body);
        credential.ReadUInt32();
        credential.ReadOpaque(byte.MaxValue);
        (uint user, uint group, int count) = (
            credential.ReadUInt32(),
            credential.ReadUInt32(),
            credential.ReadAtMost(MostGroups)
        );
        uint[] groups = count == 0 ? [] : new uint[count];
        for (int i = 0; i < count; i++)
        {
            groups[i] = credential.ReadUInt32();
        }

        return new FileCaller(user, group, groups);
    }
}
