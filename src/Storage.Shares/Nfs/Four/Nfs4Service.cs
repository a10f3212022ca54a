using Storage.Wire;
using Code = Storage.Nfs.Nfs4Operation;

namespace Storage.Nfs;

/// <summary>Runs the operations of a COMPOUND one after the other, within the limits of its session.</summary>
internal sealed class Nfs4Service
{
    private const int LongestTag = 1024;
    private const int LastOfMinorVersion1 = (int)Code.ReclaimComplete;

    private readonly Dictionary<Code, Row> _table;
    private readonly ExportedFiles _files;
    private readonly RepeatedOperations _repeated;

    public Nfs4Service(ExportedFiles files, Nfs4State state)
    {
        (_files, State, _repeated) = (files, state, new RepeatedOperations(files));
        var clients = new ClientOperations(state, files.Incarnation);
        var sessions = new SessionOperations(state, _repeated);
        var handles = new HandleOperations(files);
        var attributes = new AttributeOperations(files, state);
        var names = new NameOperations(files);
        var opens = new OpenOperations(files, state);
        var locks = new LockOperations(files, state);
        var data = new DataOperations(files, state);
        var extended = new ExtendedOperations(files);
        _table = new()
        {
            [Code.ExchangeId] = new(Needs.Nothing, clients.ExchangeId),
            [Code.DestroyClientId] = new(Needs.Nothing, clients.DestroyAsync),
            [Code.ReclaimComplete] = new(Needs.Session, clients.CompleteReclaim),
            [Code.CreateSession] = new(Needs.Nothing, sessions.Create),
            [Code.DestroySession] = new(Needs.Nothing, sessions.Destroy),
            [Code.BindConnection] = new(Needs.Nothing, sessions.BindConnection),
            [Code.ControlBackChannel] = new(Needs.Session, SessionOperations.ControlBackChannel),
            [Code.Sequence] = new(Needs.Nothing, sessions.SequenceAsync),
            [Code.PutHandle] = new(Needs.Session, handles.Put),
            [Code.PutRootHandle] = new(Needs.Session, HandleOperations.PutRoot),
            [Code.PutPublicHandle] = new(Needs.Session, HandleOperations.PutRoot),
            [Code.GetHandle] = new(Needs.Handle, handles.Get),
            [Code.SaveHandle] = new(Needs.Handle, HandleOperations.Save),
            [Code.RestoreHandle] = new(Needs.Session, HandleOperations.Restore),
            [Code.LookUp] = new(Needs.Directory, handles.LookUpAsync),
            [Code.LookUpParent] = new(Needs.Directory, handles.LookUpParentAsync),
            [Code.SecurityInfo] = new(Needs.Directory, handles.SecurityInfoAsync),
            [Code.SecurityInfoWithoutName] = new(Needs.Handle, handles.SecurityInfoWithoutNameAsync),
            [Code.Access] = new(Needs.Handle, attributes.AccessAsync),
            [Code.GetAttributes] = new(Needs.Handle, attributes.GetAsync),
            [Code.SetAttributes] = new(Needs.Handle | Needs.Change, attributes.SetAsync),
            [Code.Verify] = new(Needs.Handle, compound => attributes.VerifyAsync(compound, wantsSame: true)),
            [Code.VerifyDifferent] = new(Needs.Handle, compound => attributes.VerifyAsync(compound, wantsSame: false)),
            [Code.ReadDirectory] = new(Needs.Handle, attributes.ListAsync),
            [Code.ReadLink] = new(Needs.Handle, names.ReadLinkAsync),
            [Code.Create] = new(Needs.Directory | Needs.Change, names.CreateAsync),
            [Code.Link] = new(Needs.Directory | Needs.Change, names.LinkAsync),
            [Code.Remove] = new(Needs.Directory | Needs.Change, names.RemoveAsync),
            [Code.Rename] = new(Needs.Directory | Needs.Change, names.RenameAsync),
            [Code.Open] = new(Needs.Directory, opens.OpenAsync),
            [Code.DowngradeOpen] = new(Needs.Handle, opens.Downgrade),
            [Code.Close] = new(Needs.Handle, opens.Close),
            [Code.TestStateId] = new(Needs.Session, OpenOperations.TestStates),
            [Code.FreeStateId] = new(Needs.Session, locks.FreeState),
            [Code.Lock] = new(Needs.Handle, locks.LockAsync),
            [Code.TestLock] = new(Needs.RegularFile, locks.TestAsync),
            [Code.Unlock] = new(Needs.Handle, locks.Unlock),
            [Code.Read] = new(Needs.RegularFile, data.ReadAsync),
            [Code.Write] = new(Needs.RegularFile | Needs.Change, data.WriteAsync),
            [Code.Commit] = new(Needs.RegularFile, data.CommitAsync),
            [Code.Allocate] = new(Needs.RegularFile | Needs.Change, compound =>
                data.ChangeSpaceAsync(compound, allocates: true)
            ),
            [Code.Deallocate] = new(Needs.RegularFile | Needs.Change, compound =>
                data.ChangeSpaceAsync(compound, allocates: false)
            ),
            [Code.Seek] = new(Needs.RegularFile, data.SeekAsync),
            [Code.GetExtended] = new(Needs.Handle, extended.GetAsync),
            [Code.ListExtended] = new(Needs.Handle, extended.ListAsync),
            [Code.SetExtended] = new(Needs.Handle | Needs.Change, extended.SetAsync),
            [Code.RemoveExtended] = new(Needs.Handle | Needs.Change, extended.RemoveAsync),
        };
    }

