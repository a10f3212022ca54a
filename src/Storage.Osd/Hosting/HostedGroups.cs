using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>The PGs of which this OSD has a copy: how they come, go, and follow the map.</summary>
internal sealed class HostedGroups(OsdState state, MapStore maps, GroupPast past, CopyRemovals removals)
{
    private readonly Dictionary<PgId, PlacementGroup> _groups = [];

    public int Count => _groups.Count;

    /// <summary>How many have yet to be searched for blocks that they store twice.</summary>
    public int Resharing => _groups.Values.Count(group => group.IsResharing);

    /// <summary>All of them, while none comes or goes.</summary>
    public Dictionary<PgId, PlacementGroup>.ValueCollection All => _groups.Values;

    public PlacementGroup? Find(PgId id) => _groups.GetValueOrDefault(id);

    /// <summary>All of them as they are now; some may come or go meanwhile.</summary>
    public PlacementGroup[] Snapshot() => [.. _groups.Values];

    /// <summary>Reads what the disk holds, and brings it to the newest map that the disk has.</summary>
    public void Load(IPlacementGroupHost host)
    {
        foreach (CollectionId collection in state.Store.ListCollections())
        {
            if (collection == CollectionId.Meta)
            {
                continue;
            }

            if (GroupStore.IsMarkedForRemoval(state.Store, collection.Group))
            {
                state.RarePaths.Reached(RarePath.RemovalResumed);
                removals.Begin(collection.Group, isMarked: true);
            }
            else if (PlacementGroup.Load(host, collection.Group, maps.MapAt) is { } group)
            {
                _groups.Add(collection.Group, group);
            }
        }

        // A group may be split on its way, and its children have a way to go too.
        var behind = new HashSet<PgId>();
        while (_groups.Values.Where(group => !behind.Contains(group.Id)).ToArray() is { Length: > 0 } groups)
        {
            foreach (PlacementGroup group in groups)
            {
                behind.Add(group.Id);
                CatchUp(group);
            }
        }
    }

    /// <summary>Whether a copy that began now would have to wait until an earlier one is removed.</summary>
    public bool HasLeftovers(PgId id) => removals.Contains(id);

    /// <summary>Begins an empty copy.</summary>
    public PlacementGroup Begin(IPlacementGroupHost host, PgId id, PgHistory history)
    {
        PlacementGroup group = HasLeftovers(id)
            ? removals.Replace(id, () => PlacementGroup.Create(host, id, state.Map!, history, hasLeftovers: true))
            : PlacementGroup.Create(host, id, state.Map!, history, hasLeftovers: false);
        _groups.Add(id, group);
        return group;
    }

    /// <summary>A PG came out of another one in a split.</summary>
    public void Add(PlacementGroup group) => _groups.Add(group.Id, group);

    /// <summary>Nobody needs this copy any more.</summary>
    public void Remove(PlacementGroup group)
    {
        group.Stop();
        _groups.Remove(group.Id);
        removals.Begin(group.Id, isMarked: false);
    }

    /// <summary>Takes all PGs to the map after theirs.</summary>
    public void Advance(ClusterMap next)
    {
        foreach (PlacementGroup group in Snapshot())
        {
            if (next.Contains(group.Id))
            {
                group.AdvanceMap(next);
            }
            else
            {
                Remove(group);
            }
        }
    }

    /// <summary>Takes all PGs to a map, past others that nobody at hand has.</summary>
    public void Skip(ClusterMap map)
    {
        foreach (PlacementGroup group in Snapshot())
        {
            if (map.Contains(group.Id))
            {
                group.SkipToMap(map);
            }
            else
            {
                Remove(group);
            }
        }
    }

    /// <summary>Begins the PGs whose primary this OSD has become; other members make theirs when it tells
    /// them.</summary>
    /// <param name="host">Theirs.</param>
    /// <param name="before">The map for which this was last done, or null. Only PGs that may have moved since are
    /// placed.</param>
    public void BeginOwn(IPlacementGroupHost host, ClusterMap? before)
    {
        ClusterMap map = state.Map!;
        foreach (PgId id in PlacementChanges.Between(before, map))
        {
            if (map.Locate(id).Primary == state.Id && !_groups.ContainsKey(id))
            {
                Begin(host, id, past.HistoryOf(id, map.FindPool(id.Pool)!));
            }
        }
    }

    // Takes a group that was loaded through the maps since it was last persisted.
    private void CatchUp(PlacementGroup group)
    {
        while (group.MapEpoch < state.Epoch)
        {
            ClusterMap? next = maps.MapAt(group.MapEpoch.Next);
            if (next is null)
            {
                next = state.Map!; // maps were skipped; peers know what happened in between
                if (next.Contains(group.Id))
                {
                    group.SkipToMap(next);
                    continue;
                }
            }

            if (!next.Contains(group.Id))
            {
                Remove(group);
                return;
            }

            group.AdvanceMap(next);
        }
    }
}
