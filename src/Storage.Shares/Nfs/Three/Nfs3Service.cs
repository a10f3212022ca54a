using Storage.Coding;

namespace Storage.Nfs;

/// <summary>The procedures of NFS 3 (RFC 1813, section 3.3).</summary>
internal enum Nfs3Procedure
{
    GetAttributes = 1,
    SetAttributes = 2,
    LookUp = 3,
    Access = 4,
    ReadLink = 5,
    Read = 6,
    Write = 7,
    Create = 8,
    MakeDirectory = 9,
    SymbolicLink = 10,
    MakeNode = 11,
    Remove = 12,
    RemoveDirectory = 13,
    Rename = 14,
    Link = 15,
    ReadDirectory = 16,
    ReadDirectoryPlus = 17,
    Statistics = 18,
    Information = 19,
    PathLimits = 20,
    Commit = 21,
}

/// <summary>Serves NFS 3. It remembers the last replies to calls that must not run twice, because a client repeats its
/// calls when a connection breaks. Writes are among them: a first try that arrives late would undo newer
/// ones.</summary>
internal sealed class Nfs3Service(ExportedFiles files)
{
    private const int MostRemembered = 16_384;
    private const int ComparedBytes = 1024;

    private readonly Nfs3Queries _queries = new(files);
    private readonly Nfs3Changes _changes = new(files);
    private readonly Dictionary<CallId, Task<byte[]>> _replies = [];
    private readonly Queue<CallId> _remembered = new();

    public async ValueTask RunAsync(RpcCall call)
    {
        if (
            (Nfs3Procedure)call.Procedure
            is not (Nfs3Procedure.SetAttributes or (>= Nfs3Procedure.Write and <= Nfs3Procedure.Link))
        )
        {
            await AnswerAsync(call);
            return;
        }

        ReadOnlySpan<byte> arguments = call.Arguments.Bytes.Span[call.Arguments.Position..];
        var id = new CallId(
            call.Grant.Host,
            call.Id,
            call.Procedure,
            Crc32C.Compute(arguments[..Math.Min(arguments.Length, ComparedBytes)])
        );
        if (_replies.TryGetValue(id, out Task<byte[]>? first))
        {
            call.Reply.WriteFixed(await first);
            return;
        }

        if (_remembered.Count == MostRemembered)
        {
            _replies.Remove(_remembered.Dequeue());
        }

        _remembered.Enqueue(id);
        await (_replies[id] = AnswerAndCopyAsync(call));
    }

    // The attributes that a refusal may carry, and that it leaves out.
    private static int OptionalsOf(Nfs3Procedure procedure) =>
        procedure switch
        {
            Nfs3Procedure.GetAttributes => 0,
            Nfs3Procedure.Rename => 4,
            Nfs3Procedure.Link => 3,
            Nfs3Procedure.SetAttributes
            or Nfs3Procedure.Commit
            or (>= Nfs3Procedure.Write and <= Nfs3Procedure.RemoveDirectory) => 2,
            _ => 1,
        };

    private async Task<byte[]> AnswerAndCopyAsync(RpcCall call)
    {
        XdrMark start = call.Reply.Mark;
        await AnswerAsync(call);
        return call.Reply.Since(start).ToArray();
    }

    private async ValueTask AnswerAsync(RpcCall call)
    {
        var procedure = (Nfs3Procedure)call.Procedure;
        XdrMark start = call.Reply.Mark;
        call.Reply.Write((int)NfsStatus.Ok);
        NfsStatus status = FileHandle.Read(call.Arguments, files.Incarnation, out FileHandle handle);
        status = status == NfsStatus.Ok ? await DispatchAsync(procedure, call, handle) : status;
        if (status != NfsStatus.Ok)
        {
            call.Reply.Rewind(start);
            call.Reply.Write((int)status).WriteFixed(new byte[sizeof(uint) * OptionalsOf(procedure)]);
        }
    }

    private ValueTask<NfsStatus> DispatchAsync(Nfs3Procedure procedure, RpcCall call, FileHandle handle) =>
        procedure switch
        {
            Nfs3Procedure.LookUp => _queries.LookUpAsync(call, handle),
            Nfs3Procedure.ReadLink => _queries.ReadLinkAsync(call, handle),
            Nfs3Procedure.Read => _queries.ReadAsync(call, handle),
            Nfs3Procedure.ReadDirectory or Nfs3Procedure.ReadDirectoryPlus => _queries.ListAsync(call, handle),
            Nfs3Procedure.GetAttributes or Nfs3Procedure.Access or >= Nfs3Procedure.Statistics =>
                _queries.DescribeAsync(call, handle),
            _ when ExportedFiles.IsReadOnly(call.Grant, handle) => new(NfsStatus.ReadOnly),
            Nfs3Procedure.SetAttributes => _changes.SetAttributesAsync(call, handle),
            Nfs3Procedure.Write => _changes.WriteAsync(call, handle),
            Nfs3Procedure.Remove or Nfs3Procedure.RemoveDirectory => _changes.RemoveAsync(call, handle),
            Nfs3Procedure.Rename => _changes.RenameAsync(call, handle),
            Nfs3Procedure.Link => _changes.LinkAsync(call, handle),
            _ => _changes.CreateAsync(call, handle),
        };

    private readonly record struct CallId(string Host, uint Id, uint Procedure, uint Arguments);
}
