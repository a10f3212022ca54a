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
    private readonly Dictionary<OsdId, Watch> _watches = [];
    private TimeSpan _nextAt;

    /// <summary>True if a process that was marked down stays down although it asks to come up.</summary>
    public bool KeepsAside(OsdId osd) => IsExhausted(osd) && _watches.GetValueOrDefault(osd)?.MayReturn != true;

    /// <summary>Time passed; called while this monitor leads.</summary>
    public void Tick(ClusterMap map, TimeSpan now)
    {
        if (now < _nextAt)
        {
            return;
        }

        OsdInfo[] exhausted = [.. map.Osds.Where(osd => IsExhausted(osd.Id))];
        foreach (OsdId gone in _watches.Keys.Except(exhausted.Select(osd => osd.Id)).ToArray())
        {
            _watches.Remove(gone);
        }

        if (exhausted.Length == 0)
        {
            return;
        }

        _nextAt = now + s_interval;
        PgView[] views = [.. leader.Statistics.Views(map, now, leader.Policy.StaleAfter)];
        foreach (OsdInfo osd in exhausted)
        {
            _watches.TryAdd(osd.Id, new Watch());
            _watches[osd.Id].Judge(map, views, osd, now);
        }

        OsdInfo[] calm = [.. exhausted.Where(osd => !_watches[osd.Id].IsTroubled)];
        if (Choose(map, views, calm) is { Count: > 0 } chosen)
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

    /// <summary>Follows the pools of one exhausted OSD. Every PG of those pools counts: the map alone does not tell
    /// which OSDs an inactive PG waits for.</summary>
    private sealed class Watch
    {
        private HashSet<long>? _pools; // null if this leader has not seen the OSD up: then all pools count
        private TimeSpan? _troubledSince;

        /// <summary>True while a PG does not serve all its objects.</summary>
        public bool IsTroubled => _troubledSince is not null;

        /// <summary>True if a PG may need the OSD, or if it can come up without getting a PG.</summary>
        public bool MayReturn { get; private set; }

        public void Judge(ClusterMap map, PgView[] all, OsdInfo osd, TimeSpan now)
        {
            if (osd.IsUp)
            {
                _pools ??= [];
                _pools.UnionWith(
                    all.Where(view => view.Mapping.Acting.Contains(osd.Id)).Select(view => view.Group.Pool)
                );
            }

            PgView[] views = [.. all.Where(view => _pools?.Contains(view.Group.Pool) ?? true)];
            bool lacksCopies = views.Any(view => view.Mapping.Acting.Length < map.FindPool(view.Group.Pool)!.MinSize);
            bool isTroubled =
                lacksCopies
                || views.Any(view => !view.Is("active") || view.Is("stale") || view.Report is { UnfoundObjects: > 0 });
            _troubledSince = isTroubled ? _troubledSince ?? now : null;

            // Only an OSD that is up removes its copies, which makes room. One that the monitors have marked out would
            // be marked in by its boot.
            bool isEmptied = osd is { IsIn: false, AutoOut: false } && views.All(view => view.Is("clean"));
            MayReturn = lacksCopies || now - _troubledSince >= s_patience || isEmptied;
        }
    }
}
