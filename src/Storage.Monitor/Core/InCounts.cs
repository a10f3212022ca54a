using Storage.Cluster;

namespace Storage.Monitor.Core;

/// <summary>How many OSDs of a draft are in: in the cluster, and below each bucket. When a rack fails, its OSDs are
/// judged one after the other, and counting anew for each would take seconds in a large cluster.</summary>
internal sealed class InCounts
{
    private readonly MapDraft _draft;
    private readonly FailureDomains _domains;
    private readonly Dictionary<(string Type, string Name), (int Inside, int Total)> _buckets = [];
    private int _edits;

    public InCounts(MapDraft draft, FailureDomains domains)
    {
        (_draft, _domains, _edits) = (draft, domains, draft.OsdEdits);
        foreach (OsdInfo osd in draft.Osds)
        {
            Add(osd.Id, osd.IsIn ? 1 : 0, 1);
        }
    }

    public (int Inside, int Total) OfCluster { get; private set; }

    /// <summary>Whether the counts are those of a draft as it is now.</summary>
    public bool Describes(MapDraft draft) => ReferenceEquals(draft, _draft) && draft.OsdEdits == _edits;

    /// <summary>Finds a bucket that would have too few OSDs in without this one, which is in; null if there is none.
    /// When a rack or a room fails as a whole, the rest has no room for its data: whoever repairs the rack decides.
    /// Hosts may go.</summary>
    public string? WouldEmpty(OsdId osd, double leastShare)
    {
        foreach ((string type, string name) in _domains.LocationOf(osd).SkipWhile(above => above.Type == "host"))
        {
            (int inside, int total) = _buckets[(type, name)];
            if (total > 2 && (double)(inside - 1) / total < leastShare)
            {
                return $"{type} {name}";
            }
        }

        return null;
    }

    /// <summary>Marks an OSD out in the draft, until it boots again.</summary>
    public void MarkOut(OsdInfo osd)
    {
        _draft.Set(osd with { Weight = 0, AutoOut = true });
        _edits = _draft.OsdEdits;
        Add(osd.Id, -1, 0);
    }

    private void Add(OsdId osd, int inside, int total)
    {
        OfCluster = (OfCluster.Inside + inside, OfCluster.Total + total);
        foreach ((string Type, string Name) bucket in _domains.LocationOf(osd))
        {
            (int Inside, int Total) count = _buckets.GetValueOrDefault(bucket);
            _buckets[bucket] = (count.Inside + inside, count.Total + total);
        }
    }
}
