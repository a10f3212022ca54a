using Storage.Client;
using Storage.Reactor;

namespace Storage.Gateway;

/// <summary>
/// Lets the clients of idle loops fetch a part of a busy loop's reads. All else stays on the volume's loop: rights,
/// limits, caches, the lock and the answer. Passing a read on costs CPU time, so it begins only when the loop uses
/// nearly a whole core, and the part shrinks again when the loop has time or a helper has none. Help ends
/// for a while if it saves the loop nothing, as with large reads whose data only changes from one core's cache to
/// another's. Used on the loop.
/// </summary>
/// <param name="own">The loop.</param>
internal sealed class ReadHelpers(GatewayLoop own)
{
    private const int Parts = 8; // reads are passed on in eighths

    // Shares of a core.
    private const double Relieved = 0.15; // below the busy share
    private const double Idle = 0.5;
    private const double Full = 0.9;

    // Help has to bring the loop's time for a read below this share of what it was, in one of so many periods.
    private const double Worthwhile = 0.95;
    private const int MostUselessPeriods = 6;
    private static readonly TimeSpan s_rest = TimeSpan.FromSeconds(10);

    private readonly LoopLoad _load = new(own.Load!);
    private readonly List<Neighbour> _neighbours = [];
    private readonly List<Neighbour> _helpers = [];
    private TimeSpan _adjustedAt = own.Thread.Loop.Now;
    private TimeSpan _restsUntil;
    private double _costAlone; // the loop's CPU seconds for each read, just before help began
    private int _uselessPeriods;
    private int _parts;
    private int _reads; // since the last adjustment

    /// <summary>The reads that helpers have been given.</summary>
    public long PassedOn { get; set; }

    /// <summary>The client for the next read; null for the loop's own.</summary>
    public IObjectClient? Pick()
    {
        int turn = _reads++;
        if (own.Thread.Loop.Now - _adjustedAt >= LoopLoad.Period)
        {
            Adjust(own.Thread.Loop.Now);
        }

        return turn % Parts < _parts ? _helpers[turn / Parts % _helpers.Count].Relay : null;
    }

    private void Adjust(TimeSpan now)
    {
        (double load, double busy) = (_load.Measure(), own.All.BusyShare);
        double cost = (now - _adjustedAt).TotalSeconds * load / _reads;
        (_adjustedAt, _reads) = (now, 0);
        _costAlone = _parts == 0 ? cost : _costAlone;
        _uselessPeriods = _parts == 0 || cost < _costAlone * Worthwhile ? 0 : _uselessPeriods + 1;
        if (_uselessPeriods == MostUselessPeriods)
        {
            _restsUntil = now + s_rest;
        }

        if (now < _restsUntil || load < (_parts == 0 ? busy : busy / 2))
        {
            _parts = 0;
        }
        else
        {
            MeasureNeighbours();
            if (load >= busy && _helpers.TrueForAll(helper => helper.Share >= Idle))
            {
                AddHelper();
            }

            bool shrinks = _helpers.Count == 0 || load < busy - Relieved || _helpers.Exists(one => one.Share >= Full);
            _parts = Math.Clamp(
                _parts
                    + (
                        shrinks ? -1
                        : load >= busy ? 1
                        : 0
                    ),
                0,
                Parts
            );
        }

        if (_parts == 0)
        {
            _helpers.Clear();
        }
    }

    private void MeasureNeighbours()
    {
        _neighbours.ForEach(neighbour => neighbour.Share = neighbour.Load.Measure());
        foreach (GatewayLoop loop in own.All.Running)
        {
            if (loop != own && !_neighbours.Exists(known => known.Loop == loop))
            {
                _neighbours.Add(new Neighbour(loop, new LoopLoad(loop.Load!), new ReadRelay(own, loop, this)));
            }
        }
    }

    private void AddHelper()
    {
        if (_neighbours.Except(_helpers).Where(one => one.Share < Idle).MinBy(one => one.Share) is { } idle)
        {
            _helpers.Add(idle);
        }
        else if (_neighbours.TrueForAll(one => one.Share is not null))
        {
            own.All.StartOneMore();
        }
    }

    private sealed class Neighbour(GatewayLoop loop, LoopLoad load, ReadRelay relay)
    {
        public GatewayLoop Loop => loop;

        public LoopLoad Load => load;

        public ReadRelay Relay => relay;

        /// <summary>The share of a core that it has used lately; null before the first measurement.</summary>
        public double? Share { get; set; }
    }
}
