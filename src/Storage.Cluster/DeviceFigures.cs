namespace Storage.Cluster;

/// <summary>What an OSD uses a device for.</summary>
public enum DeviceRole : byte
{
    /// <summary>Objects' data, and the journal unless that has a device of its own.</summary>
    Data,

    /// <summary>The journal alone.</summary>
    Journal,

    /// <summary>The file system of the metadata database.</summary>
    Database,

    /// <summary>The read cache.</summary>
    Cache,
}

/// <summary>The kinds of requests whose times can be compared between devices.</summary>
public enum DeviceRequestKind : byte
{
    /// <summary>A read.</summary>
    Read,

    /// <summary>A write that may stay in the device's cache.</summary>
    Write,

    /// <summary>A durable write, or a flush.</summary>
    Sync,

    /// <summary>A read of the first block of an idle device, which its cache may answer.</summary>
    Probe,
}

/// <summary>Requests that have ended.</summary>
/// <param name="Count">How many.</param>
/// <param name="Time">The sum of their latencies.</param>
public readonly record struct RequestTimes(long Count, TimeSpan Time)
{
    /// <summary>The mean latency; zero if there was no request.</summary>
    public TimeSpan Mean => Count == 0 ? TimeSpan.Zero : Time / Count;

    /// <summary>Adds other requests.</summary>
    public RequestTimes Plus(RequestTimes other) => new(Count + other.Count, Time + other.Time);
}

/// <summary>
/// What one device has done in a period. A <em>stall</em> is the time for which one request stays the oldest at the
/// device. Unlike a latency, it does not grow with the length of a queue that the device works through.
/// </summary>
public record struct DeviceFigures
{
    /// <summary>A stall that a sound device rarely has, whatever its load.</summary>
    public static readonly TimeSpan LongStall = TimeSpan.FromSeconds(2);

    private RequestTimes _reads;
    private RequestTimes _writes;
    private RequestTimes _syncs;
    private RequestTimes _probes;

    /// <summary>All kinds of requests, in the order of their numbers.</summary>
    public static IReadOnlyList<DeviceRequestKind> Kinds { get; } = Enum.GetValues<DeviceRequestKind>();

    /// <summary>The bytes that were read and written.</summary>
    public long Bytes { get; set; }

    /// <summary>The time in which the device had at least one request.</summary>
    public TimeSpan Busy { get; set; }

    /// <summary>The longest stall, whether it has ended or not.</summary>
    public TimeSpan LongestStall { get; set; }

    /// <summary>The requests of all kinds.</summary>
    public readonly RequestTimes All => _reads.Plus(_writes).Plus(_syncs).Plus(_probes);

    /// <summary>The requests of one kind.</summary>
    public readonly RequestTimes Of(DeviceRequestKind kind) =>
        kind switch
        {
            DeviceRequestKind.Read => _reads,
            DeviceRequestKind.Write => _writes,
            DeviceRequestKind.Sync => _syncs,
            _ => _probes,
        };

    /// <summary>Counts requests of one kind.</summary>
    public void Add(DeviceRequestKind kind, RequestTimes requests)
    {
        switch (kind)
        {
            case DeviceRequestKind.Read:
                _reads = _reads.Plus(requests);
                break;
            case DeviceRequestKind.Write:
                _writes = _writes.Plus(requests);
                break;
            case DeviceRequestKind.Sync:
                _syncs = _syncs.Plus(requests);
                break;
            default:
                _probes = _probes.Plus(requests);
                break;
        }
    }

    /// <summary>The figures of this period and another one together.</summary>
    public readonly DeviceFigures Plus(in DeviceFigures other) =>
        new()
        {
            _reads = _reads.Plus(other._reads),
            _writes = _writes.Plus(other._writes),
            _syncs = _syncs.Plus(other._syncs),
            _probes = _probes.Plus(other._probes),
            Bytes = Bytes + other.Bytes,
            Busy = Busy + other.Busy,
            LongestStall = LongestStall > other.LongestStall ? LongestStall : other.LongestStall,
        };
}
