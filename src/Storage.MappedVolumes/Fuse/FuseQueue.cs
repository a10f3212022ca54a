using Storage.Gateway;
using Storage.Reactor;

namespace Storage.MappedVolumes.Fuse;

/// <summary>
/// Serves a volume as the one file of a FUSE file system. The kernel limits how many requests are under way. An
/// unexpected exception ends the loop and the process, and the next server gets the unanswered requests. Used on the
/// loop.
/// </summary>
internal sealed class FuseQueue
{
    private readonly int _blockSize;
    private readonly Spares<FuseRequest> _spares = new();
    private TaskCompletionSource? _drained;
    private int _underWay;

    /// <summary>Creates the queue.</summary>
    /// <param name="loop">The loop of the channel and the session.</param>
    /// <param name="channel">Takes the answers.</param>
    /// <param name="session">The volume.</param>
    /// <param name="blockSize">The file's size is a multiple of so many bytes.</param>
    public FuseQueue(IEventLoop loop, IFuseChannel channel, VolumeSession session, int blockSize)
    {
        (Loop, Channel, Session, _blockSize) = (loop, channel, session, blockSize);
        session.Failed += () => DrainAsync().Watch(); // the next server knows whether the requests have to fail
    }

    public IEventLoop Loop { get; }

    public IFuseChannel Channel { get; }

    public VolumeSession Session { get; }

    private long Size => Session.Size - (Session.Size % _blockSize);

    /// <summary>Answers a request, now or later, and releases its payload.</summary>
    public void Take(in FuseCall call)
    {
        if (_drained is not null)
        {
            call.Payload?.Release();
            return;
        }

        switch (call.Operation)
        {
            case FuseOperation.Read or FuseOperation.Write or FuseOperation.Allocate or FuseOperation.Sync:
                _underWay++;
                (_spares.Take() ?? new FuseRequest(this)).Start(call);
                break;
            case FuseOperation.Forget or FuseOperation.BatchForget or FuseOperation.Interrupt:
                break; // these get no answer
            case FuseOperation.Malformed:
                Channel.Send(call.Id, -IoError.InvalidArgument, []);
                break;
            default:
                byte[]? answer = Describe(call);
                Channel.Send(call.Id, answer is null ? -IoError.NotImplemented : 0, answer);
                break;
        }
    }

    /// <summary>Starts no more requests. Those that come from now on stay unanswered, so the next server gets them.
    /// So do those that fail from now on, because closing the volume fails the requests that still wait.</summary>
    /// <returns>When the requests that have reached the volume have ended.</returns>
    public Task DrainAsync()
    {
        _drained ??= new TaskCompletionSource();
        return _underWay == 0 ? Task.CompletedTask : _drained.Task;
    }

    /// <summary>Takes back a request that has ended.</summary>
    /// <param name="request">The request.</param>
    /// <param name="id">The kernel's number of it.</param>
    /// <param name="error">The error number to answer with; 0 if the request has sent its answer.</param>
    public void End(FuseRequest request, ulong id, int error)
    {
        if (error != 0 && _drained is null)
        {
            Channel.Send(id, -error, []);
        }

        _spares.Return(request);
        if (--_underWay == 0)
        {
            _drained?.TrySetResult();
        }
    }

    private byte[]? Describe(in FuseCall call) =>
        call.Operation switch
        {
            FuseOperation.Init => FuseAnswers.Init(),
            FuseOperation.Lookup => FuseAnswers.Entry(Size),
            FuseOperation.GetAttributes => FuseAnswers.Attributes(call.Node, Size),
            FuseOperation.Open => FuseAnswers.Open(),
            FuseOperation.FileSystemStatus => FuseAnswers.FileSystemStatus(),
            FuseOperation.Release => [],
            _ => null,
        };
}
