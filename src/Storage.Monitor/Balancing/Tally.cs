using Storage.Cluster;

namespace Storage.Monitor.Balancing;

/// <summary>How many copies or primaries each OSD has, and how many it should have. A share is seldom a whole number,
/// so the whole numbers next to it on both sides count as even.</summary>
/// <param name="osds">One more than the highest OSD number.</param>
internal sealed class Tally(int osds)
{
    private const double Rounding = 1e-9;

    private readonly int[] _counts = new int[osds];
    private readonly double[] _shares = new double[osds];

    /// <summary>The OSDs that should have any.</summary>
    public IEnumerable<int> Entitled => Enumerable.Range(0, osds).Where(osd => _shares[osd] > 0);

    /// <summary>The OSDs that have any, or should.</summary>
    public IEnumerable<int> Involved => Enumerable.Range(0, osds).Where(osd => _shares[osd] > 0 || _counts[osd] > 0);

    /// <summary>The most that an OSD has, over its share.</summary>
    public double Busiest => Entitled.Select(osd => _counts[osd] / _shares[osd]).DefaultIfEmpty(1).Max();

    public int this[int osd] => _counts[osd];

    public static Tally Sum(ClusterMap map, IEnumerable<Tally> parts)
    {
        var sum = new Tally(map.MaxOsd);
        foreach (Tally part in parts)
        {
            for (int osd = 0; osd < map.MaxOsd; osd++)
            {
                sum._counts[osd] += part._counts[osd];
                sum._shares[osd] += part._shares[osd];
            }
        }

        return sum;
    }

    /// <summary>The largest count that is even for a share.</summary>
    public static int RoundUp(double share) => (int)Math.Ceiling(share - Rounding);

    public double ShareOf(int osd) => _shares[osd];

    public void Entitle(int osd, double share) => _shares[osd] += share;

    public void Add(int osd) => _counts[osd]++;

    public void Move(int from, int to) => (_counts[from], _counts[to]) = (_counts[from] - 1, _counts[to] + 1);

    public double Excess(int osd) => _counts[osd] - _shares[osd];

    /// <summary>Whether an OSD is uneven, and by more than a part of its share.</summary>
    public bool IsOff(int osd, double tolerance) =>
        Flaw(osd, _counts[osd]) > 0 && Math.Abs(Excess(osd)) > tolerance * _shares[osd];

    /// <summary>By how much a move would lower the sum of the squared distances from even counts; negative if it would
    /// raise that sum.</summary>
    public long Gain(int from, int to) =>
        Flaw(from, _counts[from]) - Flaw(from, _counts[from] - 1) + Flaw(to, _counts[to]) - Flaw(to, _counts[to] + 1);

    private long Flaw(int osd, int count)
    {
        long distance = Math.Max(0, Math.Max(count - RoundUp(_shares[osd]), (int)(_shares[osd] + Rounding) - count));
        return distance * distance;
    }
}
