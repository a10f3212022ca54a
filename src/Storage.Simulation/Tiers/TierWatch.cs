using Storage.Cluster;
using Storage.Osd;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Tiers;

/// <summary>Looks at the tiers between events: no two of them claim an object. A run that is followed also shows each
/// change of an object's records.</summary>
internal sealed class TierWatch(SimulatedCluster cluster)
{
    private static readonly TimeSpan s_period = TimeSpan.FromMilliseconds(100);

    private readonly Dictionary<ObjectId, string> _shown = [];
    private TimeSpan _at;

    /// <exception cref="SimulationFailedException">An object lives in two tiers.</exception>
    public void Check()
    {
        bool isDue = cluster.Loop.Now >= _at;
        _at = isDue ? cluster.Loop.Now + s_period : _at;
        if (cluster.IsDataGivenUp || !(isDue || cluster.Trace.Follower is not null))
        {
            return;
        }

        foreach ((ObjectId id, SortedDictionary<long, StoredStay> stays) in StoredStays.Read(cluster))
        {
            if (
                cluster.Trace.Follower is { } follower
                && StoredStays.Describe(stays) is var line
                && _shown.GetValueOrDefault(id) != line
            )
            {
                _shown[id] = line;
                follower(
                    FormattableString.Invariant($"{cluster.Loop.Now.TotalSeconds, 12:F6} tiers     --- {id}: {line}")
                );
            }

            if (isDue && stays.Values.Count(stay => stay.Record is { Generation: not 0, IsArriving: false }) > 1)
            {
                throw new SimulationFailedException($"{id} lives in two tiers: {StoredStays.Describe(stays)}");
            }
        }
    }
}
