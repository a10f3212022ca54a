using Storage.Wire;

namespace Storage.Nfs;

/// <summary>The operations on sessions. A session has no back channel, because the server gives no delegations. Any
/// admitted connection may carry its requests.</summary>
/// <param name="state">The clients.</param>
/// <param name="hasRunBefore">Says whether a request of an unknown session is answered nevertheless.</param>
internal sealed class SessionOperations(ClientKeeper state, Func<Compound, ValueTask<bool>> hasRunBefore)
{
    public const int MostSessions = 8;

    /// <summary>The bytes of SEQUENCE with its arguments.</summary>
    public const int SequenceBytes = 36;

    /// <summary>The bytes of the results of a SEQUENCE that has succeeded.</summary>
    public const int ResultBytes = 36;

    private const uint KnownFlags = 0x7;
    private const uint ForeChannel = 0x1;

    public static NfsStatus ControlBackChannel(Compound compound)
    {
        SkipCallbacks(compound.Arguments);
        return NfsStatus.Ok;
    }

    public NfsStatus Create(Compound compound)
    {
        XdrReader from = compound.Arguments;
        (ulong id, uint sequence, uint flags) = (from.ReadUInt64(), from.ReadUInt32(), from.ReadUInt32());
        (ChannelLimits fore, ChannelLimits back) = (ChannelLimits.Negotiate(from), ChannelLimits.Negotiate(from));
        SkipCallbacks(from);
        if (state.Clients.Find(id) is not { Introduction: null } client)
        {
            return NfsStatus.StaleClientId;
        }

        if (client.LastSession is (var last, { } results) && last == sequence)
        {
            compound.Reply.WriteFixed(results);
            return NfsStatus.Ok;
        }

        NfsStatus status =
            !client.IsConfirmed && client.User != compound.Caller.User ? NfsStatus.ClientIdInUse
            : sequence != client.LastSession.Sequence + 1 ? NfsStatus.SequenceMisordered
            : (flags & ~KnownFlags) != 0 ? NfsStatus.Invalid
            : fore.IsTooSmall || back.IsTooSmall ? NfsStatus.TooSmall
            : client.Sessions.Count >= MostSessions ? NfsStatus.NoSpace
            : NfsStatus.Ok;
        if (status == NfsStatus.Ok)
        {
            // Each slot keeps a reply, so sessions get narrow when memory is short.
            state.Account.Update();
            bool isCrowded = !state.Account.HasRoomFor(StateNeed.Speed);
            fore = isCrowded ? fore with { Slots = Math.Min(fore.Slots, client.Sessions.Count == 0 ? 8u : 1u) } : fore;
            var session = new Nfs4Session(client, state.Clients.DrawNumber(), fore);
            client.Sessions.Add(session);
            XdrMark start = compound.Reply.Mark;
            fore.Write(session.WriteId(compound.Reply).Write(sequence).Write(0));
            back.Write(compound.Reply);
            client.LastSession = (sequence, compound.Reply.Since(start).ToArray());
            client.Renew(compound.Call.Connection);
            if (!client.IsConfirmed)
            {
                state.Confirm(client);
            }
        }

        return status;
    }

    public NfsStatus Destroy(Compound compound) =>
        state.Clients.ReadSession(compound.Arguments) is { } session && session.Client.Sessions.Remove(session)
            ? NfsStatus.Ok
            : NfsStatus.BadSession;

    public NfsStatus BindConnection(Compound compound)
    {
        Nfs4Session? session = state.Clients.ReadSession(compound.Arguments);
        (uint channels, _) = (compound.Arguments.ReadUInt32(), compound.Arguments.ReadBoolean());
        session?.WriteId(compound.Reply).Write(ForeChannel).Write(false);
        return session is null ? NfsStatus.BadSession
            : channels is 1 or 3 ? NfsStatus.Ok
            : NfsStatus.Invalid;
    }

