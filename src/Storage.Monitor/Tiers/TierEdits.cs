using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Pools;
using Storage.Monitor.Sites;

namespace Storage.Monitor.Tiers;

/// <summary>The changes of a pool's tiers, as edits of a draft. Each keeps the rules of <see cref="PoolTiering"/>, or
/// throws a <see cref="RefusedException"/>; the draft is then of no use (see <see cref="TierTrial"/>).</summary>
internal static class TierEdits
{
    /// <summary>Refuses a cluster that cannot have pools with several tiers.</summary>
    public static void RequireSupport(MapDraft draft)
    {
        RefusedException.ThrowUnless(
            draft.Base.Level >= FormatLevel.Tiers,
            "tiers and changes of redundancy need the formats of this release: run 'storage upgrade finish' first"
        );
        RefusedException.ThrowUnless(
            StretchLayout.Of(draft) is null,
            "a stretched cluster keeps two copies of each object at each site: its pools cannot have tiers or another "
                + "redundancy"
        );
    }

    /// <summary>Adds a tier in a new hidden pool.</summary>
    /// <param name="draft">The map.</param>
    /// <param name="owner">The pool, as the draft has it.</param>
    /// <param name="store">From <see cref="TierSpec.Place"/>.</param>
    /// <param name="place">From 0 for the fastest to the number of tiers.</param>
    public static void Add(MapDraft draft, PoolInfo owner, PoolInfo store, int place)
    {
        List<PoolTier> tiers = [.. TierNames.TiersOf(draft.Crush, owner)];
        RefusedException.ThrowUnless(
            tiers.Count < PoolTiering.MostTiers,
            $"a pool has at most {PoolTiering.MostTiers} tiers: drain one of pool '{owner.Name}' first"
        );
        RefusedException.ThrowUnless(
            owner.Tiering?.IsOpen(owner.DirectoryId) != false,
            $"pool '{owner.Name}' is moving to another tier or redundancy: wait for the end of that ('storage pool "
                + $"tier ls {owner.Name}'), or cancel it"
        );
        PoolInfo directory = draft.FindPool(owner.DirectoryId)!;
        string name = TierNames.Choose(draft.Crush, store, tiers);
        draft.Set(
            store with
            {
                Name = TierNames.Join(owner.Name, name),
                TierOf = owner.Id,
                Compression = directory.Compression,
                CompressionRequiredRatio = directory.CompressionRequiredRatio,
                CompressionLevel = directory.CompressionLevel,
            }
        );
        tiers.Insert(place, new PoolTier(store.Id, name));
        Write(draft, owner, tiers, owner.DirectoryId);
    }

    /// <summary>Lets a tier drain, or take objects again. Nothing changes if it does so already.</summary>
    public static void SetDraining(MapDraft draft, PoolInfo owner, PoolTier tier, bool isDraining)
    {
        if (tier.IsDraining == isDraining)
        {
            return;
        }

        IReadOnlyList<PoolTier> tiers = TierNames.TiersOf(draft.Crush, owner);
        if (isDraining)
        {
            RefusedException.ThrowUnless(
                tiers.Any(other => other != tier && !other.IsDraining),
                $"pool '{owner.Name}' has no other tier that takes objects: add one with 'storage pool tier add', or "
                    + "cancel the drain of the other"
            );
            RefusedException.ThrowUnless(
                tier.Pool != owner.DirectoryId || tiers.Count == 2,
                $"tier '{tier.Name}' also keeps the names of all objects of pool '{owner.Name}', and can hand them "
                    + "over only to a single other tier: drain the other tiers but one first, and add them again later"
            );
        }

        Write(
            draft,
            owner,
            [.. tiers.Select(other => other == tier ? tier with { IsDraining = isDraining } : other)],
            owner.DirectoryId
        );
    }

    /// <summary>Stops or resumes the moves of a pool. Nothing changes if they are so already.</summary>
    public static void SetPaused(MapDraft draft, PoolInfo owner, bool isPaused)
    {
        RefusedException.ThrowUnless(
            !isPaused || owner.Tiering is { HasSeveral: true },
            $"pool '{owner.Name}' has one tier and is not being converted, so nothing moves that could be paused"
        );
        if (owner.Tiering is { } tiering && tiering.IsPaused != isPaused)
        {
            draft.Set(owner with { Tiering = tiering with { IsPaused = isPaused } });
        }
    }

    /// <summary>Removes a tier with its PGs. If it is the directory, the one other tier takes its place. The caller has
    /// made sure that the tier is drained.</summary>
    public static void Remove(MapDraft draft, PoolInfo owner, long pool)
    {
        PoolTier[] left = [.. owner.Tiering!.Tiers.Where(tier => tier.Pool != pool)];
        if (left is [var only])
        {
            left = [only with { Name = TierNames.OfClass(draft.Crush, draft.FindPool(only.Pool)!) }];
        }

        if (pool == owner.Id)
        {
            owner = owner with { PgCount = 0, PlacedPgCount = 0 };
        }
        else
        {
            draft.RemovePool(pool);
        }

        Write(draft, owner, left, pool == owner.DirectoryId ? left.Single().Pool : owner.DirectoryId);
    }

    /// <summary>Refuses a tier of one class beside a tier that takes the OSDs of all classes, which would put data of
    /// both tiers on the fast devices.</summary>
    public static void RequireOwnDevices(MapDraft draft, PoolInfo owner, TierSpec added)
    {
        foreach (PoolTier tier in TierNames.TiersOf(draft.Crush, owner))
        {
            PoolInfo store = draft.FindPool(tier.Pool)!;
            string label = owner.Tiering is { HasSeveral: true } ? TierNames.Join(owner.Name, tier.Name) : owner.Name;
            string[] classes = TierOrder.ClassesOf(draft);
            RefusedException.ThrowUnless(
                added.DeviceClass.Length == 0
                    || TierOrder.EffectiveClass(draft, store).Length > 0
                    || PoolRules.FindDomain(draft.Crush, store) is null,
                $"pool '{label}' lies on the OSDs of all classes ({string.Join(", ", classes)}). Limit it to one class "
                    + $"first, as in 'storage pool set {label} device_class "
                    + $"{classes.FirstOrDefault(other => other != added.DeviceClass)}'; its data then moves there"
            );
        }
    }

    private static void Write(MapDraft draft, PoolInfo owner, IReadOnlyList<PoolTier> tiers, long directory)
    {
        owner = owner with
        {
            Tiering = new PoolTiering
            {
                Tiers = tiers,
                Directory = directory,
                Changed = draft.Epoch,
                IsPaused = tiers.Count > 1 && owner.Tiering is { IsPaused: true },
            },
        };
        draft.Set(owner);
        TierNames.RenameHiddenPools(draft, owner);
    }
}
