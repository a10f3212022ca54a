using System.Buffers.Binary;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Tiers;

/// <summary>What has to hold for a tiered pool that is clean and idle, and whose moves are paused.</summary>
/// <param name="cluster">The cluster.</param>
/// <param name="clock">Lets time pass.</param>
/// <param name="reader">An idle client.</param>
internal sealed class TierCheck(SimulatedCluster cluster, RunClock clock, ClientNode reader)
{
    private const int MostObjectsMoved = 2;

    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(60);

    private PoolInfo Owner => cluster.NewestMap!.FindPool(cluster.Pool)!;

    /// <summary>Waits until the OSDs have cleared away what moves have left: each object lies in exactly one tier, the
    /// directory leads there, and there are no other records.</summary>
    public void AwaitRest() =>
        clock.Await(() => FindUnrest() is null, cluster.Loop.Now + s_patience, "moves are not settled", FindUnrest);

    /// <summary>The same for the first time, when a mover may yet meet damage that needs the operator.</summary>
    public void AwaitRest(LostData lost) =>
        lost.Await(() => FindUnrest() is null, s_patience, "moves are not settled", FindUnrest);

    /// <summary>Checks the records, the counters, a listing, and what another move makes of shared blocks.</summary>
    public void Check()
    {
        AwaitRest();
        CheckCounters();
        clock.AwaitAll([reader.Do(CheckListingAsync)], s_patience, "a listing without an answer");
        clock.AwaitAll([reader.Do(CheckSharingAsync)], s_patience, "a move without an end");
        AwaitRest();
    }

    private void CheckCounters()
    {
        if (cluster.Osds.FirstOrDefault(osd => osd.RarePaths[(int)RarePath.ScrubStatisticsWrong] > 0) is { } corrected)
        {
            throw new SimulationFailedException($"a scrub of {corrected.Name} has corrected the counters of a PG");
        }

        ClusterMap map = cluster.NewestMap!;
        foreach (PgId id in cluster.Groups.In(map))
        {
            foreach (OsdNode osd in map.Locate(id).Acting.Select(member => cluster.Osds[member.Value]))
            {
                (long Objects, long Bytes) there = Count(osd, new CollectionId(id));
                if (osd.FindGroup(id)?.Info.Counted is { } counted && counted != there)
                {
                    throw new SimulationFailedException(
                        $"pg {id} on {osd.Name} counts {counted} objects and bytes, and has {there}"
                    );
                }
            }
        }
    }

    private async Task CheckListingAsync()
    {
        var shown = new List<ObjectId>();
        await foreach (ObjectId id in reader.Client!.EnumerateObjectsAsync(cluster.Pool, CancellationToken.None))
        {
            shown.Add(id);
        }

        SortedDictionary<ObjectId, SortedDictionary<long, StoredStay>> objects = StoredStays.ReadHealed(cluster);
        ObjectId[] there = [.. objects.Where(one => one.Value.Values.Any(stay => stay.IsLive)).Select(one => one.Key)];
        if (!shown.Order().SequenceEqual(there))
        {
            throw new SimulationFailedException(
                $"a listing shows [{string.Join(' ', shown)}]; there is [{string.Join(' ', there)}]"
            );
        }
    }

    // Moves the objects with the most clones once more. No version may then differ from the one before in more blocks
    // than it did, or backups would grow and the blocks would take room twice.
    private async Task CheckSharingAsync()
    {
        var mover = new ObjectMover(reader.Client!, cluster.NextRandom(), _ => { });
        var chosen = (
            from one in StoredStays.ReadHealed(cluster)
            from stay in one.Value
            where stay.Value.Snapshots.Count > 0
            orderby stay.Value.Snapshots.Count descending
            select (one.Key.Name, Tier: stay.Key, Stay: stay.Value)
        ).Take(MostObjectsMoved);
        PoolInfo[] tiers = cluster.Groups.TiersIn(cluster.NewestMap);
        foreach ((string name, long from, StoredStay stay) in tiers.Length > 1 ? chosen : [])
        {
            HashSet<(ulong, long)> before = await ListChangedBlocksAsync(name, stay);
            long to = Array.Find(tiers, tier => tier.Id != from)!.Id;
            MoveResult move = await mover.MoveAsync(cluster.Pool, name, from, to, new MoveClaim(MoveReason.Urgent));
            cluster.Coverage.Count($"check.sharing_{move.Outcome}");
            HashSet<(ulong, long)> after = await ListChangedBlocksAsync(name, stay);
            if (!after.IsSubsetOf(before))
            {
                throw new SimulationFailedException(
                    $"{name} has moved from pool {from} to {to}, and these snapshots no longer share these blocks: "
                        + string.Join(' ', after.Except(before))
                );
            }
        }
    }

