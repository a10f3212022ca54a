using Storage.Cluster;
using Storage.Reactor;

namespace Storage.ObjectStore.Device;

/// <summary>Times the requests of one device, also those that have not ended. It allocates only when more requests are
/// under way than ever before. Loop only.</summary>
/// <param name="loop">The loop on which requests begin and end.</param>
/// <param name="role">What the device is used for.</param>
public sealed class DeviceMeter(IEventLoop loop, DeviceRole role)
{
    private readonly LinkedList<TimedRequest> _underWay = new(); // the oldest first
    private readonly Stack<TimedRequest> _spares = new();
    private DeviceFigures _figures;
    private TimeSpan _oldestSince;
    private TimeSpan _takenBusy;

    /// <summary>What the device is used for.</summary>
    public DeviceRole Role => role;

    /// <summary>For how long the store has been waiting for the oldest request; zero if there is none.</summary>
    public TimeSpan Stall => OwnStall > OtherStall ? OwnStall : OtherStall;

    /// <summary>For how long at least one request has been under way, since the start.</summary>
    public TimeSpan Busy => _takenBusy + _figures.Busy + OwnStall;

    /// <summary>The requests that have ended since the start.</summary>
    public long Requests { get; private set; }

    /// <summary>How long those requests have taken together.</summary>
    public TimeSpan RequestTime { get; private set; }

    /// <summary>The bytes that those requests have read.</summary>
    public long ReadBytes { get; private set; }

    internal bool IsIdle => _underWay.Count == 0;

    /// <summary>The stall of work that reaches the device without passing this meter.</summary>
    internal TimeSpan OtherStall { get; set; }

    private TimeSpan OwnStall => IsIdle ? TimeSpan.Zero : loop.Now - _oldestSince;

    /// <summary>Returns what the device has done since the last call.</summary>
    public DeviceFigures TakeFigures()
    {
        NoteStall();
        DeviceFigures figures = _figures;
        _takenBusy += figures.Busy;
        _figures = default;
        return figures;
    }

    /// <summary>Notes that a request begins.</summary>
    /// <returns>To be told the result once, which it passes on to <paramref name="completion"/>.</returns>
    internal BlockCompletion Begin(DeviceRequestKind kind, BlockCompletion? completion = null)
    {
        TimedRequest request = _spares.TryPop(out TimedRequest? spare) ? spare : new TimedRequest(this);
        (request.Kind, request.Began, request.Completion) = (kind, loop.Now, completion);
        _oldestSince = IsIdle ? request.Began : _oldestSince;
        _underWay.AddLast(request.Node);
        return request;
    }

    private void End(TimedRequest request, int result)
    {
        if (_underWay.First == request.Node)
        {
            NoteStall();
            _figures.Busy += OwnStall;
            _oldestSince = loop.Now;
        }

        TimeSpan took = loop.Now - request.Began;
        Requests++;
        RequestTime += took;
        ReadBytes += request.Kind == DeviceRequestKind.Read ? Math.Max(0, result) : 0;
        _figures.Add(request.Kind, new RequestTimes(1, took));
        _figures.Bytes += Math.Max(0, result);
        _underWay.Remove(request.Node);
        BlockCompletion? completion = request.Completion;
        request.Completion = null;
        _spares.Push(request);
        completion?.OnDone(result);
    }

    private void NoteStall()
    {
        if (OwnStall > _figures.LongestStall)
        {
            _figures.LongestStall = OwnStall;
        }
    }

    private sealed class TimedRequest : BlockCompletion
    {
        private readonly DeviceMeter _meter;

        public TimedRequest(DeviceMeter meter) => (_meter, Node) = (meter, new LinkedListNode<TimedRequest>(this));

        public LinkedListNode<TimedRequest> Node { get; }

        public DeviceRequestKind Kind { get; set; }

        public TimeSpan Began { get; set; }

        public BlockCompletion? Completion { get; set; }

        public override void OnDone(int result) => _meter.End(this, result);
    }
}
