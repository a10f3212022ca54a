using Storage.Cluster;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Monitor.Pools;
using Storage.Rpc.Admin;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Tiers;

/// <summary>The admin methods that create pools with tiers, and that add, drain and pause tiers.</summary>
internal sealed class TierVerbs(MapLeader leader)
{
    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<PoolTierAddRequest>("PoolTierAdd", Add);
        verbs.Change<PoolTierDrainRequest>("PoolTierDrain", Drain);
        verbs.Change<PoolTierPauseRequest>("PoolTierPause", Pause);
    }

    /// <summary>Carries out a <c>PoolCreate</c> that names tiers. The fastest one is the pool's own PGs.</summary>
    public void CreatePool(PoolCreateRequest request, AdminReplyTo reply)
    {
        PoolLimits.JudgeApplication(request.Application);
        TierSpec[] specs = SpecsOf(request);
        var answer = new PoolCreateReply();
        leader.Request(
            new MapChange(
                (draft, change) =>
                    TierTrial.Draft(
                        draft,
                        change,
                        trial => Create(trial, request, specs),
                        map =>
                        {
                            PoolInfo owner = TierNames.FindOwner(map.Pools, request.Name);
                            answer = new PoolCreateReply
                            {
                                PoolId = owner.Id,
                                Summary = { TierTexts.Outline(map, owner), CopiesAboveCode.Suggest(map, owner) },
                                Warnings = { Warn(map, owner) },
                            };
                        }
                    ),
                outcome =>
                {
                    (answer.Epoch, answer.Created) = (outcome.Epoch.Value, outcome.Changed);
                    reply(outcome.Failure, answer);
                }
            )
        );
    }

    private static TierSpec[] SpecsOf(PoolCreateRequest request)
    {
        string? flaw =
            request.Tiers.Count > PoolTiering.MostTiers ? $"a pool has at most {PoolTiering.MostTiers} tiers"
            : request
                is not { Size: 0, MinSize: 0, DataChunks: 0, CodingChunks: 0, StripeUnit: 0, Rule: "", DeviceClass: "" }
                ? "each tier has its own device class and redundancy: give either tiers, or a redundancy, size, "
                    + "min_size, rule and device class"
            : null;
        if (flaw is not null)
        {
            throw new RefusedException(RefusalReason.InvalidRequest, flaw);
        }

        TierSpec[] specs =
        [
            .. request.Tiers.Select(tier =>
                TierSpec.Of(
                    new PoolTierSpec(tier)
                    {
                        PgNum = tier.PgNum == 0 ? request.PgNum : tier.PgNum,
                        FailureDomain = tier.FailureDomain.Length == 0 ? request.FailureDomain : tier.FailureDomain,
                    }
                )
            ),
        ];
        return specs.DistinctBy(spec => (spec.DeviceClass, spec.Redundancy, spec.Rule)).Count() == specs.Length
            ? specs
            : throw new RefusedException(RefusalReason.InvalidRequest, "the same tier is named twice");
    }

    private static void Create(MapDraft draft, PoolCreateRequest request, TierSpec[] specs)
    {
        if (draft.FindPool(request.Name) is not null)
        {
            if (request.IfNotExists)
            {
                return;
            }

            throw new RefusedException(RefusalReason.AlreadyExists, $"pool '{request.Name}' exists");
        }

        TierEdits.RequireSupport(draft);
        PoolInfo own = specs[0].Place(draft, request.Name, request.Confirmed);
        draft.Set(own with { Application = request.Application });
        for (int place = 1; place < specs.Length; place++)
        {
            RequireCopies(specs[0], request.Confirmed);
            RequireCopies(specs[place], request.Confirmed);
            PoolInfo store = specs[place].Place(draft, request.Name, request.Confirmed);
            TierEdits.Add(draft, draft.FindPool(own.Id)!, store, place);
        }

        draft.Log(
            EventLevel.Info,
            draft.Author,
            $"pool '{request.Name}' created with the tiers {string.Join(", ", specs.AsEnumerable())}"
        );
    }

    private static void RequireCopies(TierSpec spec, bool isConfirmed) =>
        RefusedException.ThrowUnless(
            spec.Size > 1 || isConfirmed,
            "a tier is no cache: an object lies in one tier only, so with one copy the loss of a disk loses data; take "
                + "more copies, or confirm (--yes-i-really-mean-it)"
        );

    private static List<string> Warn(ClusterMap map, PoolInfo owner)
    {
        var view = new MapDraft(map, 0, 0);
        IReadOnlyList<PoolInfo> stores = map.TiersOf(owner);
        List<string> warnings = [.. TierTexts.Warn(map, owner)];
        if (stores.Zip(stores.Skip(1)).Any(pair => TierOrder.IsFaster(view, pair.First, pair.Second) == false))
        {
            warnings.Add("A tier that seems to be slower comes before a faster one, and gets the hot data.");
        }

        return stores.Count > 1 ? [.. warnings, .. TierTexts.WarnOfOlderClients(map)] : warnings;
    }

    private void Add(PoolTierAddRequest request, AdminReplyTo reply)
    {
        TierSpec spec = TierSpec.Of(request.Tier);
        if (request.Above.Length > 0 && request.Below.Length > 0)
        {
            throw new RefusedException(RefusalReason.InvalidRequest, "give either --above or --below");
        }

        Change(
            request.Pool,
            (draft, owner) => Add(draft, owner, spec, request),
            (map, owner) =>
                new PoolTierReply { Summary = { TierTexts.Outline(map, owner) }, Warnings = { Warn(map, owner) } },
            reply
        );
    }

    /// <summary>Puts a <c>PoolTierAdd</c> into a draft.</summary>
    /// <exception cref="RefusedException">The pool or the cluster cannot have that tier.</exception>
    public static void Add(MapDraft draft, PoolInfo owner, TierSpec spec, PoolTierAddRequest request)
    {
        TierEdits.RequireSupport(draft);
        IReadOnlyList<PoolTier> tiers = TierNames.TiersOf(draft.Crush, owner);
        foreach (PoolTier tier in tiers)
        {
            PoolInfo known = draft.FindPool(tier.Pool)!;
            if (
                spec.Describes(draft.Crush, known)
                && (spec.Rule == "" || known.RuleId == draft.Crush.FindRule(spec.Rule))
            )
            {
                RefusedException.ThrowUnless(
                    !tier.IsDraining,
                    $"pool '{owner.Name}' has such a tier, which drains: run 'storage pool tier cancel {owner.Name} "
                        + $"{tier.Name}' to keep it"
                );
                return;
            }
        }

        RequireCopies(spec, request.Confirmed);
        PoolInfo[] others = [.. tiers.Select(tier => draft.FindPool(tier.Pool)!)];
        PoolInfo store = (spec with { Others = others }).Place(draft, owner.Name, request.Confirmed);
        TierEdits.RequireOwnDevices(draft, owner, spec);
        string neighbour = request.Above + request.Below;
        int place =
            neighbour.Length == 0
                ? TierOrder.Guess(draft, store, tiers)
                : tiers.ToList().IndexOf(TierNames.Find(draft.Crush, owner, neighbour))
                    + (request.Below.Length > 0 ? 1 : 0);
        TierEdits.Add(draft, owner, store, place);
        draft.Log(EventLevel.Info, draft.Author, $"pool '{owner.Name}' gets the tier {spec}");
    }

    private void Drain(PoolTierDrainRequest request, AdminReplyTo reply) =>
        Change(
            request.Pool,
            (draft, owner) =>
            {
                TierEdits.SetDraining(draft, owner, TierNames.Find(draft.Crush, owner, request.Tier), !request.Cancel);
                draft.Log(
                    EventLevel.Info,
                    draft.Author,
                    $"pool '{owner.Name}': tier {request.Tier} {(request.Cancel ? "takes objects again" : "drains")}"
                );
            },
            (map, owner) => JudgeDrain(map, owner, request),
            reply
        );

    private PoolTierReply JudgeDrain(ClusterMap map, PoolInfo owner, PoolTierDrainRequest request)
    {
        if (request.Cancel)
        {
            return new PoolTierReply { Summary = { $"Tier {request.Tier} stays, and takes objects." } };
        }

        if (!request.Confirmed && map.Epoch > leader.Map!.Epoch)
        {
            DrainSpace.Require(map, leader, map.FindPool(TierNames.Find(map.Crush, owner, request.Tier).Pool)!);
        }

        var answer = new PoolTierReply
        {
            Summary =
            {
                $"The objects of tier {request.Tier} move out while the pool serves, and then the tier is removed.",
            },
        };
        if (owner.Tiering!.IsPaused)
        {
            answer.Warnings.Add($"Moves are paused: run 'storage pool tier resume {owner.Name}'.");
        }

        return answer;
    }

    private void Pause(PoolTierPauseRequest request, AdminReplyTo reply) =>
        Change(
            request.Pool,
            (draft, owner) =>
            {
                TierEdits.SetPaused(draft, owner, request.Paused);
                draft.Log(
                    EventLevel.Info,
                    draft.Author,
                    $"pool '{owner.Name}': moves {(request.Paused ? "pause" : "go on")}"
                );
            },
            (_, _) => new PoolTierReply(),
            reply
        );

    private void Change(
        string pool,
        Action<MapDraft, PoolInfo> edit,
        Func<ClusterMap, PoolInfo, PoolTierReply> judge,
        AdminReplyTo reply
    )
    {
        var answer = new PoolTierReply();
        leader.Request(
            new MapChange(
                (draft, change) =>
                    TierTrial.Draft(
                        draft,
                        change,
                        trial => edit(trial, TierNames.FindOwner(trial.Pools, pool)),
                        map => answer = judge(map, TierNames.FindOwner(map.Pools, pool))
                    ),
                outcome =>
                {
                    (answer.Epoch, answer.Changed) = (outcome.Epoch.Value, outcome.Changed);
                    reply(outcome.Failure, answer);
                }
            )
        );
    }
}
