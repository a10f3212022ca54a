using Storage.Cluster;
using Storage.Osd.Protocol;

namespace Storage.Osd;

/// <summary>What the maps that this OSD keeps tell of a PG's past.</summary>
internal sealed class GroupPast(OsdState state, MapStore maps)
{
    /// <summary>The past of a PG that begins here, that of the PGs it came out of included. Where the maps do not reach
    /// back to the pool's creation, up_thru may prove that it was never active; otherwise peers must tell.</summary>
    public PgHistory HistoryOf(PgId id, PoolInfo pool)
    {
        Epoch newest = state.Epoch,
            first = newest;
        while (
            first > pool.Created
            && maps.MapAt(new Epoch(first.Value - 1)) is { } older
            && older.FindPool(id.Pool) is not null
        )
        {
            first = older.Epoch;
        }

        ClusterMap map = maps.MapAt(first) ?? state.Map!;
        var history = new PgHistory
        {
            Created = pool.Created,
            KnownFrom = first,
            SameIntervalSince = first,
            MapEpoch = newest,
        };
        if (first > pool.Created && map.Osds.All(osd => osd.UpThru < pool.Created))
        {
            history.KnownFrom = pool.Created;
        }

        (PgId then, PoolInfo before, PgMapping mapping) = Look(map);
        while (map.Epoch < newest)
        {
            ClusterMap next = maps.MapAt(map.Epoch.Next)!;
            (PgId following, PoolInfo after, PgMapping nextMapping) = Look(next);
            if (PlacementGroup.IntervalChanges(then, map, next, before, after, mapping.Up, mapping.Acting, nextMapping))
            {
                if (PlacementGroup.MaybeWentActive(map, before, mapping.Acting, history.SameIntervalSince))
                {
                    history.Past.Add(
                        new PastInterval(
                            history.SameIntervalSince,
                            map.Epoch,
                            mapping.Acting,
                            map.FindOsd(mapping.Primary)!.UpFrom
                        )
                    );
                }

                history.SameIntervalSince = next.Epoch;
            }

            (map, then, before, mapping) = (next, following, after, nextMapping);
        }

        return history;

        (PgId Group, PoolInfo Pool, PgMapping Mapping) Look(ClusterMap at)
        {
            PoolInfo info = at.FindPool(id.Pool)!;
            var group = new PgId(id.Pool, PgSplit.AncestorOf(id.Seed, info.PgCount));
            return (group, info, at.Locate(group));
        }
    }

    /// <summary>What this OSD tells a primary of the past of a PG that it does not hold. No copy knows the past of a PG
    /// that has never been active, and a primary with a new disk lacks the maps. It tells nothing unless it has every
    /// map since the pool's creation.</summary>
    public PgHistory TellWithoutCopy(in GroupHeader header)
    {
        PoolInfo pool = state.Map!.FindPool(header.Group.Pool)!;
        Epoch reached = pool.Created;
        while (maps.MapAt(reached) is not null)
        {
            reached = reached.Next;
        }

        return reached > state.Epoch
            ? HistoryOf(header.Group, pool)
            : new PgHistory
            {
                Created = pool.Created,
                KnownFrom = state.Epoch,
                SameIntervalSince = header.Interval,
                MapEpoch = state.Epoch,
            };
    }

    /// <summary>Whether the interval that a sender had in its map goes on in ours. Where our maps do not tell, it asks
    /// again once it has our map.</summary>
    public bool GoesOn(in GroupHeader header)
    {
        for (Epoch epoch = header.Epoch; epoch < state.Epoch; epoch = epoch.Next)
        {
            if (
                maps.MapAt(epoch) is not { } map
                || maps.MapAt(epoch.Next) is not { } next
                || !map.Contains(header.Group)
                || !next.Contains(header.Group)
            )
            {
                return false;
            }

            PgMapping mapping = map.Locate(header.Group);
            PoolInfo before = map.FindPool(header.Group.Pool)!,
                after = next.FindPool(header.Group.Pool)!;
            if (
                PlacementGroup.IntervalChanges(
                    header.Group,
                    map,
                    next,
                    before,
                    after,
                    mapping.Up,
                    mapping.Acting,
                    next.Locate(header.Group)
                )
            )
            {
                return false;
            }
        }

        return true;
    }
}
