using Storage.Files;
using Storage.Reactor;

namespace Storage.Nfs;

/// <summary>The operations that read, compare and set attributes, and the listing of directories with them.</summary>
internal sealed class AttributeOperations(ExportedFiles files, Nfs4State state)
{
    public async ValueTask<NfsStatus> AccessAsync(Compound compound)
    {
        uint wanted = compound.Arguments.ReadUInt32() & (compound.MinorVersion == 1 ? 0x3Fu : 0x1FF);
        FileResult<Inode> file = await files.GetAsync(compound.Handle);
        compound
            .Reply.Write(wanted)
            .Write(wanted & NfsValues.AccessOf(compound.Caller, file.Value, compound.IsReadOnly));
        return file.Status;
    }

    public async ValueTask<NfsStatus> GetAsync(Compound compound)
    {
        FileResult<AttributeWriter> writer = await WriterForAsync(compound, AttributeSet.Read(compound.Arguments));
        FileResult<Inode> file = writer.IsOk ? await files.GetAsync(compound.Handle) : writer.Error;
        writer.Value?.Write(compound.Reply, new(compound.Handle, file.Value));
        return file.Status;
    }

    public async ValueTask<NfsStatus> VerifyAsync(Compound compound, bool wantsSame)
    {
        (AttributeSet named, BufferSegment expected) = (
            AttributeSet.Read(compound.Arguments),
            compound.Arguments.ReadOpaque()
        );
        if (!(named - AttributeSet.SupportedBy(compound.MinorVersion)).IsEmpty)
        {
            return NfsStatus.AttributeNotSupported;
        }

        FileResult<AttributeWriter> writer = (named & AttributeSet.Of(Nfs4Attribute.ListingError)).IsEmpty
            ? await WriterForAsync(compound, named)
            : FileError.Invalid;
        FileResult<Inode> file = writer.IsOk ? await files.GetAsync(compound.Handle) : writer.Error;
        using var actual = new XdrWriter();
        writer.Value?.WriteValues(actual, new(compound.Handle, file.Value));
        return !file.IsOk || actual.Since(default).SequenceEqual(expected.Span) == wantsSame ? file.Status
            : wantsSame ? NfsStatus.NotSame
            : NfsStatus.Same;
    }

    public async ValueTask<NfsStatus> SetAsync(Compound compound)
    {
        StateId id = compound.ReadStateId();
        NfsStatus status = Nfs4NewAttributes.Read(compound, out AttributeSet named, out NewAttributes attributes);
        var use = new FileUse(compound.Caller, compound.Handle.File);
        status =
            status == NfsStatus.Ok && attributes.Size is not null
                ? DataOperations.Admit(state, compound, id, OpenModes.Write, out use)
                : status;
        named.Write(compound.Reply);
        return status != NfsStatus.Ok || named.IsEmpty
            ? status
            : (await files.Live.Attributes.SetAsync(use, attributes)).Status;
    }

    public async ValueTask<NfsStatus> ListAsync(Compound compound)
    {
        const int EndBytes = 8;
        (XdrReader from, XdrWriter reply) = (compound.Arguments, compound.Reply);
        ulong cookie = from.ReadUInt64();
        from.ReadFixed(12); // the verifier, which cookies that stay valid do not need, and a hint
        long end = reply.Length + Math.Min(from.ReadUInt32(), RpcLimits.UsualPayload);
        end = Math.Min(end, Math.Min(compound.Session!.Limits.ReplyBytes, compound.Call.ReplyBudget)) - EndBytes;
        FileResult<AttributeWriter> writer = await WriterForAsync(compound, AttributeSet.Read(from));
        if (!writer.IsOk || cookie is 1 or 2)
        {
            return writer.IsOk ? NfsStatus.BadCookie : writer.Status;
        }

        int start = reply.WriteHyper(0).Length;
        FileResult<bool> listed = await files.ListAsync(compound.Caller, compound.Handle, cookie, entry =>
        {
            XdrMark before = reply.Mark;
            writer.Value.Write(reply.Write(true).WriteHyper(entry.Cookie).WriteOpaque(entry.Name), entry.File);
            bool fits = reply.Length <= end;
            reply.Rewind(fits ? reply.Mark : before);
            return fits;
        });
        bool isTooSmall = listed.IsOk && (start > end || (!listed.Value && reply.Length == start));
        reply.Write(false).Write(listed.Value);
        return isTooSmall ? NfsStatus.TooSmall : listed.Status;
    }

    private async ValueTask<FileResult<AttributeWriter>> WriterForAsync(Compound compound, AttributeSet wanted)
    {
        FileResult<ShareUsage> usage =
            !(wanted & AttributeSet.WriteOnly).IsEmpty ? FileError.Invalid
            : (wanted & AttributeSet.OfUsage).IsEmpty ? default(FileResult<ShareUsage>)
            : await files.Live.GetUsageAsync();
        return usage.IsOk
            ? new AttributeWriter(
                wanted & AttributeSet.SupportedBy(compound.MinorVersion),
                compound.MinorVersion,
                files.Incarnation,
                state.Lease,
                usage.Value
            )
            : usage.Error;
    }
}
