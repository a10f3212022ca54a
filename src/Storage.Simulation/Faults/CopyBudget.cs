using Storage.Cluster;
using Storage.ObjectStore;
using Storage.ObjectStore.Memory;
using Storage.Simulation.Clusters;

namespace Storage.Simulation.Faults;

/// <summary>Which losses a tier of copies promises to survive.</summary>
/// <param name="cluster">The cluster.</param>
/// <param name="tier">The tier, as it was made.</param>
internal sealed class CopyBudget(SimulatedCluster cluster, PoolInfo tier) : ITierBudget
{
    private bool _sizesChanged;

    private PoolInfo? Pool => cluster.NewestMap?.FindPool(tier.Id);

    public void OnSizesChanged(int? minSize) => _sizesChanged = true;

    // One copy at a time is what the redundancy survives; a damaged copy elsewhere would be the second.
    public int CountDestroyable(OsdNode osd) =>
        Pool is { Size: > 1 }
        && MayLoseCopy
        && cluster.Destroyed.Count == 0
        && !cluster.HasDamage(null, osd)
        && !HoldsAlone(osd)
            ? 1
            : 0;

    // One copy may be bad, on one disk at a time, if enough others are whole. A write that an interval's end interrupts
    // costs the copy that it reached: there it has overwritten what the log goes back to. That may happen on as many
    // disks as the PG can be active without; whoever is left must not be the bad one. Nor may the only copy of a
    // version be bad: a log may win whose newest entry nobody else has.
    public bool MayDamage(string name, OsdNode osd) =>
        Pool is { MinSize: > 1 } pool
        && MayLoseCopy
        && cluster.Destroyed.Count == 0
        && !cluster.HasDamage(name, osd)
        && osd.ListObjects(tier.Id, id => id.Name == name)
            .All(copy => SameElsewhere(copy.Collection, copy.Object, osd) > pool.Size - pool.MinSize);

    // Every block stays whole on all disks but one: with all copies at the same version that is enough.
    public bool DamageAll(int pick, OsdNode osd)
    {
        if (
            Pool is not { MinSize: > 1 }
            || !MayLoseCopy
            || cluster.Destroyed.Count > 0
            || !cluster.IsClean()
            || osd.Store is null
        )
        {
            return false;
        }

        var extents = new List<DataExtent>();
        var whole = new List<(CollectionId Collection, ObjectId Object, long Blocks)>();
        foreach (
            (CollectionId collection, ObjectId id) in osd.ListObjects(tier.Id, id =>
                id.Name.Length > 0 && id.Snapshot == ObjectId.NoSnapshot && !cluster.HasDamage(id.Name, null)
            )
        )
        {
            osd.Store.ListExtents(collection, id, 0, long.MaxValue, extents);
            if (
                extents.Count == 1
                && extents[0] is { Offset: 0, Length: > StoreLimits.BlockSize * 3 }
                && cluster.Osds.All(other => other.IsRunning)
            )
            {
                whole.Add((collection, id, extents[0].Length / StoreLimits.BlockSize));
            }
        }

        if (whole.Count == 0)
        {
            return false;
        }

        (CollectionId where, ObjectId what, long blocks) = whole[pick % whole.Count];
        int done = 0;
        foreach (
            OsdNode holder in cluster
                .Osds.Where(other => other.VersionOf(where, what) == osd.VersionOf(where, what))
                .Take((int)blocks)
        )
        {
            done += holder.DamageBlock(
                where,
                what,
                (pick + done) % blocks * StoreLimits.BlockSize,
                done % 2 == 0 ? BlockDamage.Flipped : BlockDamage.Unreadable
            )
                ? 1
                : 0;
        }

        return done > 1;
    }

    // Where fewer copies were ever allowed, or the scenario asks for one, what was acknowledged may have a single one
    // until all is clean.
    private bool MayLoseCopy => (tier.MinSize >= 2 && !_sizesChanged) || cluster.IsClean();

    // A version may be on one disk only, and the log still name it: one that nobody was told of, or one whose other
    // copies were overwritten by a write that was interrupted. With that disk the object is unfound until an operator
    // decides. A copy that enough others have left behind is not missed, if their logs are not from before an interval
    // that went on without them: then they go back to it.
    private bool HoldsAlone(OsdNode osd) =>
        osd.ListObjects(tier.Id, id => id.Name.Length > 0)
            .Any(copy =>
                SameElsewhere(copy.Collection, copy.Object, osd) == 0
                && cluster.Osds.Count(other =>
                    other != osd
                    && IsDurable(other, copy.Collection, copy.Object)
                    && other.VersionOf(copy.Collection, copy.Object) > osd.VersionOf(copy.Collection, copy.Object)
                    && StartedOn(other, copy.Collection) >= StartedOn(osd, copy.Collection)
                ) < tier.MinSize
            );

    private static Epoch StartedOn(OsdNode osd, CollectionId collection) =>
        osd.FindGroup(collection.Group)?.Info.LastEpochStarted ?? Epoch.None;

    private int SameElsewhere(CollectionId collection, ObjectId id, OsdNode osd) =>
        cluster.Osds.Count(other =>
            other != osd
            && other.VersionOf(collection, id) == osd.VersionOf(collection, id)
            && IsDurable(other, collection, id)
        );

    // What is still on its way to a disk may be lost in the next moment.
    private static bool IsDurable(OsdNode osd, CollectionId collection, ObjectId id) =>
        osd.Store?.IsUndurable(osd.Locate(collection, id), id) != true;
}
