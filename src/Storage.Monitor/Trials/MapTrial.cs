using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Monitor.Sites;
using Storage.Monitor.Status;
using Storage.Monitor.Tiers;
using Storage.Rpc.Admin;
using OsdInfo = Storage.Cluster.OsdInfo;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Trials;

/// <summary>A leader without Raft and without a network, on a copy of a cluster's map. It runs the monitors' own
/// methods and rules, so it makes the maps that they would make, and refuses what they would refuse.</summary>
public sealed class MapTrial
{
    private readonly MapState _state = new();
    private readonly AdminVerbs _verbs = new();
    private readonly MapLeader _leader;
    private readonly long _unixMilliseconds;

    /// <summary>Starts from what a cluster's leader has reported.</summary>
    public MapTrial(ClusterFiguresReply figures)
    {
        ArgumentNullException.ThrowIfNull(figures);
        _state.Apply(new MapCommand(0, 0, figures.Map.Memory, default, [], []).Encode());
        _unixMilliseconds = Map.ModifiedUnixMilliseconds;
        _leader = new MapLeader(_state, new MonitorPolicy(), "trial");
        _leader.Start(TimeSpan.Zero, "a trial begins");
        var quorum = new QuorumView([], [], "", 0, TimeSpan.Zero);
        MapVerbs.AddTo(_verbs, _leader, () => TimeSpan.Zero, () => quorum, new Random(0));
        new Disks.DiskVerbs(_leader).AddTo(_verbs);
        new StretchVerbs(_leader, new Connectivity(0, () => TimeSpan.Zero), () => TimeSpan.Zero).AddTo(_verbs);
        FigureReport.Restore(figures, Map, _leader.Statistics);
    }

    /// <summary>The map with all changes so far.</summary>
    public ClusterMap Map => _state.Map!;

    /// <summary>The rules that are in effect in <see cref="Map"/>.</summary>
    public MonitorPolicy Policy => _leader.Policy;

    /// <summary>How long a drained tier stays after it is empty.</summary>
    public TimeSpan DrainGrace => TierTime.GraceIn(Map);

    /// <summary>Every PG of <see cref="Map"/>, with its last report from the cluster.</summary>
    public IEnumerable<PgView> Views => _leader.Statistics.Views(Map, TimeSpan.Zero, TimeSpan.MaxValue);

    /// <summary>What texts call a pool of a map: <c>POOL:TIER</c> if it is one of several tiers.</summary>
    public static string LabelOf(ClusterMap map, PoolInfo pool) => TierNames.LabelOf(map, pool);

    /// <summary>The tier that takes the objects of a pool; null unless that pool is a tier that drains.</summary>
    public static PoolInfo? FindDrainTarget(ClusterMap map, PoolInfo pool) =>
        DrainSpace.IsDraining(pool) ? DrainSpace.TargetOf(map, pool) : null;

    /// <summary>The bytes that a drain needs on an OSD to which so many come, and which so many leave.</summary>
    public static long RoomForDrain(long arrives, long leaves) => DrainSpace.RoomNeeded(arrives, leaves);

    /// <summary>Carries out requests of a method of the admin API that changes the map, in one epoch.</summary>
    /// <returns>The first refusal; <see cref="Refusal.None"/> if there was none.</returns>
    public Refusal Run(string method, params IEnumerable<IMessage> requests)
    {
        ArgumentNullException.ThrowIfNull(requests);
        Refusal first = Refusal.None;
        try
        {
            foreach (IMessage request in requests)
            {
                _verbs.Find(method)!.Run(request.ToByteArray(), (refusal, _) => first = first.IsNone ? refusal : first);
            }

            Commit();
        }
        catch (RefusedException e)
        {
            return e.Refusal;
        }

        return first;
    }

    /// <summary>Lets OSDs that were just created start.</summary>
    public void Boot(IEnumerable<OsdId> osds) =>
        Edit(draft =>
        {
            foreach (OsdInfo osd in osds.Select(draft.FindOsd).OfType<OsdInfo>())
            {
                draft.Set(osd with { IsUp = true, UpFrom = draft.Epoch, Weight = OsdInfo.FullWeight, AutoOut = false });
            }
        });

    /// <summary>Marks OSDs down. A stretched cluster then leaves a site out, if none of its OSDs is up.</summary>
    public void MarkDown(IReadOnlyCollection<OsdId> osds)
    {
        Edit(draft =>
        {
            foreach (OsdInfo osd in osds.Select(draft.FindOsd).OfType<OsdInfo>().Where(osd => osd.IsUp))
            {
                draft.MarkDown(osd);
            }
        });
        if (Map.Stretch is { } stretch)
        {
            _leader.Sites = new SiteView(stretch.Sites[0], SiteLink.Well);
            _leader.JudgeSites(Map, TimeSpan.Zero);
            Commit();
        }
    }

    /// <summary>Marks those of some OSDs out that the monitors would, once they have been down for long.</summary>
    public void MarkOutAsMonitorsWould(IEnumerable<OsdId> osds)
    {
        ArgumentNullException.ThrowIfNull(osds);
        double seconds = Policy.DownOutInterval.TotalSeconds;
        foreach (OsdId osd in osds.Where(osd => seconds > 0 && Map.Stretch?.LeavesOut(osd) != true).Order())
        {
            _leader.Request(new MapChange((draft, _) => _leader.DraftOut(draft, osd, seconds)));
        }

        Commit();
    }

    /// <summary>Gives the PGs of split pools their own places. The monitors do that in many small steps.</summary>
    public void FinishSplits() =>
        Edit(draft =>
        {
            foreach (PoolInfo pool in draft.Pools.Where(pool => pool.PlacedPgCount != 0).ToArray())
            {
                draft.Set(pool with { PlacedPgCount = 0 });
            }
        });

    private void Edit(Action<MapDraft> edit)
    {
        _leader.Request(
            new MapChange(
                (draft, _) =>
                {
                    edit(draft);
                    return draft.IsEmpty ? Verdict.NoChange : Verdict.Drafted;
                }
            )
        );
        Commit();
    }

    private void Commit()
    {
        while (_leader.Waiting > 0 && _leader.MakeProposal(_unixMilliseconds, () => Map) is { } proposal)
        {
            _state.Apply(proposal);
            _leader.Decided(committed: true);
        }
    }
}
