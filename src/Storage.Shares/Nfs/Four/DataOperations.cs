using Storage.Files;
using Storage.Reactor;

namespace Storage.Nfs;

/// <summary>The operations on the data of files. Every write is durable before it is answered.</summary>
internal sealed class DataOperations(ExportedFiles files, Nfs4State state)
{
    private const int FileSync = 2;

    /// <summary>Judges the state under which a client wants to use the current file's data.</summary>
    public static NfsStatus Admit(Nfs4State state, Compound compound, StateId id, OpenModes wanted, out FileUse use)
    {
        use = new FileUse(compound.Caller, compound.Handle.File);
        if (id.IsAnonymous)
        {
            return state.Grace.Awaits(ClientMarks.Denials)
                ? NfsStatus.Grace
                : JudgeDenials(state, compound, wanted, own: null);
        }

        // A client may read under an open for writing, to fill a page. Then the file's mode decides.
        NfsStatus status = compound.Client.Find(id, compound.Handle, out HeldState held);
        use = use with { IsOpen = status == NfsStatus.Ok && held.Open.Access.HasFlag(wanted) };
        return status != NfsStatus.Ok || use.IsOpen ? status
            : wanted == OpenModes.Write ? NfsStatus.OpenMode
            : JudgeDenials(state, compound, wanted, held.Open);
    }

    /// <summary>Writes the results of a WRITE of so many bytes.</summary>
    public static void WriteResults(Compound compound, int bytes, long incarnation) =>
        compound.Reply.Write(Math.Min(bytes, FileLimits.LongestTransfer)).Write(FileSync).WriteHyper(incarnation);

    public async ValueTask<NfsStatus> ReadAsync(Compound compound)
    {
        const int ResultBytes = 12;
        NfsStatus status = Admit(state, compound, compound.ReadStateId(), OpenModes.Read, out FileUse use);
        (long offset, uint wanted) = (compound.Arguments.ReadOffset(), compound.Arguments.ReadUInt32());
        long room =
            Math.Min(compound.Session!.Limits.ReplyBytes, compound.Call.ReplyBudget)
            - compound.Reply.Length
            - ResultBytes;
        if (status != NfsStatus.Ok || (room <= 0 && wanted > 0))
        {
            return status == NfsStatus.Ok ? NfsStatus.ReplyTooBig : status;
        }

        int length = (int)Math.Clamp(room, 0, Math.Min(wanted, FileLimits.LongestTransfer));
        FileResult<FileContent> read = await files.ReadAsync(compound.Handle, use, offset, length);
        if (read is { IsOk: true, Value: var content })
        {
            compound.Reply.Write(offset >= content.File.Size - content.Length).WriteOpaque(content);
        }

        return read.Status;
    }

    public async ValueTask<NfsStatus> WriteAsync(Compound compound)
    {
        NfsStatus status = Admit(state, compound, compound.ReadStateId(), OpenModes.Write, out FileUse use);
        (long offset, _, BufferSegment data) = (
            compound.Arguments.ReadOffset(),
            compound.Arguments.ReadAtMost(FileSync),
            compound.Arguments.ReadOpaque()
        );
        data = data.Slice(0, Math.Min(data.Length, FileLimits.LongestTransfer));
        WriteResults(compound, data.Length, files.Incarnation);
        return status == NfsStatus.Ok ? (await files.WriteAsync(use, offset, data)).Status : status;
    }

    public async ValueTask<NfsStatus> CommitAsync(Compound compound)
    {
        compound.Arguments.ReadFixed(12);
        compound.Reply.WriteHyper(files.Incarnation);
        FileResult<Inode> file = await files.GetAsync(compound.Handle);
        return file.IsOk ? (NfsStatus)file.Value.UnlessRegular : file.Status;
    }

    /// <summary>ALLOCATE and DEALLOCATE.</summary>
    public async ValueTask<NfsStatus> ChangeSpaceAsync(Compound compound, bool allocates)
    {
        NfsStatus status = Admit(state, compound, compound.ReadStateId(), OpenModes.Write, out FileUse use);
        (long offset, long length) = (compound.Arguments.ReadOffset(), compound.Arguments.ReadOffset());
        return status != NfsStatus.Ok ? status
            : length == 0 ? NfsStatus.Invalid
            : allocates ? (NfsStatus)await files.Live.Space.AllocateAsync(use, offset, length)
            : (NfsStatus)await files.Live.Space.DeallocateAsync(use, offset, length);
    }

    public async ValueTask<NfsStatus> SeekAsync(Compound compound)
    {
        NfsStatus status = Admit(state, compound, compound.ReadStateId(), OpenModes.Read, out FileUse use);
        (long offset, uint what) = (compound.Arguments.ReadOffset(), compound.Arguments.ReadUInt32());
        if (status != NfsStatus.Ok || what > 1)
        {
            return status == NfsStatus.Ok ? NfsStatus.UnionNotSupported : status;
        }

        bool wantsData = what == 0;
        FileResult<(long Offset, long Size)> found = await files.AskAsync<(long, long)>(
            compound.Handle,
            FileError.IsDirectory,
            system => system.Reads.SeekAsync(use, offset, wantsData)
        );
        bool isAtEnd = found.Value.Offset == found.Value.Size;
        compound.Reply.Write(isAtEnd).WriteHyper(found.Value.Offset);
        return found.IsOk && (offset >= found.Value.Size || (wantsData && isAtEnd))
            ? NfsStatus.NoSuchPlace
            : found.Status;
    }

    private static NfsStatus JudgeDenials(Nfs4State state, Compound compound, OpenModes wanted, OpenState? own)
    {
        if (state.Opens.Find(compound.Handle) is not { } file || file.Allows(wanted, OpenModes.None, own))
        {
            return NfsStatus.Ok;
        }

        Nfs4Client[] rivals = [.. file.Rivals(wanted, OpenModes.None, [own])];
        state.MakeWayAsync(compound, rivals).Watch();
        return Array.TrueForAll(rivals, rival => rival.IsGone) ? NfsStatus.Delay : NfsStatus.Locked;
    }
}
