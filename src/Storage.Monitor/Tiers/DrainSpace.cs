using Storage.Cluster;
using Storage.Coding;
using Storage.Monitor.Core;
using Storage.Monitor.Status;

namespace Storage.Monitor.Tiers;

/// <summary>
/// The room on each OSD that the tiers that drain still need. It follows from the map and the reports, so it shrinks as
/// objects move, and a new leader knows it too. What a tier holds is expected in the slowest tier that stays. An OSD
/// that is in both tiers gets room back with every move, and needs only the difference.
/// </summary>
internal sealed class DrainSpace
{
    // An object is in both tiers while it moves, and PGs do not drain at the same pace. So an OSD that gets more room
    // back than it gives still needs this share of what arrives.
    private const double LeastShare = 0.05;

    private readonly ClusterMap _map;
    private readonly ClusterStatistics _statistics;
    private readonly MonitorPolicy _policy;
    private readonly Dictionary<OsdId, long> _reserved = [];
    private readonly Dictionary<long, OsdId[]> _targets = [];

    /// <param name="map">The map; it may have tiers that nobody has reported yet.</param>
    /// <param name="statistics">What OSDs reported.</param>
    /// <param name="held">What each pool of the map holds.</param>
    /// <param name="policy">Has the limits of a disk.</param>
    public DrainSpace(
        ClusterMap map,
        ClusterStatistics statistics,
        Dictionary<long, PoolUsage> held,
        MonitorPolicy policy
    )
    {
        (_map, _statistics, _policy) = (map, statistics, policy);
        foreach (PoolInfo store in map.Pools.Where(IsDraining))
        {
            long bytes = held.GetValueOrDefault(store.Id).Bytes;
            PoolInfo target = TargetOf(map, store);
            Dictionary<OsdId, double> shares = PoolSpace.SharesOf(target, group => map.Locate(group).Up);
            _targets[store.Id] = bytes == 0 ? [] : [.. shares.Keys.Order()];
            foreach ((OsdId osd, double share) in shares)
            {
                long leaves = statistics.Of(osd)?.Pools.FirstOrDefault(entry => entry.Pool == store.Id).Bytes ?? 0;
                _reserved[osd] = _reserved.GetValueOrDefault(osd) + RoomNeeded(bytes * share, leaves);
            }
        }
    }

    /// <summary>Whether a pool of the map is a tier that drains.</summary>
    public static bool IsDraining(PoolInfo store) => store.PgCount > 0 && store.Tiering?.IsOpen(store.Id) == false;

    /// <summary>The tier in which the objects of a tier that drains are expected.</summary>
    public static PoolInfo TargetOf(ClusterMap map, PoolInfo store) =>
        map.TiersOf(store).Last(tier => store.Tiering!.IsOpen(tier.Id));

    /// <summary>The room that a drain needs on an OSD to which so many bytes come, and which so many leave.</summary>
    public static long RoomNeeded(double arrives, long leaves) =>
        (long)Math.Max(arrives - leaves, arrives * LeastShare);

    /// <summary>Refuses a drain for which there is too little room beside the drains that are under way.</summary>
    /// <param name="map">The map in which the tier drains.</param>
    /// <param name="leader">Has the reports.</param>
    /// <param name="store">The tier.</param>
    /// <exception cref="RefusedException">There is too little room, or it is not known how much is needed.</exception>
    public static void Require(ClusterMap map, MapLeader leader, PoolInfo store)
    {
        // Only the figures are read, so it does not matter whether a report is stale.
        PgView[] views = [.. leader.Statistics.Views(map, TimeSpan.Zero, TimeSpan.MaxValue)];
        int unknown = views.Count(view => view.Group.Pool == store.Id && view.Report is null);
        RefusedException.ThrowUnless(
            unknown == 0,
            $"{HealthReport.Plural(unknown, "pg")} of pool '{map.OwnerOf(store).Name}' did not report yet, so the "
                + "room that is needed is not known: try again in a few seconds, or confirm (--yes-i-really-mean-it)"
        );
        var space = new DrainSpace(map, leader.Statistics, PoolUsage.Of(views), leader.Policy);
        if (space.FindShortage(store) is { } shortage)
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"there is too little room for the data of pool '{map.OwnerOf(store).Name}': {shortage}. Add OSDs, "
                    + "delete data, or confirm (--yes-i-really-mean-it)"
            );
        }
    }

    /// <summary>What clients may add to an OSD without taking a drain's room, in bytes; null if it has not
    /// reported.</summary>
    public long? RoomOf(OsdId osd) =>
        _statistics.RoomOf(osd, _policy.FullRatio) is { } room
            ? Math.Max(0, room - _reserved.GetValueOrDefault(osd))
            : null;

    /// <summary>Says which OSD lacks most room for a tier that drains; null if all have enough.</summary>
    public string? FindShortage(PoolInfo store)
    {
        (OsdId Osd, long Room)[] lacking =
        [
            .. from osd in _targets[store.Id]
            let room = RoomForMoves(osd)
            where room < _reserved[osd]
            orderby room - _reserved[osd]
            select (osd, room.GetValueOrDefault()),
        ];
        return lacking is [var (worst, has), ..]
            ? $"{worst} needs {Amount.Bytes(_reserved[worst])} for all drains and conversions, and has "
                + Amount.Bytes(has)
                + (lacking.Length > 1 ? $" ({lacking.Length} OSDs have too little)" : "")
            : null;
    }

    // Moves stop where backfill does. The trash is purged before that.
    private long? RoomForMoves(OsdId osd) =>
        _statistics.RoomOf(osd, _policy.FullRatio) is { } room && _statistics.Of(osd) is { } report
            ? Math.Clamp((long)(report.TotalBytes * _policy.BackfillFullRatio) - report.UsedBytes, 0, Math.Max(0, room))
                + _statistics.TrashBytesOn(_map, osd)
            : null;
}
