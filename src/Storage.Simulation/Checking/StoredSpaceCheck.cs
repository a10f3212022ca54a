using Storage.Cluster;
using Storage.ObjectStore;
using Storage.ObjectStore.Memory;
using Storage.Osd;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>
/// Compares what each member of a PG stores with what its objects need. A block that a client has written once needs
/// space once, however many snapshots show it and however often it was recovered or repaired. So the versions of an
/// object may hold the same bytes at one offset only as often as writes have put them there. A hole needs no space.
/// </summary>
internal sealed class StoredSpaceCheck(SimulatedCluster cluster)
{
    private const int Block = StoreLimits.BlockSize;

    // Members share blocks again in the background, and try several times.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(90);

    private readonly Dictionary<(Position Position, uint Checksum), HashSet<PgVersion>> _writes = [];

    // Blocks in which an object has ended. Versions of different lengths cannot always share such a block.
    private readonly HashSet<Position> _ends = [];

    // Blocks that were damaged while a part of them was written. What such a write made shows only after the repair.
    private readonly HashSet<Position> _writtenWhileDamaged = [];

    private readonly record struct Position(long Pool, string Name, long Block);

    /// <summary>Notes the blocks that a logged write has left on a disk. Healing adds nothing to the log.</summary>
    public void OnSubmitted(MemoryObjectStore store, Transaction transaction)
    {
        bool isLogged = false;
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            isLogged |= step.Code == TransactionCode.AppendLog;
        }

        foreach (ref readonly TransactionStep step in isLogged ? transaction.Steps : default)
        {
            if (
                step.Code is TransactionCode.Write or TransactionCode.Zero or TransactionCode.Truncate
                && StoredGroups.IsContent(step.Object!)
            )
            {
                NoteWrite(store, in step);
            }
        }
    }

    /// <summary>Waits until no member stores more than it needs; all PGs are clean, and no client writes.</summary>
    public void Run(RunClock clock) =>
        clock.Await(
            () => FindWaste() is null,
            cluster.Loop.Now + s_patience,
            "more is stored than is needed",
            FindWaste
        );

    private void NoteWrite(MemoryObjectStore store, in TransactionStep step)
    {
        (ObjectId id, long pool) = (step.Object!, step.Collection.Group.Pool);
        store.TryStat(step.Collection, id, out long size);
        if (size % Block != 0)
        {
            _ends.Add(new Position(pool, id.Name, size / Block));
        }

        PgVersion version = StoredGroups.VersionOf(store, step.Collection, id);
        long end = Math.Min(size, step.Offset + Math.Max(1, step.Length));
        foreach ((Position position, BlockPlace place) in Locate(store, step.Collection, id, step.Offset, end))
        {
            _writes.TryAdd((position, place.Checksum!.Value), []);
            _writes[(position, place.Checksum.Value)].Add(version);
            if (store.IsDamaged(step.Collection, id, position.Block * Block))
            {
                _writtenWhileDamaged.Add(position);
            }
        }
    }

    private string? FindWaste()
    {
        ClusterMap map = cluster.NewestMap!;
        return (
            from pg in cluster.Groups.In(map)
            from member in map.Locate(pg).Acting
            select FindWaste(cluster.Osds[member.Value], new CollectionId(pg))
        ).FirstOrDefault(waste => waste is not null);
    }

    private string? FindWaste(OsdNode osd, CollectionId collection)
    {
        MemoryObjectStore store = osd.Store!.Inner;
        var ids = new List<ObjectId>();
        store.ListObjects(collection, null, int.MaxValue, ids);
        (long need, string example) = (0, "");
        foreach (
            IGrouping<(Position Position, uint Checksum), (ObjectId Id, long Address)> same in from id in ids.Where(
                StoredGroups.IsContent
            )
            from block in Locate(store, collection, id, 0, store.TryStat(collection, id, out long size) ? size : 0)
            group (id, block.Place.Address) by (block.Position, block.Place.Checksum!.Value)
        )
        {
            int stored = same.DistinctBy(block => block.Address).Count();
            int written = CountWrites(store, collection, same.Key, [.. same.Select(block => block.Id)]);
            need += (long)Math.Min(stored, written) * Block;
            if (stored > written)
            {
                example =
                    $"; block {same.Key.Position.Block} was written {written} times, and lies in {stored} places: "
                    + string.Join(' ', same);
            }
        }

        long used = store.GetUse(collection).DataBytes;
        if (used <= need)
        {
            return null;
        }

        string aside = string.Concat(
            ids.Where(id => !StoredGroups.IsContent(id) && store.Measure(collection, id, null) != default)
                .Select(id => $"; {id} holds data")
        );
        return $"{osd.Name} stores {used} bytes of pg {collection}, and needs {need}{example}{aside}";
    }

    // The most writes that can have given some versions the same bytes in a block.
    private int CountWrites(
        MemoryObjectStore store,
        CollectionId collection,
        (Position Position, uint Checksum) content,
        ObjectId[] versions
    )
    {
        int seen = _writes.GetValueOrDefault(content)?.Count
            ?? (_writtenWhileDamaged.Contains(content.Position) ? 1 : 0);
        if (cluster.Groups.LayoutOf(collection.Group.Pool) is not { } layout)
        {
            // The real store gives a clone its own copy of each block that is still in the journal.
            bool isCopied = _ends.Contains(content.Position) || cluster.Scenario.RealStores;
            return isCopied && seen > 0 ? versions.Length : seen;
        }

        // No disk has seen the writes to a shard whose OSD was away, but the block maps tell of them.
        int periods = versions
            .Select(id => StoredGroups.PeriodsOf(store, collection, id, layout, (int)content.Position.Block))
            .Where(row => row.Any(period => period != 0))
            .DistinctBy(row => string.Join(' ', row))
            .Count();

        // A parity is written again when a block of its row is written and then zeroed, which no map shows.
        bool isParity = StoredGroups.ShardOf(store, collection, versions[0])?.Shard >= layout.DataShards;
        return isParity ? periods + seen : periods;
    }

    private static IEnumerable<(Position Position, BlockPlace Place)> Locate(
        MemoryObjectStore store,
        CollectionId collection,
        ObjectId id,
        long from,
        long end
    )
    {
        var places = new BlockPlace[Math.Max(0, ((end + Block - 1) / Block) - (from / Block))];
        store.LocateBlocks(collection, id, from / Block, places);
        return places
            .Select((place, index) => (new Position(collection.Group.Pool, id.Name, (from / Block) + index), place))
            .Where(block => block.place.IsPlaced);
    }
}
