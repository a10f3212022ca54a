using Storage.Gateway;

namespace Storage.Iscsi;

/// <summary>Answers the task management requests of one session (RFC 7143 §11.5). "Complete" is said only when the
/// aborted commands can no longer change the volume.</summary>
internal sealed class TaskManagement(
    IscsiServer server,
    IscsiConnection connection,
    TargetSession session,
    TaskSet tasks,
    PduWriter writer,
    CommandWindow window
)
{
    private const int MostAtOnce = 256;

    private readonly List<Task> _underWay = [];

    private enum Function
    {
        AbortTask = 1,
        AbortTaskSet = 2,
        ClearAca = 3,
        ClearTaskSet = 4,
        ResetUnit = 5,
        WarmReset = 6,
        ColdReset = 7,
        Reassign = 8,
    }

    private enum Response : byte
    {
        Complete = 0,
        NoSuchTask = 1,
        NoSuchUnit = 2,
        NoReassignment = 4,
        NotSupported = 5,
        Rejected = 255,
    }

    /// <summary>Completes when no request uses the session any more.</summary>
    public Task WhenIdle => Task.WhenAll(_underWay);

    public void Begin(PduHeader request)
    {
        var function = (Function)(request.Flags & 0x7F);
        _underWay.RemoveAll(answer => answer.IsCompleted);
        if (_underWay.Count == MostAtOnce)
        {
            Respond(request.TaskTag, Response.Rejected);
        }
        else if (request.Lun != 0 && function is >= Function.AbortTask and <= Function.ResetUnit)
        {
            Respond(request.TaskTag, Response.NoSuchUnit);
        }
        else if (
            function == Function.AbortTask
            && !tasks.Contains(request[20])
            && window.TrySkip(request[32], before: request.CmdSN)
        )
        {
            Respond(request.TaskTag, Response.Complete); // the host had numbered the command, but not sent it
        }
        else
        {
            _underWay.Add(connection.ContainAsync(AnswerAsync(request.TaskTag, function, request[20])));
        }
    }

    private async Task AnswerAsync(uint tag, Function function, uint referencedTag)
    {
        Response response = await CarryOutAsync(function, referencedTag);
        Respond(tag, response);
        if (function == Function.ColdReset && response == Response.Complete)
        {
            // A host that may only read must not disturb the others.
            Array.ForEach(session.IsReadOnly ? [connection] : server.Sessions.Of(session.Target), each =>
                each.EndWhenFlushed()
            );
        }
    }

    private async Task<Response> CarryOutAsync(Function function, uint referencedTag)
    {
        switch (function)
        {
            case Function.AbortTask when tasks.Abort(referencedTag) is { } ended:
                await ended;
                return Response.Complete;
            case Function.AbortTask:
                return Response.NoSuchTask;
            case Function.AbortTaskSet or Function.ClearTaskSet: // each nexus has a task set of its own
                await tasks.AbortAllAsync();
                return Response.Complete;
            case Function.ResetUnit or Function.WarmReset or Function.ColdReset: // a target has one unit
                await tasks.AbortAllAsync();
                return !tasks.IsClosed && await tasks.Disk.ResetAsync() ? Response.Complete : Response.Rejected;
            default:
                return function == Function.Reassign ? Response.NoReassignment : Response.NotSupported;
        }
    }

    private void Respond(uint tag, Response response)
    {
        writer.BeginStatus(Opcode.TaskManagementResponse, PduHeader.Final, tag).Bytes[2] = (byte)response;
        writer.Send();
    }
}
