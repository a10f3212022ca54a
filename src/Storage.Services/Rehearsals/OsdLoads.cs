using Storage.Cluster;
using Storage.Contracts;
using Storage.Monitor.Status;
using Storage.Monitor.Trials;
using OsdFigures = Storage.Rpc.Admin.OsdFigures;

namespace Storage.Services;

/// <summary>What each OSD sends, receives and gives up in a change. From that follow how full the OSDs become, and
/// the duration, which is that of the busiest OSD.</summary>
internal sealed class OsdLoads
{
    private const int ListedOsds = 20;

    // Peering, and the reports that tell of the end.
    private const double SettlingSeconds = 15;

    // Other clients, another mix of objects or more OSDs at work make a recovery slower or faster than measured ones.
    private const double SlowerFactor = 3;
    private const double FasterFactor = 3;

    // In a short recovery OSDs mostly wait for their turns, so its rate says little. This is summed over the OSDs.
    private const double LeastMeasuredSeconds = 60;

    // A mover reads and writes like a client, one object after the other, and gives way to real clients.
    private const double DrainFactor = 3;

    private readonly TrialChange _change;
    private readonly Load[] _loads;
    private readonly Dictionary<long, double> _storedShares;

    public OsdLoads(TrialChange change)
    {
        _change = change;
        _storedShares = change.Figures.Pools.ToDictionary(pool => pool.Id, pool => pool.StoredShare);
        int count = Math.Max(change.Before.MaxOsd, change.After.MaxOsd);
        _loads = [.. Enumerable.Range(0, count).Select(osd => new Load(new OsdId(osd)))];
        foreach (OsdFigures osd in change.Figures.Osds.Concat(change.AddedOsds).Where(osd => osd.Id < _loads.Length))
        {
            _loads[osd.Id].Figures = osd;
        }
    }

    private IEnumerable<Load> Running =>
        _loads.Where(load => load.Figures.TotalBytes > 0 && _change.After.IsUp(load.Osd));

    /// <summary>Counts the recovery or backfill of a PG.</summary>
    public void Move(GroupFate fate, OsdId[] receivers)
    {
        long stored = StoredBytes(fate.Pool, fate.MemberBytes);
        double work = WorkOf(fate.MemberBytes, fate.Objects);
        foreach (OsdId receiver in receivers)
        {
            // The primary sends, and that is an OSD which has the data.
            OsdId sender = fate.Holders.Contains(fate.Places[0])
                ? fate.Places[0]
                : fate.Holders.First(_change.After.IsUp);
            _loads[sender.Value].Sent += work;
            _loads[receiver.Value].Received += work;
            _loads[receiver.Value].Arrives += stored;
        }

        // Old copies are removed when their PG is clean.
        if (fate.Lasting == Harm.None || _change.After.FindPool(fate.Pool.Id) is null)
        {
            foreach (OsdId osd in fate.Holders.Where(osd => !fate.Places.Contains(osd)))
            {
                _loads[osd.Value].Leaves += stored;
            }
        }
    }

    /// <summary>Counts a PG of a tier that drains.</summary>
    public void DrainFrom(GroupFate fate)
    {
        foreach (OsdId osd in fate.Places)
        {
            _loads[osd.Value].DrainLeaves += StoredBytes(fate.Pool, fate.MemberBytes);
        }

        _loads[fate.Places[0].Value].Drained += WorkOf(fate.Bytes, fate.Objects);
    }

    /// <summary>Counts what an OSD gets from a tier that drains.</summary>
    public void DrainTo(OsdId osd, PoolInfo source, long bytes)
    {
        _loads[osd.Value].DrainArrives += StoredBytes(source, bytes);
        _loads[osd.Value].Drained += bytes;
    }

    /// <summary>The OSDs that receive data and end above a share of their size.</summary>
    public int CountOverfilled(double limit) =>
        Running.Count(load => load.Arrives + load.DrainArrives > 0 && load.AtEnd > limit * load.Figures.TotalBytes);

