using Storage.Files;

namespace Storage.Nfs;

/// <summary>The operations on extended attributes (RFC 8276).</summary>
internal sealed class ExtendedOperations(ExportedFiles files)
{
    public async ValueTask<NfsStatus> GetAsync(Compound compound)
    {
        (FileHandle handle, byte[] name) = (compound.Handle, compound.Arguments.ReadBytes());
        FileResult<byte[]> value = await files.AskAsync<byte[]>(handle, FileError.NoAttribute, system =>
            system.Extended.GetAsync(compound.Caller, handle.File, name)
        );
        compound.Reply.WriteOpaque(value.Value);
        return value.Status;
    }

    // The cookie is the number of names that were listed before.
    public async ValueTask<NfsStatus> ListAsync(Compound compound)
    {
        const int FixedBytes = 16;
        (FileHandle handle, long cookie) = (compound.Handle, compound.Arguments.ReadOffset());
        long room = Math.Min(compound.Arguments.ReadUInt32(), RpcLimits.UsualPayload) - (long)FixedBytes;
        FileResult<List<byte[]>> all = await files.AskAsync<List<byte[]>>(handle, new List<byte[]>(), system =>
            system.Extended.ListAsync(handle.File)
        );
        if (!all.IsOk || cookie > all.Value.Count)
        {
            return all.IsOk ? NfsStatus.BadCookie : all.Status;
        }

        List<byte[]> names =
        [
            .. all.Value.Skip((int)cookie).TakeWhile(name => (room -= sizeof(uint) + ((name.Length + 3) & ~3)) >= 0),
        ];
        bool isAtEnd = cookie + names.Count == all.Value.Count;
        compound.Reply.WriteHyper(cookie + names.Count).Write(names.Count);
        names.ForEach(name => compound.Reply.WriteOpaque(name));
        compound.Reply.Write(isAtEnd);
        return isAtEnd || names.Count > 0 ? NfsStatus.Ok : NfsStatus.TooSmall;
    }

    public ValueTask<NfsStatus> SetAsync(Compound compound)
    {
        bool? mustExist = compound.Arguments.ReadAtMost(2) is > 0 and var option ? option == 2 : null;
        return ChangeAsync(compound, compound.Arguments.ReadBytes(), compound.Arguments.ReadBytes(), mustExist);
    }

    public ValueTask<NfsStatus> RemoveAsync(Compound compound) =>
        ChangeAsync(compound, compound.Arguments.ReadBytes(), value: null, mustExist: true);

    private async ValueTask<NfsStatus> ChangeAsync(Compound compound, byte[] name, byte[]? value, bool? mustExist)
    {
        FileResult<FileChange> changed = await files.Live.Extended.SetAsync(
            compound.Caller,
            compound.Handle.File,
            name,
            value,
            mustExist
        );
        compound.Write(changed.Value);
        return changed.Status;
    }
}
