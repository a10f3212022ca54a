using Storage.Client;
using Storage.Cluster;
using Storage.Reactor;

namespace Storage.Hosting.Flight;

/// <summary>
/// Records, from a timer on a daemon's loop, that the loop runs, when it has stood still, and which map the daemon has.
/// Subclasses add what their kind of daemon counts anyway. So no operation of a client pays for the recorder.
/// </summary>
/// <param name="recorder">Where the records go.</param>
/// <param name="loop">The loop; all members are called on it.</param>
public abstract class LoopSampler(FlightRecorder recorder, IEventLoop loop)
{
    private const int TicksPerSecond = 4;

    private static readonly TimeSpan s_tick = TimeSpan.FromSeconds(1) / TicksPerSecond;
    private static readonly TimeSpan s_stall = TimeSpan.FromMilliseconds(500);

    private TimeSpan _due;
    private long _ticks;
    private Epoch _epoch;

    /// <summary>Where the records go.</summary>
    protected FlightRecorder Recorder => recorder;

    /// <summary>The daemon's newest map, or null.</summary>
    protected abstract ClusterMap? Map { get; }

    /// <summary>Begins to sample, until the loop ends.</summary>
    public void Start()
    {
        _due = loop.Now + s_tick;
        loop.Schedule(s_tick, static sampler => ((LoopSampler)sampler!).Tick(), this);
    }

    /// <summary>Called four times a second.</summary>
    protected virtual void OnTick() { }

    /// <summary>Called once a second.</summary>
    protected virtual void OnSecond() { }

    private void Tick()
    {
        if (loop.Now - _due >= s_stall)
        {
            recorder.Record(FlightKind.Stalled, a: (long)(loop.Now - _due).TotalMilliseconds);
        }

        if (Map is { } map && map.Epoch != _epoch)
        {
            _epoch = map.Epoch;
            recorder.Record(FlightKind.Map, _epoch.Value);
        }

        OnTick();
        if (_ticks++ % TicksPerSecond == 0)
        {
            recorder.Record(FlightKind.Alive, _epoch.Value);
            OnSecond();
        }

        Start();
    }
}

/// <summary>Samples one loop of a gateway, and records when its operations wait long for OSDs.</summary>
internal sealed class GatewaySampler(FlightRecorder recorder, IEventLoop loop, ObjectClient client)
    : LoopSampler(recorder, loop)
{
    private static readonly TimeSpan s_long = TimeSpan.FromSeconds(1);

    private TimeSpan _longest;

    protected override ClusterMap? Map => client.Map;

    protected override void OnSecond()
    {
        // The client remembers its longest wait for a while, so only a longer one is news.
        TimeSpan longest = client.LongestWait;
        if (longest >= s_long && longest > _longest)
        {
            Recorder.Record(FlightKind.ClientWait, a: (long)longest.TotalMilliseconds, b: client.OperationsPending);
        }

        _longest = longest;
    }
}
