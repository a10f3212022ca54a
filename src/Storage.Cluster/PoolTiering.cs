using Storage.Wire;

namespace Storage.Cluster;

/// <summary>One tier of a pool.</summary>
/// <param name="Pool">The pool whose PGs store it: the owner itself, or a hidden pool with
/// <see cref="PoolInfo.TierOf"/>.</param>
/// <param name="Name">What operators call it, usually its class of devices; unique in the pool.</param>
/// <param name="IsDraining">It takes no new objects, and those that it has move to other tiers.</param>
public readonly record struct PoolTier(long Pool, string Name, bool IsDraining = false);

/// <summary>
/// The tiers of a pool. Users know only the owner, whose rights, quotas and snapshots hold in all tiers. One tier is
/// the directory: it has each object, or a stub that says where the object is. Immutable.
/// <code>directory i64, changed u32, paused bool, count i32, count times (pool i64, name, draining bool)</code>
/// </summary>
public sealed record PoolTiering
{
    /// <summary>The most tiers of one pool.</summary>
    public const int MostTiers = 4;

    /// <summary>While one of these flags is set, no object moves in the background.</summary>
    public const ClusterFlags StoppingFlags = ClusterFlags.NoRebalance | ClusterFlags.NoBackfill | ClusterFlags.Pause;

    /// <summary>The tiers, fastest first; at least one.</summary>
    public required IReadOnlyList<PoolTier> Tiers { get; init; }

    /// <summary>The <see cref="PoolTier.Pool"/> of the directory. It drains only while there is exactly one other tier,
    /// which then takes its place.</summary>
    public required long Directory { get; init; }

    /// <summary>The epoch in which the tiers, their draining or the directory last changed. Moves that were planned by
    /// an older map are refused.</summary>
    public required Epoch Changed { get; init; }

    /// <summary>No object moves in the background. New objects are still placed, and a full tier still makes
    /// room.</summary>
    public bool IsPaused { get; init; }

    /// <summary>Whether objects may lie in more than one pool.</summary>
    public bool HasSeveral => Tiers.Count > 1;

    /// <summary>The place of a tier, from 0 for the fastest; -1 if the pool is no tier.</summary>
    public int IndexOf(long pool)
    {
        int index = Tiers.Count - 1;
        while (index >= 0 && Tiers[index].Pool != pool)
        {
            index--;
        }

        return index;
    }

    /// <summary>What operators call the tier that a pool stores; the pool must be one of the tiers.</summary>
    public string NameOf(long pool) => Tiers[IndexOf(pool)].Name;

    /// <summary>Whether a pool is a tier that takes objects.</summary>
    public bool IsOpen(long pool) => IndexOf(pool) is >= 0 and int index && !Tiers[index].IsDraining;

    /// <inheritdoc/>
    public bool Equals(PoolTiering? other) =>
        other is not null
        && (Directory, Changed, IsPaused) == (other.Directory, other.Changed, other.IsPaused)
        && Tiers.SequenceEqual(other.Tiers);

    /// <inheritdoc/>
    public override int GetHashCode() => (int)Changed.Value;

    internal void Encode(WireWriter writer)
    {
        writer.WriteInt64(Directory);
        writer.WriteUInt32(Changed.Value);
        writer.WriteBoolean(IsPaused);
        writer.WriteInt32(Tiers.Count);
        foreach (PoolTier tier in Tiers)
        {
            writer.WriteInt64(tier.Pool);
            writer.WriteString(tier.Name);
            writer.WriteBoolean(tier.IsDraining);
        }
    }

    internal static PoolTiering Decode(ref WireReader reader)
    {
        (long directory, var changed, bool isPaused) = (
            reader.ReadInt64(),
            new Epoch(reader.ReadUInt32()),
            reader.ReadBoolean()
        );
        var tiers = new PoolTier[reader.ReadCount(13)];
        for (int i = 0; i < tiers.Length; i++)
        {
            tiers[i] = new PoolTier(reader.ReadInt64(), reader.ReadString(), reader.ReadBoolean());
        }

        var tiering = new PoolTiering
        {
            Tiers = tiers,
            Directory = directory,
            Changed = changed,
            IsPaused = isPaused,
        };
        return tiers.Length <= MostTiers && tiering.IndexOf(directory) >= 0
            ? tiering
            : throw new MalformedDataException($"{tiers.Length} tiers, with pool {directory} as their directory");
    }

    /// <summary>Gives the pools of each family what they have in common, so that no change of an owner can forget its
    /// tiers.</summary>
    internal static void Share(Dictionary<long, PoolInfo> pools)
    {
        foreach (PoolInfo owner in pools.Values.Where(pool => pool is { TierOf: 0, Tiering: not null }).ToArray())
        {
            foreach (PoolTier tier in owner.Tiering!.Tiers)
            {
                if (tier.Pool != owner.Id && pools.TryGetValue(tier.Pool, out PoolInfo? hidden))
                {
                    pools[tier.Pool] = hidden with
                    {
                        Tiering = owner.Tiering,
                        Application = owner.Application,
                        IsFull = owner.IsFull,
                        Trash = owner.Trash,
                        SnapshotSequence = owner.SnapshotSequence,
                        SnapshotBarrier = owner.SnapshotBarrier,
                        VolumeBarriers = owner.VolumeBarriers,
                        RemovedSnapshots = owner.RemovedSnapshots,
                        PurgedSnapshots = owner.PurgedSnapshots,
                    };
                }
            }

            if (owner.PgCount == 0 && pools.TryGetValue(owner.Tiering.Directory, out PoolInfo? directory))
            {
                pools[owner.Id] = owner with
                {
                    Layout = directory.Layout,
                    Size = directory.Size,
                    MinSize = directory.MinSize,
                    RuleId = directory.RuleId,
                };
            }
        }
    }
}
