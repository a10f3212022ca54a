using Storage.Files;

namespace Storage.Nfs;

/// <summary>The procedures of NFS 3 that change nothing.</summary>
internal sealed class Nfs3Queries(ExportedFiles files)
{
    /// <summary>Answers GETATTR, ACCESS, FSSTAT, FSINFO, PATHCONF and COMMIT, which need only the file's attributes.
    /// </summary>
    public async ValueTask<NfsStatus> DescribeAsync(RpcCall call, FileHandle handle)
    {
        var procedure = (Nfs3Procedure)call.Procedure;
        FileResult<Inode> file = await files.GetAsync(handle);
        if (!file.IsOk)
        {
            return file.Status;
        }

        XdrWriter reply = procedure == Nfs3Procedure.Commit ? call.Reply.Write(false) : call.Reply;
        Nfs3Attributes.Write(
            procedure == Nfs3Procedure.GetAttributes ? reply : reply.Write(true),
            files.Incarnation,
            handle.Snapshot,
            file.Value
        );
        switch (procedure)
        {
            case Nfs3Procedure.Access:
                const uint KnownBits = 0x3F;
                uint allowed = NfsValues.AccessOf(
                    call.Caller,
                    file.Value,
                    ExportedFiles.IsReadOnly(call.Grant, handle)
                );
                reply.Write(call.Arguments.ReadUInt32() & allowed & KnownBits);
                break;
            case Nfs3Procedure.Statistics:
                FileResult<ShareUsage> usage = await files.Live.GetUsageAsync();
                (long total, long free, long count) = usage.Value;
                long freeFiles = NfsValues.FreeFilesOf(usage.Value);
                reply.WriteHyper(total).WriteHyper(free).WriteHyper(NfsValues.AvailableBytesOf(usage.Value));
                reply.WriteHyper(count + freeFiles).WriteHyper(freeFiles).WriteHyper(freeFiles).Write(0);
                return usage.Status;
            case Nfs3Procedure.Information:
                const int LinksSymbolicLinksUniformAndSettableTimes = 0x1B;
                reply.Write(FileLimits.LongestTransfer).Write(FileLimits.LongestTransfer).Write(FileLimits.BlockBytes);
                reply.Write(FileLimits.LongestTransfer).Write(FileLimits.LongestTransfer).Write(FileLimits.BlockBytes);
                reply.Write(RpcLimits.UsualPayload).WriteHyper(FileLimits.LargestFile).Write(0).Write(1);
                reply.Write(LinksSymbolicLinksUniformAndSettableTimes);
                break;
            case Nfs3Procedure.PathLimits:
                // Names are not cut, only root gives files away, and case counts and is kept.
                reply
                    .Write(FileLimits.MostLinks)
                    .Write(FileLimits.LongestName)
                    .Write(true)
                    .Write(true)
                    .Write(false)
                    .Write(true);
                break;
            case Nfs3Procedure.Commit:
                reply.WriteHyper(files.Incarnation); // every write was durable before it was answered
                break;
        }

        return NfsStatus.Ok;
    }

    public async ValueTask<NfsStatus> LookUpAsync(RpcCall call, FileHandle directory)
    {
        FileResult<HandledFile> found = await files.LookUpAsync(call.Caller, directory, call.Arguments.ReadBytes());
        (FileHandle handle, Inode file) = found.Value;
        handle.Write(call.Reply, files.Incarnation, call.Grant);
        Nfs3Attributes.Write(call.Reply.Write(true), files.Incarnation, handle.Snapshot, file);
        call.Reply.Write(false);
        return found.Status;
    }

    public async ValueTask<NfsStatus> ReadLinkAsync(RpcCall call, FileHandle handle)
    {
        FileResult<byte[]> target = await files.AskAsync<byte[]>(handle, FileError.Invalid, system =>
            system.Attributes.ReadLinkAsync(handle.File)
        );
        call.Reply.Write(false).WriteOpaque(target.Value);
        return target.Status;
    }

    public async ValueTask<NfsStatus> ReadAsync(RpcCall call, FileHandle handle)
    {
        long offset = call.Arguments.ReadOffset();
        int length = (int)Math.Min(call.Arguments.ReadUInt32(), call.ReplyBudget - RpcLimits.Overhead);
        FileResult<FileContent> read = await files.ReadAsync(handle, new(call.Caller, handle.File), offset, length);
        if (read is { IsOk: true, Value: var content })
        {
            Nfs3Attributes.Write(call.Reply.Write(true), files.Incarnation, handle.Snapshot, content.File);
            call.Reply.Write(content.Length).Write(offset >= content.File.Size - content.Length).WriteOpaque(content);
        }

        return read.Status;
    }

    public async ValueTask<NfsStatus> ListAsync(RpcCall call, FileHandle directory)
    {
        const int EndBytes = 8;
        (XdrReader arguments, XdrWriter reply) = (call.Arguments, call.Reply);
        bool isPlus = (Nfs3Procedure)call.Procedure == Nfs3Procedure.ReadDirectoryPlus;
        ulong cookie = arguments.ReadUInt64();
        arguments.ReadFixed(isPlus ? 12 : 8); // the verifier, which cookies that stay valid do not need, and a hint
        int end = reply.Length + (int)Math.Min(arguments.ReadUInt32(), RpcLimits.UsualPayload) - EndBytes;
        FileResult<Inode> own = await files.GetAsync(directory);
        if (!own.IsOk || !own.Value.IsDirectory)
        {
            return own.IsOk ? NfsStatus.NotDirectory : own.Status;
        }

        Nfs3Attributes.Write(reply.Write(true), files.Incarnation, directory.Snapshot, own.Value);
        int start = reply.WriteHyper(0).Length;
        FileHandle parent = directory with { File = Math.Max(Inode.RootNumber, own.Value.Parent) };
        bool hasRoom =
            (cookie >= 1 || TryWrite([(byte)'.'], 1, directory.ListedNumber, null))
            && (cookie >= 2 || TryWrite([.. ".."u8], 2, parent.ListedNumber, null));
        FileResult<bool> listed = await files.ListAsync(call.Caller, directory, cookie, entry =>
            hasRoom
            && TryWrite(
                entry.Name,
                entry.Cookie,
                entry.File.Handle.ListedNumber,
                directory == FileHandle.Snapshots ? null : entry.File
            )
        );
        bool isAtEnd = hasRoom && listed.Value;
        NfsStatus status = listed.IsOk && !isAtEnd && reply.Length == start ? NfsStatus.TooSmall : listed.Status;
        reply.Write(false).Write(isAtEnd);
        return status;

        bool TryWrite(byte[] name, ulong place, ulong number, HandledFile? file)
        {
            XdrMark before = reply.Mark;
            reply.Write(true).WriteHyper(number).WriteOpaque(name).WriteHyper(place);
            if (isPlus && file is var (handle, inode))
            {
                Nfs3Attributes.Write(reply.Write(true), files.Incarnation, handle.Snapshot, inode);
                handle.Write(reply.Write(true), files.Incarnation, call.Grant);
            }
            else if (isPlus)
            {
                reply.Write(false).Write(false);
            }

            bool fits = reply.Length <= end;
            reply.Rewind(fits ? reply.Mark : before);
            return fits;
        }
    }
}
