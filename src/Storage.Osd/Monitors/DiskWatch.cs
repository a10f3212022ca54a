using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.ObjectStore.Device;

namespace Storage.Osd;

/// <summary>
/// Collects how this OSD's devices answer, for the monitors, who compare the OSDs and judge. The devices are timed on
/// the loop, so a loop that is stopped or starved makes them look slow. This class takes that error out.
/// </summary>
internal sealed partial class DiskWatch : IStoreCompletion
{
    private static readonly TimeSpan s_probeInterval = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_longestGap = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_loggedStall = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan s_betweenLines = TimeSpan.FromSeconds(30);

    private readonly OsdState _state;
    private readonly TimeSpan _tick;
    private readonly IWatchedStore? _store;
    private readonly DeviceRecord[] _devices;
    private TimeSpan _tickedAt;
    private TimeSpan _probedAt;
    private bool _wasPunctual;
    private bool _isWriting;
    private StoreFaults _faults = StoreFaults.None; // since the last report
    private (long Reads, long Relapses, TimeSpan DueAt) _unlogged;
    private ReadFaultFigures _lastFault;
    private RequestTimes _lateness; // of the ticks since the last report

    /// <param name="state">The OSD's.</param>
    /// <param name="tick">The time between two calls of <see cref="Tick"/> on an idle loop.</param>
    public DiskWatch(OsdState state, TimeSpan tick)
    {
        (_state, _tick, _store) = (state, tick, state.Store as IWatchedStore);
        _devices = [.. (_store?.Devices ?? []).OrderBy(meter => meter.Role).Select(meter => new DeviceRecord(meter))];
    }

    /// <summary>The longest of the devices' present stalls.</summary>
    public TimeSpan Stall { get; private set; }

    /// <summary>Whether a device does not answer at present. The OSD's PGs would wait for it if it booted.</summary>
    public bool IsStalled => Stall >= DeviceFigures.LongStall;

    /// <summary>Whether the monitors may keep this OSD down as a sick one. They need its reports to let it
    /// back.</summary>
    public bool MayBeAside
    {
        get => field || IsSick;
        private set;
    }

    private bool IsSick => _state.Map?.IsSick(_state.Id) == true;

    public void Tick()
    {
        TimeSpan now = _state.Now,
            gap = now - _tickedAt;

        // Requests that a stopped process has slept through end just before this tick, or just after it.
        bool counts = _wasPunctual && gap <= s_longestGap;
        (_tickedAt, _wasPunctual, Stall) = (now, gap <= s_longestGap, TimeSpan.Zero);
        _lateness = counts ? _lateness.Plus(new RequestTimes(1, gap - _tick)) : _lateness;
        foreach (DeviceRecord device in _devices)
        {
            DeviceFigures figures = device.Meter.TakeFigures();
            device.Figures = counts ? device.Figures.Plus(in figures) : device.Figures;
            SetStall(device, Shorter(device.Meter.Stall, device.Stall + Shorter(gap, s_longestGap)));
            Stall = device.Stall > Stall ? device.Stall : Stall;
        }

        NoteReadFaults(now);
        MayBeAside = IsStalled || (MayBeAside && !_state.IsUp);
        if (now - _probedAt >= s_probeInterval && !_state.IsStopping)
        {
            _probedAt = now;
            Probe();
        }
    }

    /// <summary>Returns what the devices have done since the last call.</summary>
    public DeviceReport[] TakeReports()
    {
        // A request waits for the loop twice: before it is submitted, and after it has ended.
        TimeSpan lag = _lateness.Mean > TimeSpan.Zero ? 2 * _lateness.Mean : TimeSpan.Zero;
        _lateness = default;
        return Array.ConvertAll(_devices, device =>
        {
            DeviceFigures figures = device.Figures;
            device.Figures = default;
            foreach (DeviceRequestKind kind in DeviceFigures.Kinds)
            {
                RequestTimes requests = figures.Of(kind);
                figures.Add(kind, new RequestTimes(0, -Shorter(requests.Time, lag * requests.Count)));
            }

            return new DeviceReport(device.Meter.Role, NameOf(device), figures, device.Stall);
        });
    }

    /// <summary>Returns the reads that have failed since the last call.</summary>
    public StoreFaults TakeFaults()
    {
        StoreFaults faults = _faults;
        _faults = StoreFaults.None;
        return faults;
    }

    void IStoreCompletion.OnCommitted(ulong token) => _isWriting = false;

    private static TimeSpan Shorter(TimeSpan one, TimeSpan other) => one < other ? one : other;

    // An OSD that is set aside gets no writes, and would seem sound if only those are slow.
    private void Probe()
    {
        _store?.Probe(thorough: IsSick);
        if (IsSick && !_isWriting)
        {
            _isWriting = true;
            _state.Store.Submit(new Transaction(), this, 0);
        }
    }

    private void NoteReadFaults(TimeSpan now)
    {
        if (_store?.ReadFaults.Take() is { Seen: > 0 } figures)
        {
            _faults = new StoreFaults
            {
                FailedReads = _faults.FailedReads + figures.Failed,
                FailedRepairs = _faults.FailedRepairs + figures.Relapsed,
                Device = figures.Device,
            };
            _unlogged = (_unlogged.Reads + figures.Seen, _unlogged.Relapses + figures.Relapsed, _unlogged.DueAt);
            _lastFault = figures;
        }

        if (_unlogged.Reads > 0 && now >= _unlogged.DueAt)
        {
            DeviceRole role = _lastFault.Device;
            Log.ReadsFailed(
                _state.Logger,
                _state.Id,
                _unlogged.Reads,
                _unlogged.Relapses,
                role,
                NameOf(role),
                _lastFault.Last
            );
            _unlogged = (0, 0, now + s_betweenLines);
        }
    }

    private string NameOf(DeviceRecord device) => NameOf(device.Meter.Role);

    private string NameOf(DeviceRole role) =>
        role == DeviceRole.Data ? _state.Options.Device : _state.Options.MetadataDevice;

    private void SetStall(DeviceRecord device, TimeSpan stall)
    {
        if (device.Stall < s_loggedStall && stall >= s_loggedStall)
        {
            Log.Stalled(_state.Logger, _state.Id, (int)stall.TotalSeconds, device.Meter.Role, NameOf(device));
        }
        else if (device.Stall >= s_loggedStall && stall < s_loggedStall)
        {
            Log.Answered(_state.Logger, _state.Id, device.Meter.Role, (int)device.Stall.TotalSeconds);
        }

        device.Stall = stall;
    }

    private sealed class DeviceRecord(DeviceMeter meter)
    {
        public DeviceMeter Meter => meter;

        public DeviceFigures Figures { get; set; }

        public TimeSpan Stall { get; set; }
    }

    private static partial class Log
    {
        [LoggerMessage(60, LogLevel.Warning, "{Osd} has waited {Seconds} s for its {Role} device {Device}")]
        public static partial void Stalled(ILogger logger, OsdId osd, int seconds, DeviceRole role, string device);

        [LoggerMessage(
            64,
            LogLevel.Warning,
            "{Osd} has had {Reads} failed reads, {Relapses} of them at places that it had just written anew; the last "
                + "was on its {Role} device {Device}: {Last}"
        )]
        public static partial void ReadsFailed(
            ILogger logger,
            OsdId osd,
            long reads,
            long relapses,
            DeviceRole role,
            string device,
            string? last
        );

        [LoggerMessage(61, LogLevel.Warning, "{Osd} has an answer from its {Role} device after {Seconds} s")]
        public static partial void Answered(ILogger logger, OsdId osd, DeviceRole role, int seconds);
    }
}