    [Flags]
    private enum Needs
    {
        Nothing = 0,
        Session = 1,
        Handle = Session | 2,
        Directory = Handle | 4,
        RegularFile = Handle | 8,

        // The client may change the current file.
        Change = 16,
    }

    public Nfs4State State { get; }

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

    private static NfsStatus JudgePlace(Compound compound, int index, Code code, Needs needs) =>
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

    private async ValueTask<NfsStatus> RunAsync(Compound compound, int index)
    {
        XdrWriter reply = compound.Reply;
        XdrMark start = reply.Mark;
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

    private async ValueTask<NfsStatus> RunAsync(Compound compound, int index, Code code)
    {
        Row? row = _table.GetValueOrDefault(code);
        NfsStatus status = JudgePlace(compound, index, code, row?.Needs ?? Needs.Session);
        bool mayChange = code == Code.Open || (row is not null && row.Needs.HasFlag(Needs.Change));
        compound.Caller =
            mayChange && compound.IsCached
                ? compound.Call.Caller with
                {
                    Call = new(compound.Call.Connection.HostHash, compound.KeyOf(index)),
                }
                : compound.Call.Caller;
        status =
            status != NfsStatus.Ok ? status
            : row is null ? NfsStatus.NotSupported
            : compound.HasRunBefore && !RepeatedOperations.MayRunAgain(code)
                ? await _repeated.AnswerAsync(compound, index, code)
            : row.Needs.HasFlag(Needs.Handle) && compound.Handle == default ? NfsStatus.NoHandle
            : row.Needs.HasFlag(Needs.Change) && compound.IsReadOnly ? NfsStatus.ReadOnly
            : await row.Run(compound);

        // NFS 4 has errors of its own for a symbolic link or a special file in a place where it does not belong.
        bool isWrongType =
            (status == NfsStatus.NotDirectory && row!.Needs.HasFlag(Needs.Directory))
            || (status == NfsStatus.Invalid && row!.Needs.HasFlag(Needs.RegularFile));
        return isWrongType && await _files.GetAsync(compound.Handle) is { IsOk: true, Value.Type: var type }
            ? type switch
            {
                Files.FileType.SymbolicLink => NfsStatus.SymbolicLink,
                not Files.FileType.Regular when status == NfsStatus.Invalid => NfsStatus.WrongType,
                _ => status,
            }
            : status;
    }

    private sealed record Row(Needs Needs, Func<Compound, ValueTask<NfsStatus>> Run)
    {
        public Row(Needs needs, Func<Compound, NfsStatus> run)
            : this(needs, compound => new ValueTask<NfsStatus>(run(compound))) { }
    }
}
