using Storage.Cluster;

namespace Storage.Monitor.Balancing;

/// <summary>Gives the lead of a pool's PGs to other members, which moves no data. Two OSDs of a large cluster seldom
/// share a PG, and those of one host never do. So a lead may pass along a chain: each OSD in between takes the lead of
/// one PG, and gives that of another PG away.</summary>
internal sealed class PrimaryMover(ClusterMap map, PoolLayout layout) : ILoadMover
{
    // The shortest chains from one OSD: for each OSD that can be reached, the PG that it would take over.
    private readonly Dictionary<int, (int Seed, int Steps)> _chains = [];
    private (int From, int MostSteps)? _searched;

    public PoolInfo Pool => layout.Pool;

    public Tally Tally => layout.Primaries;

    public int TryMove(int from, int to, int mostSteps)
    {
        if (!MayLead(new OsdId(to)) || Tally[to] == layout.Copies[to])
        {
            return 0;
        }

        if (_searched != (from, mostSteps))
        {
            Search(from, mostSteps);
        }

        if (!_chains.TryGetValue(to, out (int Seed, int Steps) last))
        {
            return 0;
        }

        for (int taker = to; taker != from; )
        {
            int seed = _chains[taker].Seed,
                giver = layout.PrimaryOf(seed).Value;
            layout.MoveLead(seed, new OsdId(taker));
            taker = giver;
        }

        _searched = null;
        return last.Steps;
    }

    // A sick OSD keeps the leads that the map gives it, and its PGs choose another member for as long as it is sick.
    private bool MayLead(OsdId osd) => Tally.ShareOf(osd.Value) > 0 && map.IsUp(osd) && !map.IsSick(osd);

    private void Search(int from, int mostSteps)
    {
        _searched = (from, mostSteps);
        _chains.Clear();
        _chains[from] = (-1, 0);
        var givers = new Queue<int>([from]);
        while (givers.TryDequeue(out int giver) && _chains[giver].Steps is var steps && steps < mostSteps)
        {
            foreach (int seed in layout.HeldBy(giver))
            {
                if (layout.PrimaryOf(seed).Value != giver || !layout.MayChangePrimary(seed))
                {
                    continue;
                }

                foreach (OsdId member in layout.MembersOf(seed))
                {
                    if (!_chains.ContainsKey(member.Value) && MayLead(member))
                    {
                        _chains[member.Value] = (seed, steps + 1);
                        givers.Enqueue(member.Value);
                    }
                }
            }
        }
    }
}
