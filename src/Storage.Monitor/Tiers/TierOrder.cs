using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Pools;

namespace Storage.Monitor.Tiers;

/// <summary>Which of two tiers is faster, as far as their device classes and redundancies tell.</summary>
internal static class TierOrder
{
    private static readonly string[] s_fastestFirst = ["nvme", "ssd", "hdd"];

    /// <summary>The device classes that OSDs have, in alphabetical order.</summary>
    public static string[] ClassesOf(MapDraft draft) =>
        [
            .. draft
                .Osds.Select(osd => draft.Crush.GetDeviceClass(osd.Id.Value))
                .OfType<string>()
                .Distinct()
                .Order(StringComparer.Ordinal),
        ];

    /// <summary>Whether a tier is faster than another. On the same devices, copies are faster than a code.</summary>
    /// <returns>Null if only the operator knows.</returns>
    public static bool? IsFaster(MapDraft draft, PoolInfo tier, PoolInfo other)
    {
        (string own, string theirs) = (EffectiveClass(draft, tier), EffectiveClass(draft, other));
        (int rank, int otherRank) = (Array.IndexOf(s_fastestFirst, own), Array.IndexOf(s_fastestFirst, theirs));
        return own == theirs ? (tier.Kind == other.Kind ? null : tier.Layout is null)
            : rank < 0 || otherRank < 0 ? null
            : rank < otherRank;
    }

    /// <summary>The place of a new tier among a pool's tiers, from 0 for the fastest.</summary>
    /// <exception cref="RefusedException">Classes and redundancies do not tell.</exception>
    public static int Guess(MapDraft draft, PoolInfo added, IReadOnlyList<PoolTier> tiers)
    {
        bool?[] isFaster = [.. tiers.Select(tier => IsFaster(draft, added, draft.FindPool(tier.Pool)!))];
        int place = isFaster.TakeWhile(answer => answer == false).Count();
        return isFaster.Skip(place).All(answer => answer == true)
            ? place
            : throw new RefusedException(
                RefusalReason.InvalidRequest,
                "say where the new tier belongs, with --above TIER (it is faster) or --below TIER; the pool has "
                    + string.Join(", ", tiers.Select(tier => tier.Name))
            );
    }

    /// <summary>The class of a tier's OSDs; empty if its rule takes OSDs of several classes.</summary>
    public static string EffectiveClass(MapDraft draft, PoolInfo store) =>
        PoolRules.ClassOf(draft.Crush, store) is { Length: > 0 } named ? named
        : ClassesOf(draft) is [var only] ? only
        : "";
}
