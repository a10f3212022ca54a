using Storage.Gateway;
using Storage.Reactor;

namespace Storage.Ublk;

/// <summary>
/// Serves the requests of a ublk queue from a volume. Each tag goes through these steps:
/// <code>
/// Fetch → [a write: GetData into a buffer of its size] → the volume works → CommitAndFetch → …
/// </code>
/// A queue holds at most one buffer of <see cref="UblkDisk.LongestTransfer"/> for each tag. An unexpected exception
/// ends the loop and the process; the driver then gives the unanswered requests to the next server. Used on the loop.
/// </summary>
internal sealed class UblkQueue
{
    private const int NeedsBuffer = 1; // UBLK_IO_RES_NEED_GET_DATA
    private const int Aborted = -19; // UBLK_IO_RES_ABORT

    private readonly IUblkChannel _channel;
    private readonly UblkRequest[] _requests;
    private TaskCompletionSource? _drained;
    private int _underWay;

    /// <summary>Asks the driver for requests.</summary>
    /// <param name="loop">The loop of the channel and the session.</param>
    /// <param name="channel">The driver.</param>
    /// <param name="session">The volume; null fails every request.</param>
    public UblkQueue(IEventLoop loop, IUblkChannel channel, VolumeSession? session)
    {
        (Loop, _channel, Session) = (loop, channel, session);
        _requests = [.. Enumerable.Range(0, channel.Depth).Select(tag => new UblkRequest(this, tag))];
        channel.Completed = OnCompleted;
        session?.Failed += () => DrainAsync().Watch(); // the next server knows whether the requests have to fail
        for (int tag = 0; tag < channel.Depth; tag++)
        {
            channel.Submit(UblkCommand.Fetch, tag, 0, 0);
        }
    }

    /// <summary>The driver has ended the queue, because somebody has stopped the device.</summary>
    public bool WasAborted { get; private set; }

    public IEventLoop Loop { get; }

    public VolumeSession? Session { get; }

    /// <summary>Starts no more requests. Those that come from now on stay unanswered, so the next server gets them.
    /// So do those that fail from now on, because closing the volume fails the requests that still wait.</summary>
    /// <returns>When the requests that have reached the volume have ended.</returns>
    public Task DrainAsync()
    {
        _drained ??= new TaskCompletionSource();
        return _underWay == 0 ? Task.CompletedTask : _drained.Task;
    }

    /// <summary>Answers a request.</summary>
    /// <param name="tag">Its tag.</param>
    /// <param name="result">The bytes that were moved, or a negative error number.</param>
    /// <param name="data">What a read has returned; else 0.</param>
    public void Commit(int tag, int result, nint data)
    {
        if (result >= 0 || _drained is null)
        {
            _channel.Submit(UblkCommand.CommitAndFetch, tag, result, data);
        }

        if (--_underWay == 0)
        {
            _drained?.TrySetResult();
        }
    }

    private void OnCompleted(int tag, int result)
    {
        UblkRequest request = _requests[tag];
        request.ReleaseAnswer();
        if (result < 0)
        {
            request.ReleasePayload();
            WasAborted = result == Aborted ? true : throw new IoException(-result, "the ublk driver refused a command");
        }
        else if (result == NeedsBuffer)
        {
            _channel.Submit(UblkCommand.GetData, tag, 0, request.RentPayload(_channel.DescriptorOf(tag)));
        }
        else if (_drained is not null)
        {
            request.ReleasePayload();
        }
        else
        {
            _underWay++;
            request.Start(_channel.DescriptorOf(tag));
        }
    }
}
