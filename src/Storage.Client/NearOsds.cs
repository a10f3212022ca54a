using Storage.Cluster;
using Storage.Crush;

namespace Storage.Client;

/// <summary>The OSDs in the CRUSH bucket where a client runs, as a rule its host. A read from one of them needs no
/// network and no TLS.</summary>
/// <param name="location">The bucket's name; null if the client does not know where it runs.</param>
internal sealed class NearOsds(string? location)
{
    private readonly HashSet<int> _osds = [];
    private CrushMap? _crush;

    /// <summary>The member of a PG of copies that the client should read from in place of the primary.</summary>
    /// <returns><see cref="OsdId.None"/> if the primary is as near as any other, or the nearest is sick.</returns>
    public OsdId ChooseCopy(ClusterMap map, OsdId[] acting)
    {
        if (location is null || acting.Length == 0)
        {
            return OsdId.None;
        }

        OsdId nearest = map.Stretch is { } stretch ? FirstAtSite(stretch, acting) : FirstInBucket(map, acting);
        return nearest == acting[0] || map.IsSick(nearest) ? OsdId.None : nearest;
    }

    private OsdId FirstAtSite(Stretch stretch, OsdId[] acting) =>
        stretch.SiteOf(location!) is { } site ? stretch.FirstAt(site, acting) : OsdId.None;

    private OsdId FirstInBucket(ClusterMap map, OsdId[] acting)
    {
        if (!LocalReads.AreOn(map))
        {
            return OsdId.None;
        }

        if (!ReferenceEquals(_crush, map.Crush))
        {
            _crush = map.Crush;
            _osds.Clear();
            if (_crush.TryGetItemId(location!, out int bucket))
            {
                Collect(bucket);
            }
        }

        foreach (OsdId osd in acting)
        {
            if (_osds.Contains(osd.Value))
            {
                return osd;
            }
        }

        return OsdId.None;
    }

    private void Collect(int item)
    {
        if (item >= 0)
        {
            _osds.Add(item);
            return;
        }

        foreach (int below in _crush!.GetBucket(item)!.Items)
        {
            Collect(below);
        }
    }
}
