using System.Security.Cryptography;

namespace Storage.Nfs;

/// <summary>The operations by which clients come and go.</summary>
internal sealed class ClientOperations(Nfs4State state, long incarnation)
{
    /// <summary>The most bytes of the name of a client or of an owner.</summary>
    public const int LongestOwner = 1024;

    private const uint KnownFlags = 0x4007_0103;
    private const uint UpdatesConfirmed = 0x4000_0000;
    private const uint IsConfirmed = 0x8000_0000;
    private const uint WithoutPnfs = 0x0001_0000;

    /// <summary>EXCHANGE_ID, with the cases of RFC 8881, section 18.35.4.</summary>
    public NfsStatus ExchangeId(Compound compound)
    {
        XdrReader from = compound.Arguments;
        ulong verifier = from.ReadUInt64();
        string name = Convert.ToHexString(SHA256.HashData(from.ReadOpaque(LongestOwner).Span), 0, 16);
        uint flags = from.ReadUInt32();
        if (from.ReadAtMost(2) is not 0 and var protection)
        {
            // Both kinds of protection need Kerberos.
            return protection == 1 ? NfsStatus.Invalid : NfsStatus.CipherNotSupported;
        }

        if (from.ReadAtMost(1) == 1)
        {
            _ = (from.ReadOpaque(), from.ReadOpaque(), from.ReadFixed(12)); // which program the client is
        }

        Nfs4Client? client = state.Clients.Find(name, isConfirmed: true);
        NfsStatus status =
            (flags & ~KnownFlags) != 0
                ? NfsStatus.Invalid
                : Judge(compound, client, verifier, (flags & UpdatesConfirmed) != 0);
        if (status != NfsStatus.Ok)
        {
            return status;
        }

        // Either the recorded client comes back, and the name is in use, or its grace ends.
        if (state.Grace.AwaitsNamesake(name, verifier, compound.Call.Connection.HostHash))
        {
            return NfsStatus.Delay;
        }

        if (client is not null && client.User != compound.Caller.User)
        {
            state.EndEarlierLife(name); // it has no state
        }

        if (client?.Verifier != verifier || client.User != compound.Caller.User)
        {
            StateNeed need = state.Grace.Missing.Contains(name) ? StateNeed.Reclaim : StateNeed.Request;
            client = state.Account.HasRoomFor(need)
                ? state.Clients.TryAdd(name, verifier, compound.Caller.User, compound.Call.Grant.Host)
                : null;
        }

        if (client is null)
        {
            return NfsStatus.Delay;
        }

        // Each share is a server of its own to its clients, whichever gateway serves it.
        byte[] server = BitConverter.GetBytes(incarnation);
        compound.Reply.WriteHyper(client.Id).Write(client.LastSession.Sequence + 1);
        compound.Reply.Write(WithoutPnfs | (client.IsConfirmed ? IsConfirmed : 0)).Write(0);
        compound.Reply.WriteHyper(0).WriteOpaque(server).WriteOpaque(server).Write(0);
        return NfsStatus.Ok;
    }

    public async ValueTask<NfsStatus> DestroyAsync(Compound compound)
    {
        if (state.Clients.Find(compound.Arguments.ReadUInt64()) is not { } client)
        {
            return NfsStatus.StaleClientId;
        }

        if (client.Sessions.Count > 0 || client.States.Count > 0)
        {
            return NfsStatus.ClientIdBusy;
        }

        await state.ExpelAsync(client);
        return NfsStatus.Ok;
    }

    public NfsStatus CompleteReclaim(Compound compound)
    {
        if (compound.Arguments.ReadBoolean())
        {
            return compound.Handle == default ? NfsStatus.NoHandle : NfsStatus.Ok; // only for file systems that migrate
        }

        if (compound.Client.HasReclaimed)
        {
            return NfsStatus.CompleteAlready;
        }

        state.CompleteReclaim(compound.Client);
        return NfsStatus.Ok;
    }

    // Two machines with the same name would each pass for the other's restart, and take its locks away without a word.
    private static NfsStatus Judge(Compound compound, Nfs4Client? known, ulong verifier, bool isUpdate)
    {
        if (known is null)
        {
            return isUpdate ? NfsStatus.NoEntry : NfsStatus.Ok;
        }

        bool isOther =
            known.User != compound.Caller.User
            || (known.Verifier != verifier && known.Host != compound.Call.Grant.Host);
        return !isUpdate
                ? (isOther && known.Sessions.Count + known.States.Count > 0 ? NfsStatus.ClientIdInUse : NfsStatus.Ok)
            : known.Verifier != verifier ? NfsStatus.NotSame
            : isOther ? NfsStatus.NotPermitted
            : NfsStatus.Ok;
    }
}
