using Storage.Client;
using Storage.Reactor;

namespace Storage.Gateway;

/// <summary>
/// Decides how many of a busy loop's operations its <see cref="ObjectRelay"/> gives to idle loops, and to which. All
/// else stays on the volume's loop: rights, limits, caches, the lock and the answer. Passing an operation on costs CPU
/// time, so it begins only when the loop uses nearly a whole core, and the part shrinks again when the loop has time or
/// a helper has none. Help ends for a while if it saves the loop nothing, as with large reads whose data only changes
/// from one core's cache to another's. Used on the loop.
/// </summary>
/// <param name="own">The loop.</param>
internal sealed class LoopHelpers(GatewayLoop own)
{
    private const int Parts = 8; // operations are passed on in eighths

    // Shares of a core.
    private const double Relieved = 0.15; // below the busy share
    private const double Idle = 0.5;
    private const double Full = 0.9;

    // Help has to bring the loop's time for an operation below this share of what it was, in one of so many periods.
    private const double Worthwhile = 0.95;
    private const int MostUselessPeriods = 6;
    private static readonly TimeSpan s_rest = TimeSpan.FromSeconds(10);

    private readonly LoopLoad _load = new(own.Load!);
    private readonly List<Neighbour> _neighbours = [];
    private readonly List<Neighbour> _helpers = [];
    private TimeSpan _adjustedAt = own.Thread.Loop.Now;
    private TimeSpan _restsUntil;
    private double _costAlone; // the loop's CPU seconds for each operation, just before help began
    private int _uselessPeriods;
    private int _parts;
    private int _operations; // since the last adjustment

    /// <summary>The helper for an object's next operation; null for the loop's own client.</summary>
    /// <param name="key">The object's key, of which the next object of a volume has the next one.</param>
    /// <param name="isAlone">The guest waits for each answer. It would gain nothing, and pay for two wake-ups.</param>
    public HelperLink? Pick(int key, bool isAlone)
    {
        _operations++;
        if (own.Thread.Loop.Now - _adjustedAt >= LoopLoad.Period)
        {
            Adjust(own.Thread.Loop.Now);
        }

        // An object stays with its client, which knows its tier and its PG's newest write. Multiples of the golden
        // ratio spread any run of keys evenly over the range from 0 to 1.
        double place = unchecked((uint)key * 0x9E3779B9) / 4294967296.0 * Parts;
        return !isAlone && place < _parts ? _helpers[(int)(place / _parts * _helpers.Count)].Link : null;
    }

    private void Adjust(TimeSpan now)
    {
        (double load, double busy) = (_load.Measure(), own.All.BusyShare);
        double cost = (now - _adjustedAt).TotalSeconds * load / _operations;
        (_adjustedAt, _operations) = (now, 0);
        _costAlone = _parts == 0 ? cost : _costAlone;
        _uselessPeriods = _parts == 0 || cost < _costAlone * Worthwhile ? 0 : _uselessPeriods + 1;
        if (_uselessPeriods == MostUselessPeriods && busy > 0) // 0 asks for help in any case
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

            bool shrinks = load < busy - Relieved || _helpers.Exists(one => one.Share >= Full);
            int step =
                shrinks ? -1
                : load >= busy ? 1
                : 0;
            _parts = _helpers.Count == 0 ? 0 : Math.Clamp(_parts + step, 0, Parts);
        }

        if (_parts == 0)
        {
            _helpers.Clear();
        }
    }

    private void MeasureNeighbours()
    {
        foreach (Neighbour neighbour in _neighbours)
        {
            neighbour.Share = neighbour.Load.Measure();
            if (!neighbour.Link.HasKeptUp() || !neighbour.Link.IsUsable)
            {
                // A loop that hangs uses no CPU time, and would seem idle.
                neighbour.Share = 1;
                _helpers.Remove(neighbour);
            }
        }

        foreach (GatewayLoop loop in own.All.Running)
        {
            if (loop != own && !_neighbours.Exists(known => known.Loop == loop))
            {
                HelperLink link = own.Core.Store.Relay!.Add(loop.Thread.Loop, loop.Core.Store.DataClient);
                _neighbours.Add(new Neighbour(loop, new LoopLoad(loop.Load!), link));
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

    private sealed class Neighbour(GatewayLoop loop, LoopLoad load, HelperLink link)
    {
        public GatewayLoop Loop => loop;

        public LoopLoad Load => load;

        public HelperLink Link => link;

        /// <summary>The share of a core that it has used lately; null before the first measurement.</summary>
        public double? Share { get; set; }
    }
}
