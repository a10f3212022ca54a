using Storage.Files;

namespace Storage.Nfs;

/// <summary>The operations that change directories, and the reading of symbolic links.</summary>
internal sealed class NameOperations(ExportedFiles files)
{
    /// <summary>Reads the arguments of CREATE, and says why they are not valid.</summary>
    /// <param name="compound">The request.</param>
    /// <param name="name">The new name.</param>
    /// <param name="wanted">The new file.</param>
    /// <param name="named">The attributes that the creation sets.</param>
    public static NfsStatus ReadCreation(Compound compound, out byte[] name, out NewFile wanted, out AttributeSet named)
    {
        XdrReader from = compound.Arguments;
        var type = (FileType)Math.Min(from.ReadUInt32(), byte.MaxValue);
        byte[] target = type == FileType.SymbolicLink ? from.ReadBytes() : [];
        ulong device = type is FileType.BlockDevice or FileType.CharacterDevice ? from.ReadUInt64() : 0;
        NfsStatus ofName = compound.ReadName(out name);
        NfsStatus status = Nfs4NewAttributes.Read(compound, out named, out NewAttributes attributes);
        named -= AttributeSet.Of(Nfs4Attribute.Size);
        wanted = new NewFile(type, type == FileType.SymbolicLink ? attributes with { Mode = null } : attributes)
        {
            Target = target,
            Device = device,
        };
        return type is <= FileType.Regular or > FileType.Fifo ? NfsStatus.BadType
            : ofName != NfsStatus.Ok ? ofName
            : status;
    }

    public async ValueTask<NfsStatus> ReadLinkAsync(Compound compound)
    {
        FileHandle handle = compound.Handle;
        FileResult<byte[]> target = await files.AskAsync<byte[]>(handle, FileError.Invalid, system =>
            system.Attributes.ReadLinkAsync(handle.File)
        );
        compound.Reply.WriteOpaque(target.Value);
        return target.Error == FileError.Invalid ? NfsStatus.WrongType : target.Status;
    }

    public async ValueTask<NfsStatus> CreateAsync(Compound compound)
    {
        NfsStatus status = ReadCreation(compound, out byte[] name, out NewFile wanted, out AttributeSet named);
        if (status != NfsStatus.Ok)
        {
            return status;
        }

        FileResult<FoundFile> created = await files.Live.Names.CreateAsync(
            compound.Caller,
            compound.Handle.File,
            name,
            wanted
        );
        compound.Handle = created.IsOk ? new(0, created.Value.File.Number) : compound.Handle;
        compound.Write(created.Value.Directory);
        named.Write(compound.Reply);
        return created.Status;
    }

    public async ValueTask<NfsStatus> LinkAsync(Compound compound)
    {
        if (JudgeSaved(compound, compound.ReadName(out byte[] name)) is not NfsStatus.Ok and var refusal)
        {
            return refusal;
        }

        FileResult<FoundFile> linked = await files.Live.Names.LinkAsync(
            compound.Caller,
            compound.Saved.Handle.File,
            compound.Handle.File,
            name
        );
        compound.Write(linked.Value.Directory);
        return linked.Status;
    }

    public async ValueTask<NfsStatus> RemoveAsync(Compound compound)
    {
        if (compound.ReadName(out byte[] name) is not NfsStatus.Ok and var refusal)
        {
            return refusal;
        }

        FileResult<FileChange> removed = await files.Live.Names.RemoveAsync(
            compound.Caller,
            compound.Handle.File,
            name,
            isDirectory: null
        );
        compound.Write(removed.Value);
        return removed.Status;
    }

    public async ValueTask<NfsStatus> RenameAsync(Compound compound)
    {
        (NfsStatus ofOld, NfsStatus ofNew) = (
            compound.ReadName(out byte[] oldName),
            compound.ReadName(out byte[] newName)
        );
        if (JudgeSaved(compound, ofOld == NfsStatus.Ok ? ofNew : ofOld) is not NfsStatus.Ok and var refusal)
        {
            return refusal;
        }

        FileResult<(FileChange From, FileChange To)> renamed = await files.Live.Names.RenameAsync(
            compound.Caller,
            (compound.Saved.Handle.File, oldName),
            (compound.Handle.File, newName)
        );
        compound.Write(renamed.Value.From);
        compound.Write(renamed.Value.To);
        return renamed.Status;
    }

    private static NfsStatus JudgeSaved(Compound compound, NfsStatus ofNames) =>
        compound.Saved.Handle == default ? NfsStatus.NoHandle
        : ExportedFiles.IsReadOnly(compound.Call.Grant, compound.Saved.Handle) ? NfsStatus.CrossDevice
        : ofNames;
}