    private async Task<HashSet<(ulong Snapshot, long Block)>> ListChangedBlocksAsync(string name, StoredStay stay)
    {
        const int Block = StoreLimits.BlockSize;
        var blocks = new HashSet<(ulong, long)>();
        for (int next = 1; next < stay.Snapshots.Count + (stay.IsLive ? 1 : 0); next++)
        {
            byte[] since = new byte[sizeof(ulong)];
            BinaryPrimitives.WriteUInt64LittleEndian(since, stay.Snapshots[next - 1]);
            var context = new OperationContext(ReadSnapshot: next < stay.Snapshots.Count ? stay.Snapshots[next] : null);
            ObjectOperation question = new ObjectOperation()
                .Add(OperationCode.ListChanges, 0, 1 << 22, since)
                .Add(OperationCode.Stat);
            using OperationResult result = await reader.Client!.ExecuteAsync(
                cluster.Pool,
                name,
                question,
                context,
                CancellationToken.None
            );
            result.ThrowIfFailed($"list the changes of {name}");
            var extents = new List<ObjectExtent>();
            result.ExtentsOf(0, extents);
            foreach (ObjectExtent extent in extents)
            {
                for (long at = extent.Offset; at < extent.Offset + extent.Length; at += Block)
                {
                    blocks.Add((stay.Snapshots[next - 1], at / Block));
                }
            }

            // A rollback can shorten an object without writing its last block. A copy has to cut that block.
            if (result.StatOf(1).Size is var size && size % Block != 0)
            {
                blocks.Remove((stay.Snapshots[next - 1], size / Block));
            }
        }

        return blocks;
    }

    private static (long Objects, long Bytes) Count(OsdNode osd, CollectionId collection)
    {
        (long objects, long bytes) = (0, 0);
        foreach ((CollectionId where, ObjectId id) in osd.ListObjects(StoredGroups.IsContent))
        {
            if (
                where == collection
                && !(id.Snapshot == ObjectId.NoSnapshot && StoredGroups.IsTombstone(osd.Store!, where, id))
            )
            {
                osd.Store!.TryStat(where, id, out long size);
                (objects, bytes) = (objects + 1, bytes + (osd.ShardOf(where, id)?.ObjectSize ?? size));
            }
        }

        return (objects, bytes);
    }

    private string? FindUnrest()
    {
        if (cluster.WhyNotClean() is { } why)
        {
            return why;
        }

        // A move that was ordered before the pause may still be waiting for a monitor, and has left no record yet.
        if (Array.Find(cluster.Osds, osd => osd.MovesUnderWay > 0) is { } mover)
        {
            return $"{mover.Name} has a move under way";
        }

        foreach ((ObjectId id, SortedDictionary<long, StoredStay> stays) in StoredStays.ReadHealed(cluster))
        {
            if (!IsAtRest(stays, Owner.DirectoryId))
            {
                return $"{id} is in {StoredStays.Describe(stays)}; the directory is pool {Owner.DirectoryId}";
            }
        }

        return null;
    }

    private static bool IsAtRest(SortedDictionary<long, StoredStay> stays, long directory) =>
        stays.Where(stay => stay.Value.IsLive || stay.Value.Snapshots.Count > 0).ToArray() is [var (tier, held)]
        && held.Record.IsAtRest
        && stays.Count == (tier == directory ? 1 : 2)
        && (
            tier == directory
            || stays.GetValueOrDefault(directory)?.Record
                == TierRecord.StubTo(new ObjectPlace(tier, held.Record.Generation))
        );
}
