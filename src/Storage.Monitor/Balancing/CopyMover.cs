using Storage.Cluster;
using Storage.Monitor.Core;

namespace Storage.Monitor.Balancing;

/// <summary>Moves copies or shards of a pool's PGs, within what the rule allows and within their site.</summary>
internal sealed class CopyMover(ClusterMap map, PoolLayout layout) : ILoadMover
{
    public PoolInfo Pool => layout.Pool;

    public Tally Tally => layout.Copies;

    public List<UpmapMove> Moves { get; } = [];

    public int TryMove(int from, int to, int mostSteps)
    {
        (OsdId source, OsdId target) = (new OsdId(from), new OsdId(to));
        if (!map.IsUp(target) || map.IsSick(target) || map.Stretch?.SiteOf(source) != map.Stretch?.SiteOf(target))
        {
            return 0;
        }

        foreach (int seed in layout.HeldBy(from))
        {
            if (layout.Allows(seed, source, target))
            {
                layout.MoveCopy(seed, source, target);
                Moves.Add(new UpmapMove(layout.IdOf(seed), source, target));
                return 1;
            }
        }

        return 0;
    }
}
