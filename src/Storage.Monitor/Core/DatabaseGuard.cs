using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Status;

namespace Storage.Monitor.Core;

/// <summary>
/// Lets OSDs whose metadata database is exhausted step aside: marks them down while all PGs serve without them, and
/// keeps them down until they have room, or until a PG needs them. The leader decides, because two OSDs that each
/// decided alone could leave a PG with too few copies. Soft state.
/// </summary>
/// <param name="leader">Has the map and the reports.</param>
/// <param name="name">This monitor's name in the cluster log.</param>
internal sealed class DatabaseGuard(MapLeader leader, string name)
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1);

    // Longer than the peering after an OSD has stepped aside, and than a new leader waits for its first reports.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(8);
    private TimeSpan _nextAt;
    private TimeSpan? _troubledSince;
    private bool _areNeeded;

    /// <summary>True if a process that was marked down stays down although it asks to come up.</summary>
    public bool KeepsAside(OsdId osd) => !_areNeeded && IsExhausted(osd);

    /// <summary>Time passed; called while this monitor leads.</summary>
    public void Tick(ClusterMap map, TimeSpan now)
    {
        if (now < _nextAt)
        {
            return;
        }

        OsdInfo[] exhausted = [.. map.Osds.Where(osd => IsExhausted(osd.Id))];
        if (exhausted.Length == 0)
        {
            (_troubledSince, _areNeeded) = (null, false);
            return;
        }

        _nextAt = now + s_interval;

        // Any PG counts: which OSDs an inactive one waits for cannot be told from the map alone.
        PgView[] views = [.. leader.Statistics.Views(map, now, leader.Policy.StaleAfter)];
        bool lacksCopies = views.Any(view => view.Mapping.Acting.Length < map.FindPool(view.Group.Pool)!.MinSize);
        bool isTroubled =
            lacksCopies
            || views.Any(view => !view.Is("active") || view.Is("stale") || view.Report is { UnfoundObjects: > 0 });
        _troubledSince = isTroubled ? _troubledSince ?? now : null;
        _areNeeded = lacksCopies || now - _troubledSince >= s_patience;
        if (!isTroubled && Choose(map, views, exhausted) is { Count: > 0 } chosen)
        {
            leader.Request(new MapChange((draft, _) => DraftAside(draft, map.Epoch, chosen)), ("aside", map.Epoch));
        }
    }

    private bool IsExhausted(OsdId osd) => leader.Statistics.Of(osd)?.Database?.State == DatabaseState.Exhausted;

    /// <summary>As many of the OSDs as can stop together. One without PGs stops no write, and stays.</summary>
    private List<OsdId> Choose(ClusterMap map, PgView[] views, OsdInfo[] exhausted)
    {
        var chosen = new List<OsdId>();
        foreach (OsdInfo osd in exhausted)
        {
            if (
                osd.IsUp
                && leader.Statistics.Of(osd.Id)!.Epoch >= osd.UpFrom
                && views.Any(view => view.Mapping.Acting.Contains(osd.Id))
                && OsdSafety.JudgeStop(map, views, [.. chosen, osd.Id]).Safe
            )
            {
                chosen.Add(osd.Id);
            }
        }

        return chosen;
    }

    private Verdict DraftAside(MapDraft draft, Epoch judged, List<OsdId> osds)
    {
        // The verdict holds for that map alone. The next tick judges anew.
        if (draft.Base.Epoch != judged || !draft.IsEmpty || (draft.Flags & ClusterFlags.NoDown) != 0)
        {
            return Verdict.NoChange;
        }

        foreach (OsdId osd in osds)
        {
            draft.MarkDown(draft.FindOsd(osd)!);
            draft.Log(
                EventLevel.Warn,
                name,
                $"{osd} steps aside: its database has no room, and the other copies go on"
            );
        }

        return Verdict.Drafted;
    }
}
