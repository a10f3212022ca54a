using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Services;

namespace Storage.Simulation.Rehearsals;

/// <summary>The part of a real cluster that one simulated run has: a few PGs of one pool that a change touches, and
/// their OSDs. The simulator numbers these OSDs from 0, in the order of <see cref="Osds"/>.</summary>
internal sealed class GroupSample
{
    private const int MostGroups = 8;
    private const int UsualOsds = 12;

    /// <summary>Draws a sample, in which the first PG is one that fares worst.</summary>
    public GroupSample(Forecast forecast, Random random)
    {
        GroupFate[] touched = [.. forecast.Groups.Where(fate => fate.Worst > Harm.None || fate.Receivers.Length > 0)];
        touched = touched.Length > 0 ? touched : [.. forecast.Groups];
        random.Shuffle(touched);
        GroupFate first = touched.MaxBy(fate => fate.Worst)!;
        Pool = first.Pool;
        var osds = new SortedSet<OsdId>();
        foreach (GroupFate fate in touched.Where(fate => fate.Pool.Id == Pool.Id && fate != first).Prepend(first))
        {
            OsdId[] added = [.. fate.Holders.Union(fate.Places).Where(osd => !osds.Contains(osd))];
            if (Groups.Count == 0 || osds.Count + added.Length <= Math.Max(UsualOsds, 2 * Pool.Size))
            {
                osds.UnionWith(added);
                Groups.Add(fate);
            }

            if (Groups.Count == MostGroups)
            {
                break;
            }
        }

        Osds = [.. osds];
        bool isRemoved = forecast.After.FindPool(Pool.Id) is null;
        Failing = [.. Osds.Where(osd => isRemoved || !forecast.After.IsUp(osd))];
        var domains = new FailureDomains(forecast.After.Crush);
        Hosts = Osds.Except(Failing)
            .ToLookup(osd => domains.LocationOf(osd).FirstOrDefault(at => at.Type == "host").Name ?? "");
    }

    public PoolInfo Pool { get; }

    public List<GroupFate> Groups { get; } = [];

    public OsdId[] Osds { get; }

    /// <summary>The OSDs that the change stops.</summary>
    public OsdId[] Failing { get; }

    /// <summary>The other OSDs, by the name of their host.</summary>
    public ILookup<string, OsdId> Hosts { get; }

    /// <summary>OSDs that never run. They fill the places of PGs that have too few members.</summary>
    public int AbsentOsds =>
        Math.Max(
            Groups.Max(fate => Pool.Size - Math.Min(fate.Holders.Length, fate.Places.Length)),
            Math.Max(0, 2 - Osds.Length)
        );

    /// <summary>The simulator's number of a real OSD.</summary>
    public int NumberOf(OsdId osd) => Array.IndexOf(Osds, osd);

    /// <summary>The simulated OSDs that stand for a PG's members, as many as the pool's size.</summary>
    public OsdId[] Translate(IEnumerable<OsdId> members) =>
        [
            .. members
                .Select(NumberOf)
                .Concat(Enumerable.Range(Osds.Length, AbsentOsds))
                .Take(Pool.Size)
                .Select(number => new OsdId(number)),
        ];
}
