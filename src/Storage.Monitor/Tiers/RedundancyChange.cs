using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Pools;
using Storage.Rpc.Admin;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Tiers;

/// <summary>
/// One request to set a pool's redundancy, where copies and a code or two codes meet. The pool gets a second tier on
/// the same devices, and its old tier drains. The map has no other record of a conversion, so the same request also
/// resumes one, and a request for the old redundancy turns it back.
/// </summary>
internal sealed class RedundancyChange(MapLeader leader, PoolSetRequest request)
{
    private const string Pause = "pause";

    /// <summary>The answer for the operator, after <see cref="Draft"/>.</summary>
    public string Message { get; private set; } = "";

    /// <summary>Whether a request is for this class. Others change a number of copies, or name no pool.</summary>
    public static bool IsMeant(MapDraft draft, string name, string value) =>
        draft.FindPool(name) is { } owner
        && (
            value == Pause
            || owner.Tiering is { HasSeveral: true }
            || draft.FindPool(owner.DirectoryId)!.Layout is not null
            || StripeLayout.Parse(value) is not null
        );

    /// <summary>The conversion that a pool is in: it has two tiers of one class, and one of them drains.</summary>
    /// <param name="map">The map.</param>
    /// <param name="pool">The pool, or one of its tiers.</param>
    public static (PoolInfo From, PoolInfo To)? Find(ClusterMap map, PoolInfo pool) =>
        map.TiersOf(pool) is [var first, var second]
        && pool.Tiering!.IsOpen(first.Id) != pool.Tiering.IsOpen(second.Id)
        && PoolRules.ClassOf(map.Crush, first) == PoolRules.ClassOf(map.Crush, second)
        && first.Redundancy != second.Redundancy
            ? (pool.Tiering.IsOpen(first.Id) ? (second, first) : (first, second))
            : null;

    /// <summary>Puts the request into a draft, or refuses it.</summary>
    public Verdict Draft(MapDraft draft, MapChange change)
    {
        ClusterMap before = draft.Base;
        return TierTrial.Draft(draft, change, Edit, after =>
        {
            PoolInfo owner = TierNames.FindOwner(after.Pools, request.Name);
            (PoolInfo From, PoolInfo To)? conversion = Find(after, owner);
            bool begins = owner.Tiering?.Changed > before.Epoch;
            if (begins && !request.Confirmed && conversion is var (drained, _))
            {
                DrainSpace.Require(after, leader, drained);
            }

            Message = conversion is var (from, to)
                ? Describe(after, owner, from, begins && before.FindPool(to.Id) is null ? to : null)
                : "";
        });
    }

    private static string Describe(ClusterMap map, PoolInfo owner, PoolInfo from, PoolInfo? added)
    {
        string state =
            $"pool {owner.Name} {TierTexts.DescribeDrain(map, from)} while it serves; 'storage pool ls' shows how far "
            + "it is";
        if (added is null)
        {
            return state;
        }

        var description = new PoolDescription(map, map.Crush, added with { Name = owner.Name });
        IEnumerable<string> warnings = description.Warn().Concat(TierTexts.WarnOfOlderClients(map));
        return string.Join('\n', [state, .. description.Summarize(), .. warnings.Select(text => "Warning: " + text)]);
    }

    private void Edit(MapDraft draft)
    {
        PoolInfo owner = TierNames.FindOwner(draft.Pools, request.Name);
        if (request.Value == Pause)
        {
            TierEdits.SetPaused(draft, owner, true);
        }
        else if (owner.Tiering is { HasSeveral: true })
        {
            Redirect(draft, owner, TierSpec.Parse(request.Value).Redundancy);
        }
        else
        {
            Begin(draft, owner, TierSpec.Parse(request.Value));
        }

        draft.Log(EventLevel.Info, draft.Author, $"pool '{owner.Name}': redundancy = {request.Value}");
    }

    private void Begin(MapDraft draft, PoolInfo owner, TierSpec wanted)
    {
        PoolInfo old = draft.FindPool(owner.DirectoryId)!;
        if (old.Redundancy == wanted.Redundancy)
        {
            return;
        }

        TierEdits.RequireSupport(draft);
        RefusedException.ThrowUnless(
            wanted.Size > 1 || request.Confirmed,
            $"with one copy, all data of pool '{owner.Name}' on a disk that fails is lost; confirm "
                + "(--yes-i-really-mean-it)"
        );
        string tier = TierNames.OfClass(draft.Crush, old);
        string? domain = PoolRules.FindDomain(draft.Crush, old);
        RefusedException.ThrowUnless(
            domain is not null,
            $"pool '{owner.Name}' has a rule of your own. Write one for {wanted.Redundancy}, then run 'storage pool "
                + $"tier add {owner.Name} {tier}:{wanted.Redundancy} --rule RULE --below {tier}' and 'storage pool "
                + $"tier drain {owner.Name} {tier}'"
        );

        // The OSDs get about as many PGs as the old tier gives back.
        int groups = PgAutoscaler.NearestPowerOfTwo((double)old.PgCount * old.Size / wanted.Size);
        TierSpec spec = wanted with
        {
            DeviceClass = PoolRules.ClassOf(draft.Crush, old),
            FailureDomain = domain == "osd" ? "" : domain!,
            PgCount = Math.Min(
                Math.Max(groups, Math.Min(old.PgCount, PoolLimits.DefaultGroups)),
                PoolLimits.MostGroups
            ),
        };
        PoolInfo store = spec.Place(draft, owner.Name, request.Confirmed);
        TierEdits.Add(draft, owner, store with { Autoscale = old.Autoscale, TargetRatio = old.TargetRatio }, 1);
        owner = draft.FindPool(owner.Id)!;
        TierEdits.SetDraining(draft, owner, owner.Tiering!.Tiers[0], true);
    }

    private static void Redirect(MapDraft draft, PoolInfo owner, string wanted)
    {
        IReadOnlyList<PoolTier> tiers = owner.Tiering!.Tiers;
        if (Find(draft.Base, owner) is not var (from, to))
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"pool '{owner.Name}' has several tiers, and each has its own redundancy: name one of "
                    + $"{string.Join(", ", tiers.Select(tier => TierNames.Join(owner.Name, tier.Name)))} in place of "
                    + "the pool"
            );
        }

        RefusedException.ThrowUnless(
            wanted == from.Redundancy || wanted == to.Redundancy,
            $"pool '{owner.Name}' converts from {from.Redundancy} to {to.Redundancy}: wait for the end of that, or "
                + $"turn it back with 'storage pool set {owner.Name} redundancy {from.Redundancy}'"
        );
        if (wanted == from.Redundancy)
        {
            TierEdits.SetDraining(draft, owner, tiers.First(tier => tier.Pool == from.Id), false);
            TierEdits.SetDraining(draft, draft.FindPool(owner.Id)!, tiers.First(tier => tier.Pool == to.Id), true);
        }

        TierEdits.SetPaused(draft, draft.FindPool(owner.Id)!, false);
    }
}