    public async ValueTask<NfsStatus> SequenceAsync(Compound compound)
    {
        XdrReader from = compound.Arguments;
        (ulong client, ulong number) = (from.ReadUInt64(), from.ReadUInt64());
        Nfs4Session? session = state.Clients.FindSession(client, number);
        (uint sequence, uint index, uint highestUsed, bool isCached) = (
            from.ReadUInt32(),
            from.ReadUInt32(),
            from.ReadUInt32(),
            from.ReadBoolean()
        );

        // Only a reply that is kept could be taken for that of another request.
        CallDigest digest = isCached ? CallDigest.Of(compound.Call.Claimed, from) : default;
        compound.Key = digest.ToKey(number, ((ulong)sequence << 32) | (index << 8));
        if (session is null && isCached && await hasRunBefore(compound))
        {
            if (compound.IsPassedOn)
            {
                return NfsStatus.Ok;
            }

            compound.HasRunBefore = true;
            compound.Reply.WriteHyper(client).WriteHyper(number).Write(sequence).Write(index);
            compound.Reply.Write(highestUsed).Write(highestUsed).Write(0);
            return NfsStatus.Ok;
        }

        NfsStatus status =
            session is null ? NfsStatus.BadSession
            : index >= session.Limits.Slots ? NfsStatus.BadSlot
            : from.Bytes.Length > session.Limits.RequestBytes ? NfsStatus.RequestTooBig
            : compound.Operations > session.Limits.Operations ? NfsStatus.TooManyOperations
            : isCached && compound.Reply.Length + ResultBytes > session.Limits.CachedBytes
                ? NfsStatus.ReplyTooBigToCache
            : NfsStatus.Ok;
        if (status != NfsStatus.Ok)
        {
            return status;
        }

        session!.Client.MinorVersion = compound.MinorVersion;

        // A client repeats a request on a new connection while the first try still runs, and gets that one's reply.
        SessionSlot slot = session!.Slots[index] ??= new SessionSlot();
        while (slot.IsBusy && sequence == slot.Sequence)
        {
            await slot.Ended;
        }

        IntroducedClient? way = session.Client.Introduction;
        if (sequence == slot.Sequence && slot.Reply is not null)
        {
            if (slot.Reply.Length > 0 && digest != slot.Digest)
            {
                return NfsStatus.SequenceFalseRetry;
            }

            compound.Replay = slot.Reply;
        }
        else if (way is not null && (session.IsRetired || !way.Connections.Contains(compound.Call.Connection)))
        {
            // The first try may still lie at another front, and must not run after this answer.
            session.IsRetired = true;
            return NfsStatus.BadSession;
        }
        else if (!slot.IsBusy && (sequence == slot.Sequence + 1 || (way is not null && slot.IsBehind(sequence))))
        {
            slot.Begin(session.Client, sequence, digest);
            (compound.Slot, compound.IsCached) = (slot, isCached);
        }
        else
        {
            return slot.IsBusy && sequence == slot.Sequence + 1 ? NfsStatus.Delay : NfsStatus.SequenceMisordered;
        }

        compound.Session = session;
        session.Client.Renew(compound.Call.Connection);
        uint highest = session.Limits.Slots - 1;
        session.WriteId(compound.Reply).Write(sequence).Write(index).Write(highest).Write(highest).Write(0);
        return NfsStatus.Ok;
    }

    // The program and the credentials for calls to the client.
    private static void SkipCallbacks(XdrReader from)
    {
        const int MostFlavors = 16;
        from.ReadUInt32();
        for (int left = from.ReadAtMost(MostFlavors); left > 0; left--)
        {
            switch (from.ReadUInt32())
            {
                case 0: // AUTH_NONE
                    break;
                case 1: // AUTH_SYS
                    _ = (
                        from.ReadUInt32(),
                        from.ReadOpaque(),
                        from.ReadUInt64(),
                        from.ReadFixed(sizeof(uint) * from.ReadAtMost(16))
                    );
                    break;
                case 6: // RPCSEC_GSS
                    _ = (from.ReadUInt32(), from.ReadOpaque(), from.ReadOpaque());
                    break;
                default:
                    throw new MalformedDataException("a callback has an unknown flavor");
            }
        }
    }
}
