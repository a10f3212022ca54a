using Storage.Wire;
using Code = Storage.Nfs.Nfs4Operation;

namespace Storage.Nfs;

/// <summary>Runs the operations of a COMPOUND one after the other, within the limits of its session. It has the
/// operations on clients and sessions, and each kind of server adds those on files.</summary>
internal abstract class CompoundRunner
{
    private const int LongestTag = 1024;
    private const int LastOfMinorVersion1 = (int)Code.ReclaimComplete;

    /// <param name="keeper">The clients.</param>
    /// <param name="server">Names the server to its clients.</param>
    protected CompoundRunner(ClientKeeper keeper, byte[] server)
    {
        var clients = new ClientOperations(keeper, server);
        var sessions = new SessionOperations(keeper, HasRunBeforeAsync);
        Table = new()
        {
            [Code.ExchangeId] = new(Needs.Nothing, clients.ExchangeIdAsync),
            [Code.DestroyClientId] = new(Needs.Nothing, clients.DestroyAsync),
            [Code.ReclaimComplete] = new(Needs.Session, clients.CompleteReclaimAsync),
            [Code.CreateSession] = new(Needs.Nothing, sessions.Create),
            [Code.DestroySession] = new(Needs.Nothing, sessions.Destroy),
            [Code.BindConnection] = new(Needs.Nothing, sessions.BindConnection),
            [Code.ControlBackChannel] = new(Needs.Session, SessionOperations.ControlBackChannel),
            [Code.Sequence] = new(Needs.Nothing, sessions.SequenceAsync),
            [Code.SaveHandle] = new(Needs.Handle, HandleOperations.Save),
            [Code.RestoreHandle] = new(Needs.Session, HandleOperations.Restore),
        };
    }

    [Flags]
    protected enum Needs
    {
        Nothing = 0,
        Session = 1,
        Handle = Session | 2,
        Directory = Handle | 4,
        RegularFile = Handle | 8,

        // The client may change the current file.
        Change = 16,
    }

    protected Dictionary<Code, Row> Table { get; }

    public async ValueTask RunAsync(RpcCall call)
    {
        XdrWriter reply = call.Reply;
        XdrMark start = reply.Mark;
        XdrMark count = reply.Write(0).WriteOpaque(call.Arguments.ReadOpaque(LongestTag).Span).Mark;
        reply.Write(0);
        if (call.Arguments.ReadUInt32() is not ((1 or 2) and var minorVersion))
        {
            reply.Patch(start, (uint)NfsStatus.MinorVersionMismatch);
            return;
        }

        var compound = new Compound(call, (int)minorVersion, call.Arguments.ReadAtMost(int.MaxValue));
        byte[]? kept = null;
        try
        {
            NfsStatus status = NfsStatus.Ok;
            for (int index = 0; index < compound.Operations && status == NfsStatus.Ok; index++)
            {
                status = await RunAsync(compound, index);
                if (compound.IsPassedOn)
                {
                    // After a refusal of its SEQUENCE, a client uses the same number again.
                    kept =
                        !PassedReply.HasSequence(reply.Since(default)) ? null
                        : compound.IsCached ? reply.ToArray()[start.Position..]
                        : [];
                    return;
                }

                reply.Patch(count, (uint)index + 1);
                if (compound.Replay is [_, ..] replay)
                {
                    reply.Rewind(start);
                    reply.WriteFixed(replay);
                    return;
                }
            }

            reply.Patch(start, (uint)status);
            kept = compound.IsCached ? reply.ToArray()[start.Position..] : [];
        }
        finally
        {
            compound.Slot?.End(compound.Client, kept);
        }
    }

    protected static NfsStatus JudgePlace(Compound compound, int index, Code code, Needs needs) =>
        index > 0
            ? (
                code == Code.Sequence ? NfsStatus.SequencePosition
                : code == Code.BindConnection ? NfsStatus.NotOnlyOperation
                : compound.Replay is not null ? NfsStatus.RetryUncached
                : compound.Session is { Client.IsGone: true } ? NfsStatus.BadSession
                : NfsStatus.Ok
            )
        : code == Code.Sequence ? NfsStatus.Ok
        : needs != Needs.Nothing ? NfsStatus.NotInSession
        : compound.Operations > 1 ? NfsStatus.NotOnlyOperation
        : NfsStatus.Ok;

    /// <summary>Whether a request of an unknown session is answered nevertheless, because it may have run.</summary>
    protected abstract ValueTask<bool> HasRunBeforeAsync(Compound compound);

    /// <summary>Runs one operation, whose code has been read.</summary>
    protected abstract ValueTask<NfsStatus> RunAsync(Compound compound, int index, Code code);

    protected void Add(Dictionary<Code, Row> rows) => rows.ToList().ForEach(row => Table.Add(row.Key, row.Value));

    private async ValueTask<NfsStatus> RunAsync(Compound compound, int index)
    {
        XdrWriter reply = compound.Reply;
        XdrMark start = reply.Mark;
        compound.Place = (index, compound.Arguments.Position, start);
        XdrMark results = reply.Write(0).Write(0).Mark;
        Code code = Code.Illegal;
        NfsStatus status;
        try
        {
            uint number = compound.Arguments.ReadUInt32();
            bool isKnown =
                number >= (uint)Code.Access
                && number <= (compound.MinorVersion == 1 ? LastOfMinorVersion1 : (uint)Code.RemoveExtended);
            code = isKnown ? (Code)number : Code.Illegal;
            status = isKnown ? await RunAsync(compound, index, code) : NfsStatus.IllegalOperation;
        }
        catch (MalformedDataException)
        {
            status = NfsStatus.BadXdr;
        }

        if (compound.IsPassedOn)
        {
            return status;
        }

        if (status is NfsStatus.Ok or NfsStatus.Denied && compound.Session is { Limits: var limits })
        {
            // The next operation's refusal has to fit too.
            int needed = reply.Length + (index + 1 < compound.Operations ? 3 * sizeof(uint) : 0);
            status =
                needed > Math.Min(limits.ReplyBytes, compound.Call.ReplyBudget) ? NfsStatus.ReplyTooBig
                : compound.IsCached && reply.Length > limits.CachedBytes ? NfsStatus.ReplyTooBigToCache
                : status;
        }

        if (status is not (NfsStatus.Ok or NfsStatus.Denied))
        {
            // SETATTR says which attributes it has set, also when it fails.
            reply.Rewind(results);
            reply.WriteFixed(code == Code.SetAttributes ? new byte[sizeof(uint)] : []);
        }

        reply.Patch(start, (uint)code);
        reply.Patch(start with { Position = start.Position + sizeof(uint) }, (uint)status);
        return status;
    }

    protected sealed record Row(Needs Needs, Func<Compound, ValueTask<NfsStatus>> Run)
    {
        public Row(Needs needs, Func<Compound, NfsStatus> run)
            : this(needs, compound => new ValueTask<NfsStatus>(run(compound))) { }
    }
}
