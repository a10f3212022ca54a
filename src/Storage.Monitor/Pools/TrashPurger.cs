using Storage.Cluster;
using Storage.Coding;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Status;

namespace Storage.Monitor.Pools;

/// <summary>Purges a removed pool when its time is over, or when the other pools need its room or its share of the PGs
/// that OSDs can carry. The pool that was removed first goes first, and no more go than it takes.</summary>
/// <param name="leader">Has the map and the reports.</param>
/// <param name="name">This monitor's name in the cluster log.</param>
internal sealed class TrashPurger(MapLeader leader, string name)
{
    // Reports, the map and the deletion take some seconds, in which a disk goes on filling. A burst of writes on a disk
    // with much room must purge nothing, so only this share of a disk is anticipated.
    private const double AnticipatedSeconds = 10;
    private const double MostAnticipated = 0.1;

    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(0.5);

    // An OSD reports deleted PGs as gone before its next checkpoint frees their blocks.
    private static readonly TimeSpan s_restAfterPurge = TimeSpan.FromSeconds(5);

    private readonly Dictionary<OsdId, Filling> _fillings = [];
    private TimeSpan _nextAt;

    /// <summary>Time passed; called while this monitor leads.</summary>
    public void Tick(ClusterMap map, TimeSpan now)
    {
        if (now < _nextAt)
        {
            return;
        }

        _nextAt = now + s_interval;
        PoolInfo[] trash = [.. map.TrashedPools.OrderBy(pool => pool.Trash!.ClockMilliseconds)];
        if (trash.Length == 0)
        {
            _fillings.Clear();
            return;
        }

        Dictionary<OsdId, long> lacking = FindLackingBytes(map, now);
        long copies = PoolLimits.CopiesOf(map.Pools);
        foreach (PoolInfo pool in trash)
        {
            string? why =
                PoolTrash.ExpiryOf(map, pool.Trash!) <= leader.ClockMilliseconds
                    ? $"its time of {Durations.Words(KnownSettings.PoolTrashTime.In(map))} is over"
                    : NameNeedy(map, pool, lacking) ?? NameTooManyGroups(map, pool, copies);
            if (why is null)
            {
                continue;
            }

            leader.Request(new MapChange((draft, _) => Purge(draft, pool, why)), ("purge", pool.Id));
            _nextAt = now + s_restAfterPurge;
            copies -= PoolLimits.CopiesOf(map.TiersOf(pool));
            foreach (OsdId osd in lacking.Keys.ToArray())
            {
                lacking[osd] -= BytesOn(map, osd, pool);
            }
        }
    }

    /// <summary>Says which OSD needs a pool's room even without the present trash; null if none does.</summary>
    public string? FindNeed(ClusterMap map, PoolInfo pool) =>
        NameNeedy(
            map,
            pool,
            map.Osds.Where(osd => osd.IsUp)
                .ToDictionary(
                    osd => osd.Id,
                    osd =>
                        leader.Statistics.Of(osd.Id) is { TotalBytes: > 0 } report
                            ? LackOf(map, report, 0) - leader.Statistics.TrashBytesOn(map, osd.Id)
                            : 0
                )
        );

    private static string? NameTooManyGroups(ClusterMap map, PoolInfo pool, long copies) =>
        copies > pool.Trash!.GroupCopies && PoolLimits.TooManyGroups(map.Osds.Count(), copies) is { } many
            ? $"other pools need its pgs, because {many}"
            : null;

    // An operator may have restored the pool while the request waited, and even removed it again.
    private Verdict Purge(MapDraft draft, PoolInfo pool, string why)
    {
        if (draft.FindPool(pool.Id) is not { } present || present.Trash != pool.Trash)
        {
            return Verdict.NoChange;
        }

        PoolTrash.Purge(draft, present, name, why);
        return Verdict.Drafted;
    }

    private string? NameNeedy(ClusterMap map, PoolInfo pool, Dictionary<OsdId, long> lacking) =>
        lacking
            .Where(entry => entry.Value > 0 && BytesOn(map, entry.Key, pool) > 0)
            .Select(entry => entry.Key)
            .Order()
            .Select(osd =>
                $"{osd} needs the room, at {Amount.Share(leader.Statistics.UsedRatio(osd) ?? 1)} of its disk"
            )
            .FirstOrDefault();

    private long BytesOn(ClusterMap map, OsdId osd, PoolInfo pool) =>
        leader.Statistics.Of(osd)!.Pools.Where(one => map.FindPool(one.Pool)?.OwnerId == pool.Id).Sum(one => one.Bytes);

    // What each OSD would have to free; zero or less if it has room.
    private Dictionary<OsdId, long> FindLackingBytes(ClusterMap map, TimeSpan now)
    {
        var awaited = new Dictionary<OsdId, long>();
        foreach (PgView view in leader.Statistics.ViewsWithTrash(map, now, leader.Policy.StaleAfter))
        {
            // Such a PG holds up healing or the draining of an OSD, also while its new OSD is not nearly full.
            if (view.Is("backfill_toofull"))
            {
                long bytes = PoolSpace.MemberBytes(map.FindPool(view.Group.Pool)!, view, leader.Statistics);
                foreach (OsdId osd in view.Mapping.Up.Except(view.Mapping.Acting))
                {
                    awaited[osd] = Math.Max(awaited.GetValueOrDefault(osd), bytes);
                }
            }
        }

        var lacking = new Dictionary<OsdId, long>();
        foreach (OsdInfo osd in map.Osds.Where(osd => osd.IsUp))
        {
            if (leader.Statistics.Of(osd.Id) is { TotalBytes: > 0 } report)
            {
                long coming = Math.Max(Anticipate(report, now), awaited.GetValueOrDefault(osd.Id));
                lacking[osd.Id] = LackOf(map, report, coming);
            }
        }

        return lacking;
    }

    // What the OSD is deleting already counts as free.
    private long LackOf(ClusterMap map, OsdStatistics report, long coming) =>
        Math.Max(
            report.UsedBytes + coming - (long)(report.TotalBytes * leader.Policy.NearFullRatio),
            report.RoomBytes == 0 ? 1 : long.MinValue / 2
        ) - report.Pools.Where(one => map.FindPool(one.Pool) is null).Sum(one => one.Bytes);

    private long Anticipate(OsdStatistics report, TimeSpan now)
    {
        Filling known = _fillings.GetValueOrDefault(report.Osd, new Filling(report.UsedBytes, now, 0));
        if ((now - known.At).TotalSeconds is >= 2 and var seconds)
        {
            known = new Filling(report.UsedBytes, now, (report.UsedBytes - known.UsedBytes) / seconds);
        }

        _fillings[report.Osd] = known;
        return (long)Math.Clamp(known.BytesPerSecond * AnticipatedSeconds, 0, report.TotalBytes * MostAnticipated);
    }

    private readonly record struct Filling(long UsedBytes, TimeSpan At, double BytesPerSecond);
}
