namespace Storage.Nfs;

/// <summary>Writes the results of one READDIR, as far as they fit.</summary>
internal sealed class DirectoryListing
{
    private const int EndBytes = 8;

    private readonly XdrWriter _reply;
    private readonly long _end;
    private int _start;

    private DirectoryListing(XdrWriter reply, ulong cookie, long end) => (_reply, Cookie, _end) = (reply, cookie, end);

    /// <summary>That of the last entry which the client has; 0 for none.</summary>
    public ulong Cookie { get; }

    /// <summary>Reads the arguments.</summary>
    public static DirectoryListing Read(Compound compound, out AttributeSet wanted)
    {
        XdrReader from = compound.Arguments;
        ulong cookie = from.ReadUInt64();
        from.ReadFixed(12); // the verifier, which cookies that stay valid do not need, and a hint
        long end = compound.Reply.Length + Math.Min(from.ReadUInt32(), RpcLimits.UsualPayload);
        end = Math.Min(end, Math.Min(compound.Session!.Limits.ReplyBytes, compound.Call.ReplyBudget)) - EndBytes;
        wanted = AttributeSet.Read(from);
        return new DirectoryListing(compound.Reply, cookie, end);
    }

    public void Begin() => _start = _reply.WriteHyper(0).Length;

    /// <summary>Adds an entry if it fits.</summary>
    public bool TryAdd(ulong cookie, ReadOnlySpan<byte> name, AttributeWriter attributes, in HandledFile file)
    {
        XdrMark before = _reply.Mark;
        attributes.Write(_reply.Write(true).WriteHyper(cookie).WriteOpaque(name), file);
        bool fits = _reply.Length <= _end;
        _reply.Rewind(fits ? _reply.Mark : before);
        return fits;
    }

    /// <param name="isAtEnd">The directory has no further entries.</param>
    public NfsStatus End(bool isAtEnd)
    {
        bool isTooSmall = _start > _end || (!isAtEnd && _reply.Length == _start);
        _reply.Write(false).Write(isAtEnd);
        return isTooSmall ? NfsStatus.TooSmall : NfsStatus.Ok;
    }
}
