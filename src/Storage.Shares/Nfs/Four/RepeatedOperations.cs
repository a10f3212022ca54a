using Storage.Files;
using Code = Storage.Nfs.Nfs4Operation;

namespace Storage.Nfs;

/// <summary>
/// Answers a request that has changed the share in a session which is gone, usually with its server. Its client sends
/// it once more as it was. If that try were refused with BADSESSION, the client would send it as a new request of a new
/// session, and it would run twice. To the client this answer looks like a late one of the old server.
/// </summary>
internal sealed class RepeatedOperations(ExportedFiles files)
{
    private CallReceipts Receipts => files.Live.Receipts;

    /// <summary>Whether an operation changes nothing and needs no session, so that it can just run again.</summary>
    public static bool MayRunAgain(Code code) =>
        code
            is Code.PutHandle
                or Code.PutRootHandle
                or Code.PutPublicHandle
                or Code.GetHandle
                or Code.SaveHandle
                or Code.RestoreHandle
                or Code.LookUp
                or Code.LookUpParent
                or Code.Access
                or Code.GetAttributes;

    /// <summary>Whether an operation of a request has made a change. It returns when that is durable.</summary>
    public async ValueTask<bool> HasRunAsync(Compound compound)
    {
        for (int index = 1; index < Math.Min(compound.Operations, ChannelLimits.Most.Operations); index++)
        {
            if (Receipts.Find(compound.KeyOf(index)) is not null)
            {
                await Receipts.WhenDurableAsync();
                return true;
            }
        }

        return false;
    }

    /// <summary>Skips an operation's arguments, and writes the results of its first try.</summary>
    /// <returns>BadSession if the operation has no receipt.</returns>
    public async ValueTask<NfsStatus> AnswerAsync(Compound compound, int index, Code code)
    {
        if (Receipts.Find(compound.KeyOf(index)) is not { } file)
        {
            return NfsStatus.BadSession;
        }

        XdrReader from = compound.Arguments;
        switch (code)
        {
            case Code.Open:
                return OpenOperations.Repeat(compound, new FileHandle(0, file));
            case Code.Write:
                _ = (compound.ReadStateId(), from.ReadOffset(), from.ReadUInt32());
                DataOperations.WriteResults(compound, from.ReadOpaque().Length, files.Incarnation);
                break;
            case Code.Allocate or Code.Deallocate:
                _ = (compound.ReadStateId(), from.ReadOffset(), from.ReadOffset());
                break;
            case Code.SetAttributes:
                compound.ReadStateId();
                Nfs4NewAttributes.Read(compound, out AttributeSet set, out _);
                set.Write(compound.Reply);
                break;
            case Code.Create:
                NameOperations.ReadCreation(compound, out _, out _, out AttributeSet named);
                await WriteChangeAsync(compound, compound.Handle);
                named.Write(compound.Reply);
                compound.Handle = new FileHandle(0, file);
                break;
            case Code.Rename:
                _ = (from.ReadOpaque(), from.ReadOpaque());
                await WriteChangeAsync(compound, compound.Saved.Handle);
                await WriteChangeAsync(compound, compound.Handle);
                break;
            case Code.SetExtended:
                _ = (from.ReadUInt32(), from.ReadOpaque(), from.ReadOpaque());
                await WriteChangeAsync(compound, compound.Handle);
                break;
            case Code.Link or Code.Remove or Code.RemoveExtended:
                from.ReadOpaque();
                await WriteChangeAsync(compound, compound.Handle);
                break;
            default:
                return NfsStatus.BadSession;
        }

        return NfsStatus.Ok;
    }

    // Others may have changed the file since. A change_info4 that is not atomic makes the client drop what it caches.
    private async ValueTask WriteChangeAsync(Compound compound, FileHandle file)
    {
        ulong now = (await files.GetAsync(file)).Value.Change;
        compound.Reply.Write(false).WriteHyper(0).WriteHyper(now);
    }
}