    /// <summary>Fills in the fullest OSDs and the duration.</summary>
    public void Conclude(Rehearsal result)
    {
        result.FullestOnTheWay = ListFullest(load => load.OnTheWay).FirstOrDefault();
        result.Osds.Add(ListFullest(load => load.AtEnd).Take(ListedOsds));
        result.FullestAtEnd = result.Osds.FirstOrDefault();
        ILookup<string, Load> classes = _loads.ToLookup(load =>
            _change.After.Crush.GetDeviceClass(load.Osd.Value) ?? ""
        );
        result.RateMeasured = result.BytesMoved > 0;
        foreach (IGrouping<string, Load> kind in classes)
        {
            double busiest = kind.Max(load => Math.Max(load.Sent, load.Received));
            double drained = kind.Max(load => load.Drained);
            if (busiest + drained > 0)
            {
                (double slow, double fast, bool isMeasured) = RatesOf(kind);
                result.RateMeasured &= isMeasured;

                // The rates are those of senders. An OSD that many others fill may receive several times as fast.
                double least = Math.Max(kind.Max(load => Math.Max(load.Sent, load.Received / 2)), drained / 2) / fast;
                double most = SettlingSeconds + ((busiest + (drained * DrainFactor)) / slow);
                result.SecondsLeast = Math.Max(result.SecondsLeast, Math.Floor(least));
                result.SecondsMost = Math.Max(result.SecondsMost, Math.Ceiling(most));
            }
        }

        // A drain ends after the monitors' grace. Before it, a PG may wait about as long twice for its last sweep.
        if (_change.After.Pools.Any(pool => MapTrial.FindDrainTarget(_change.After, pool) is not null))
        {
            double grace = _change.Trial.DrainGrace.TotalSeconds;
            result.SecondsLeast += Math.Floor(grace);
            result.SecondsMost += Math.Ceiling(3 * grace);
        }
    }

    // In bytes a second for each OSD.
    private static (double Slow, double Fast, bool IsMeasured) RatesOf(IGrouping<string, Load> kind)
    {
        OsdFigures[] measured = [.. kind.Select(load => load.Figures).Where(osd => osd.RecoverySeconds > 0)];
        if (measured.Sum(osd => osd.RecoverySeconds) < LeastMeasuredSeconds)
        {
            return kind.Key == "hdd" ? (8e6, 200e6, false) : (20e6, 800e6, false);
        }

        double mean =
            measured.Sum(osd => osd.MeanRecoveryRate * osd.RecoverySeconds) / measured.Sum(osd => osd.RecoverySeconds);
        return (mean / SlowerFactor, measured.Max(osd => osd.FastestRecoveryRate) * FasterFactor, true);
    }

    private static double WorkOf(long bytes, long objects) => bytes + ((double)objects * RecoveryPace.BytesPerObject);

    private long StoredBytes(PoolInfo pool, long bytes) => (long)(bytes * _storedShares.GetValueOrDefault(pool.Id, 1));

    private IEnumerable<OsdFill> ListFullest(Func<Load, long> used) =>
        Running
            .Select(load => new OsdFill
            {
                Osd = load.Osd.Value,
                UsedBytes = used(load),
                Share = used(load) / (double)load.Figures.TotalBytes,
                ShareNow = load.Figures.UsedBytes / (double)load.Figures.TotalBytes,
            })
            .OrderByDescending(fill => fill.Share);

    private sealed class Load(OsdId osd)
    {
        public OsdId Osd => osd;

        public OsdFigures Figures { get; set; } = new();

        // Work: bytes, with a surcharge for each object.
        public double Sent { get; set; }

        public double Received { get; set; }

        public double Drained { get; set; }

        // Bytes on the disk.
        public long Arrives { get; set; }

        public long Leaves { get; set; }

        public long DrainArrives { get; set; }

        public long DrainLeaves { get; set; }

        public long OnTheWay => Figures.UsedBytes + Arrives + MapTrial.RoomForDrain(DrainArrives, DrainLeaves);

        public long AtEnd => Math.Max(0, Figures.UsedBytes + Arrives - Leaves + DrainArrives - DrainLeaves);
    }
}
