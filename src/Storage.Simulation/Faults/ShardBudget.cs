using System.Numerics;
using Storage.Cluster;
using Storage.ObjectStore;
using Storage.ObjectStore.Memory;
using Storage.Osd;
using Storage.Simulation.Clusters;

namespace Storage.Simulation.Faults;

/// <summary>
/// Which losses an erasure-coded pool promises to survive. A clean pool survives the loss of any m shards. At other
/// times a write may be on min_size members only, and a version that peering has chosen on k members only, so the
/// shards on the disks are counted.
/// </summary>
internal sealed class ShardBudget(SimulatedCluster cluster, PoolInfo tier, StripeLayout layout) : ITierBudget
{
    private int _lowestMinSize = tier.MinSize;

    private bool HasSpare => _lowestMinSize > layout.DataShards && cluster.Destroyed.Count == 0;

    // Damage stays until somebody reads it. If a later write has too few members to spare for it, an operator has to
    // give the object up (OutrunDamage). Only the plain workloads can go on after that.
    private bool MayBeOutrun =>
        cluster.Scenario
            is { Guests: 0, Cloners: 0, Groupers: 0, JobGateways: 0, Mirrors: 0, S3Gateways: 0, BlockGateways: 0 };

    /// <summary>Whether a kind of fault takes shards away for good.</summary>
    public static bool Limits(FaultKind kind) =>
        kind is FaultKind.ReplaceDisk or FaultKind.FlipBit or FaultKind.ReadError or FaultKind.DamageCopies;

    public void OnSizesChanged(int? minSize) => _lowestMinSize = Math.Min(_lowestMinSize, minSize ?? int.MaxValue);

    public int CountDestroyable(OsdNode osd) =>
        cluster.HasDamage(null, osd) || cluster.Osds.Any(MayGetDamageBack) ? 0
        : cluster.Destroyed.Count == 0 && cluster.IsClean() ? (cluster.HasDamage(null, null) ? 1 : layout.ParityShards)
        : HasSpare
        && osd.ListObjects(tier.Id, StoredGroups.IsContent)
            .TrueForAll(copy => IsDecodableWithout(osd, copy.Collection, copy.Object))
            ? 1
        : 0;

    public bool MayDamage(string name, OsdNode osd)
    {
        int damaged = cluster.Osds.Count(other =>
            other != osd && cluster.Damaged.Contains((other.Id, name)) && other.Disk.HasDamage(name)
        );
        return damaged == 0 && HasSpare
            ? osd.ListObjects(tier.Id, StoredGroups.IsContent)
                .TrueForAll(copy => copy.Object.Name != name || IsDecodableWithout(osd, copy.Collection, copy.Object))
            : damaged < layout.ParityShards && MayBeOutrun && cluster.Destroyed.Count == 0 && cluster.IsClean();
    }

    /// <summary>Damages m shards in every row of one object, other ones from row to row, so that few shards stay
    /// whole.</summary>
    /// <returns>False if the pool has no such shards to spare now.</returns>
    public bool DamageAll(int pick, OsdNode osd)
    {
        if (!MayBeOutrun || cluster.Destroyed.Count > 0 || !cluster.IsClean())
        {
            return false;
        }

        List<(CollectionId Collection, ObjectId Object)> whole = osd.ListObjects(tier.Id, StoredGroups.IsContent)
            .FindAll(copy =>
                osd.ShardOf(copy.Collection, copy.Object) is not null && !cluster.HasDamage(copy.Object.Name, null)
            );
        if (whole.Count == 0)
        {
            return false;
        }

        (CollectionId collection, ObjectId id) = whole[pick % whole.Count];
        OsdId[] members = cluster.NewestMap!.Locate(collection.Group).Acting;
        int rows = layout.RowsOf(0, 0, StripeLayout.BlocksOf(osd.ShardOf(collection, id)!.Value.ObjectSize)).End;
        bool isDone = false;
        for (int turn = 0; turn < rows * layout.ParityShards; turn++)
        {
            OsdNode holder = cluster.Osds[members[(pick + turn) % members.Length].Value];
            long offset = (long)turn / layout.ParityShards * StripeLayout.BlockBytes;
            BlockDamage damage = turn % 2 == 0 ? BlockDamage.Flipped : BlockDamage.Unreadable;
            isDone |= holder.DamageBlock(collection, id, offset, damage);
        }

        return isDone;
    }

    // A write has replaced a damaged block, which waits in an undo slot of its PG and returns if the write is undone.
    // Those slots have no name.
    private static bool MayGetDamageBack(OsdNode osd) => osd.Disk.HasDamage("");

    // Whoever has a newer version can go back to this one, unless the newer one is final.
    private bool IsDecodableWithout(OsdNode osd, CollectionId collection, ObjectId id)
    {
        PgVersion version = osd.VersionOf(collection, id);
        uint shards = 0;
        foreach (OsdNode other in cluster.Osds)
        {
            if (
                other != osd
                && other.VersionOf(collection, id) >= version
                && !other.Store!.IsUndurable(other.Locate(collection, id), id)
                && (other.ShardOf(collection, id)?.Shard ?? other.FindGroup(collection.Group)?.Info.Shard) is { } shard
            )
            {
                shards |= 1u << shard;
            }
        }

        return BitOperations.PopCount(shards) >= layout.DataShards;
    }
}
