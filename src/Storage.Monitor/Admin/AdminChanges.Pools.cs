using System.Globalization;
using Storage.Cluster;
using Storage.Coding;
using Storage.Crush;
using Storage.Monitor.Core;
using Storage.Monitor.Pools;
using Storage.Monitor.Sites;
using Storage.Monitor.Tiers;
using Storage.Rpc.Admin;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Admin;

// Pools.
internal sealed partial class AdminChanges
{
    private const int LargestSplit = 16;
    private const string FollowsSites =
        "the cluster is stretched: each pool has two copies at each site, on two hosts, and min_size 2 at most";

    private static readonly string[] s_settings =
    [
        "size",
        "redundancy",
        "min_size",
        "pg_num",
        "pgp_num",
        "pg_autoscale_mode",
        "target_size_ratio",
        "compression",
        "compression_required_ratio",
        "compression_level",
        "rule",
        "failure_domain",
        "device_class",
        "quota_bytes",
        "quota_objects",
        "application",
        "name",
    ];

    private void CreatePool(PoolCreateRequest request, AdminReplyTo reply)
    {
        PoolLimits.JudgeName(request.Name);
        if (request.Tiers.Count > 0)
        {
            new TierVerbs(leader).CreatePool(request, reply);
            return;
        }

        StripeLayout? layout = ErasurePools.LayoutOf(request);
        if (request.Rule.Length > 0 && (request.FailureDomain.Length > 0 || request.DeviceClass.Length > 0))
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"rule '{request.Rule}' says which OSDs a pool takes and what its copies do not share: give either a "
                    + "rule, or a failure domain and device class"
            );
        }

        PoolLimits.JudgeApplication(request.Application);
        int size = layout?.Shards ?? (request.Size == 0 ? 3 : int.CreateSaturating(request.Size));
        int minSize =
            request.MinSize != 0 ? int.CreateSaturating(request.MinSize)
            : layout is null ? size - (size / 2)
            : ErasurePools.DefaultMinSize(layout);
        int groups = request.PgNum == 0 ? PoolLimits.DefaultGroups : int.CreateSaturating(request.PgNum);
        PoolLimits.JudgeSizes(size, minSize, groups, layout is null ? PoolLimits.MostCopies : StripeLayout.MostShards);
        long id = 0;
        PoolDescription? description = null;
        leader.Request(
            new MapChange(
                (draft, change) =>
                {
                    if (draft.FindPool(request.Name) is { } known)
                    {
                        id = known.Id;
                        description = known.Tiering is { HasSeveral: true }
                            ? null
                            : new PoolDescription(draft.Base, draft.Crush, known);
                        return request.IfNotExists
                            ? Verdict.NoChange
                            : change.Refuse(RefusalReason.AlreadyExists, $"pool '{request.Name}' exists");
                    }

                    if (layout is not null && ErasurePools.FindObstacle(draft) is { } obstacle)
                    {
                        return change.Refuse(RefusalReason.NotAllowedNow, obstacle);
                    }

                    if (PoolLimits.TooManyGroups(draft, (long)groups * size) is { } many)
                    {
                        return change.Refuse(
                            RefusalReason.NotAllowedNow,
                            $"{groups} pgs of {size} {(layout is null ? "copies" : "shards")}: {many}; take fewer, or "
                                + "add OSDs"
                        );
                    }

                    var pool = new PoolInfo
                    {
                        Id = draft.NextPoolId,
                        Name = request.Name,
                        Layout = layout,
                        Size = size,
                        MinSize = minSize,
                        PgCount = groups,
                        // Who names a number wants that number.
                        Autoscale = request.PgNum == 0 ? PgAutoscale.On : PgAutoscale.Off,
                        Application = request.Application,
                        Created = draft.Epoch,
                    };
                    (CrushMap crush, string rule) = (draft.Crush, request.Rule);
                    try
                    {
                        if (rule.Length == 0)
                        {
                            (crush, rule) = PoolRules.Choose(draft, pool, request.FailureDomain, request.DeviceClass);
                        }
                    }
                    catch (Exception e) when (e is ArgumentException or CrushFormatException)
                    {
                        return RefuseCrush(change, e);
                    }

                    if (crush.FindRule(rule) < 0)
                    {
                        return change.Refuse(RefusalReason.NotFound, $"there is no CRUSH rule '{rule}'");
                    }

                    pool = pool with { RuleId = crush.FindRule(rule) };
                    if (StretchLayout.Of(draft) is { } stretch)
                    {
                        try
                        {
                            (crush, pool) = StretchLayout.Place(crush, stretch, pool);
                        }
                        catch (ArgumentException e)
                        {
                            return RefuseCrush(change, e);
                        }

                        if (
                            (request.Size != 0 && size != pool.Size)
                            || minSize > StretchLayout.MinSize
                            || request.FailureDomain is not ("" or "host")
                            || (request.Rule.Length > 0 && crush.FindRule(rule) != pool.RuleId)
                        )
                        {
                            return change.Refuse(RefusalReason.NotAllowedNow, FollowsSites);
                        }
                    }

                    // Who leaves the size to the cluster gets a pool that serves, and is told by health what is
                    // missing.
                    if (
                        !request.Confirmed
                        && PlacementRoom.Judge(draft, null, pool, crush) is { } shortage
                        && (request.Size != 0 || layout is not null || shortage.StopsIo)
                    )
                    {
                        string remedy = layout is null
                            ? $"take a smaller size, add OSDs (rule '{rule}' says which count)"
                            : "take a code with fewer shards, add OSDs or hosts";
                        return change.Refuse(
                            RefusalReason.NotAllowedNow,
                            $"{shortage.Text}; {remedy}, or confirm (--yes-i-really-mean-it)"
                        );
                    }

                    if (!ReferenceEquals(crush, draft.Crush))
                    {
                        draft.SetCrush(crush);
                    }

                    id = pool.Id;
                    description = new PoolDescription(draft.Base, crush, pool);
                    draft.Set(pool);
                    draft.Log(
                        EventLevel.Info,
                        "admin",
                        $"pool '{request.Name}' created: {(layout is null ? "size" : "code")} {pool.Redundancy}, "
                            + $"min_size {minSize}, {groups} pgs, rule {rule}"
                    );
                    return Verdict.Drafted;
                },
                outcome =>
                    reply(
                        outcome.Failure,
                        new PoolCreateReply
                        {
                            Epoch = outcome.Epoch.Value,
                            PoolId = id,
                            Created = outcome.Changed,
                            Summary = { description?.Summarize() ?? [] },
                            Warnings = { description?.Warn() ?? [] },
                        }
                    )
            )
        );
    }

    private void RemovePool(PoolRemoveRequest request, AdminReplyTo reply)
    {
        Change(
            (draft, change) =>
            {
                if (draft.FindPool(request.Name) is not { } pool)
                {
                    return RefuseUnknown(draft, change, request.Name);
                }

                if (!request.Confirmed)
                {
                    return change.Refuse(
                        RefusalReason.NotAllowedNow,
                        $"removing pool '{request.Name}' destroys all its data; confirm (--yes-i-really-mean-it)"
                    );
                }

                PoolInfo[] family = [.. draft.Pools.Where(member => member.OwnerId == pool.Id)];
                if (Array.Exists(family, member => member.Created == draft.Epoch))
                {
                    return Verdict.Again; // made in this very draft
                }

                Array.ForEach(family, member => draft.RemovePool(member.Id));
                NamespaceVerbs.ForgetPool(draft, pool.Id);
                TierWishVerbs.ForgetPool(draft, pool.Id);
                draft.Log(EventLevel.Warn, "admin", $"pool '{request.Name}' removed");
                return Verdict.Drafted;
            },
            reply
        );
    }

    private void SetPool(PoolSetRequest request, AdminReplyTo reply)
    {
        string message = "";
        Change(
            (draft, change) =>
            {
                PoolInfo pool;
                PoolInfo next;
                PoolInfo[] others;
                CrushMap crush = draft.Crush;
                try
                {
                    if (request.Key == "redundancy" && RedundancyChange.IsMeant(draft, request.Name, request.Value))
                    {
                        var conversion = new RedundancyChange(leader, request);
                        Verdict verdict = conversion.Draft(draft, change);
                        message = conversion.Message;
                        return verdict;
                    }

                    PoolInfo[] targets = TierSettings.FindTargets(draft, request.Name, request.Key);
                    pool = targets[0];
                    if (request.Key is "failure_domain" or "device_class")
                    {
                        (crush, string rule) =
                            request.Key == "failure_domain"
                                ? PoolRules.ChooseAnew(draft, pool, request.Value)
                                : PoolRules.ChooseForClass(draft, pool, request.Value);
                        next = pool with { RuleId = crush.FindRule(rule) };
                        message =
                            $"pool {request.Name} is placed by the rule {rule}; see 'storage pool get "
                            + $"{draft.FindPool(pool.OwnerId)!.Name}'";
                    }
                    else
                    {
                        next = With(draft, pool, request.Key, request.Value, out message);
                    }

                    others =
                    [
                        .. targets
                            .Skip(1)
                            .Select(tier => With(draft, tier, request.Key, request.Value, out _))
                            .Except(targets),
                    ];
                }
                catch (Exception e) when (e is ArgumentException or CrushFormatException)
                {
                    return RefuseCrush(change, e);
                }
                catch (RefusedException e)
                {
                    return change.Refuse(e.Reason, e.Message);
                }

                if (next == pool && others.Length == 0)
                {
                    return Verdict.NoChange;
                }

                if (
                    StretchLayout.Of(draft) is not null
                    && (next.Size != pool.Size || next.RuleId != pool.RuleId || next.MinSize > StretchLayout.MinSize)
                )
                {
                    return change.Refuse(RefusalReason.NotAllowedNow, FollowsSites);
                }

                long more = ((long)next.PgCount * next.Size) - ((long)pool.PgCount * pool.Size);
                if (
                    !request.Confirmed
                    && (
                        Danger(pool, next)
                        ?? PlacementRoom.Judge(draft, pool, next, crush)?.Text
                        ?? (more > 0 ? PoolLimits.TooManyGroups(draft, more) : null)
                    )
                        is { } danger
                )
                {
                    return change.Refuse(RefusalReason.NotAllowedNow, $"{danger}; confirm (--yes-i-really-mean-it)");
                }

                if (!ReferenceEquals(crush, draft.Crush))
                {
                    draft.SetCrush(crush);
                }

                draft.Set(next);
                Array.ForEach(others, draft.Set);
                if (next.Name != pool.Name)
                {
                    draft.Security = draft.Security.WithPoolRenamed(pool.Name, next.Name);
                    TierNames.RenameHiddenPools(draft, next);
                }

                draft.Log(EventLevel.Info, "admin", $"pool '{request.Name}': {request.Key} = {request.Value}");
                return Verdict.Drafted;
            },
            reply,
            () => message
        );
    }

    private static Verdict RefuseUnknown(MapDraft draft, MapChange change, string pool) =>
        change.Refuse(RefusalReason.NotFound, TierNames.NoPool(draft.Pools, pool).Message);

    // What a setting may cost that was safe before.
    private static string? Danger(PoolInfo before, PoolInfo after)
    {
        if (after.Name != before.Name && before.Application.Length > 0)
        {
            return $"pool '{before.Name}' is in use ({before.Application}), and gateways find pools by name: those "
                + $"that know it as '{before.Name}' "
                + "will say that it does not exist. Start them anew with the new name";
        }

        if (after.Size == 1 && before.Size > 1)
        {
            return $"with size 1 the other {(before.Size == 2 ? "copy" : $"{before.Size - 1} copies")} of every "
                + $"object in pool '{before.Name}' {(before.Size == 2 ? "is" : "are")} removed, and all data on a "
                + "disk that fails is lost";
        }

        return after.MinSize == 1 && before.MinSize > 1 && after.Size > 1
            ? $"with min_size 1 pool '{before.Name}' acknowledges writes that are on one disk only, and they are "
                + "lost if it fails before the others are back"
            : ErasurePools.FindDanger(before, after);
    }

    private static PoolInfo With(MapDraft draft, PoolInfo pool, string key, string value, out string message)
    {
        message = "";
        switch (key)
        {
            case "size" or "redundancy" when pool.Layout is not null || StripeLayout.Parse(value) is not null:
                return value == pool.Redundancy ? pool : throw TierSettings.RefuseInPlace(draft, pool, value);
            case "size" or "redundancy":
                int size = Number(key, value, 1, PoolLimits.MostCopies);
                return pool with { Size = size, MinSize = Math.Min(pool.MinSize, size) };
            case "min_size":
                return pool with { MinSize = Number(key, value, pool.Layout?.DataShards ?? 1, pool.Size) };
            case "pg_num":
                return WithGroups(pool, Number(key, value, 1, PoolLimits.MostGroups), out message);
            case "pg_autoscale_mode":
                return pool with
                {
                    Autoscale = value switch
                    {
                        "off" => PgAutoscale.Off,
                        "warn" => PgAutoscale.Warn,
                        "on" => PgAutoscale.On,
                        _ => throw new RefusedException(
                            RefusalReason.InvalidRequest,
                            $"{key} is off, warn or on, not '{value}'"
                        ),
                    },
                };
            case "target_size_ratio":
                return
                    double.TryParse(
                        value,
                        NumberStyles.AllowDecimalPoint,
                        CultureInfo.InvariantCulture,
                        out double ratio
                    ) && ratio is >= 0 and <= 1e6
                    ? pool with
                    {
                        TargetRatio = ratio,
                    }
                    : throw new RefusedException(
                        RefusalReason.InvalidRequest,
                        $"{key} is a number from 0 (what the pool holds decides) to 1000000, not '{value}'"
                    );
            case "compression":
                return pool with
                {
                    Compression = value switch
                    {
                        "none" => PoolCompression.None,
                        "lz4" => PoolCompression.Lz4,
                        "zstd" => PoolCompression.Zstd,
                        _ => throw new RefusedException(
                            RefusalReason.InvalidRequest,
                            $"{key} is none, lz4 or zstd, not '{value}'"
                        ),
                    },
                };
            case "compression_required_ratio":
                return
                    double.TryParse(
                        value,
                        NumberStyles.AllowDecimalPoint,
                        CultureInfo.InvariantCulture,
                        out double required
                    ) && PoolInfo.IsCompressionRatio(required)
                    ? pool with
                    {
                        CompressionRequiredRatio = required,
                    }
                    : throw new RefusedException(
                        RefusalReason.InvalidRequest,
                        $"{key} is the most that a compressed piece may take of the plain one, above 0 to 1 (default "
                            + $"{PoolInfo.DefaultCompressionRatio}), not '{value}'"
                    );
            case "compression_level":
                return pool with { CompressionLevel = Number(key, value, 1, PoolInfo.MostCompressionLevel) };
            case "pgp_num":
                int placed = Number(key, value, 1, pool.PgCount);
                return placed >= pool.EffectivePlacedPgCount
                    ? pool with
                    {
                        PlacedPgCount = placed == pool.PgCount ? 0 : placed,
                    }
                    : throw new RefusedException(
                        RefusalReason.NotAllowedNow,
                        $"pgp_num is {pool.EffectivePlacedPgCount} and follows pg_num ({pool.PgCount}) by itself; it "
                            + "is not taken back"
                    );
            case "rule" or "crush_rule":
                int rule = draft.Crush.FindRule(value);
                return rule >= 0
                    ? pool with
                    {
                        RuleId = rule,
                    }
                    : throw new RefusedException(RefusalReason.NotFound, $"there is no CRUSH rule '{value}'");
            case "quota_bytes":
                return pool with { QuotaBytes = Quota(key, value) };
            case "quota_objects":
                return pool with { QuotaObjects = Quota(key, value) };
            case "application":
                PoolLimits.JudgeApplication(value);
                return pool with { Application = value };
            case "name":
                PoolLimits.JudgeName(value);
                return draft.FindPool(value) is null || value == pool.Name
                    ? pool with
                    {
                        Name = value,
                    }
                    : throw new RefusedException(RefusalReason.AlreadyExists, $"pool '{value}' exists");
            default:
                throw new RefusedException(
                    RefusalReason.InvalidRequest,
                    $"'{key}' is no setting of a pool{NearestName.Suggest(key, s_settings)}"
                );
        }
    }

    private static PoolInfo WithGroups(PoolInfo pool, int groups, out string message)
    {
        message = "";
        if (groups > pool.PgCount && pool.Tiering?.IsOpen(pool.Id) == false)
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                "a tier that drains gets no more pgs: see 'storage pool tier ls'"
            );
        }

        if (groups < pool.PgCount)
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"pool '{pool.Name}' has {pool.PgCount} pgs and cannot have fewer: PGs are split, never merged. For "
                    + "fewer, create another pool and copy the data"
            );
        }

        if (groups > (long)pool.PgCount * LargestSplit)
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"pg_num grows at most {LargestSplit} times at once, that is to {(long)pool.PgCount * LargestSplit}: "
                    + "set that, and go on when the pool is clean"
            );
        }

        if (groups == pool.PgCount)
        {
            return pool;
        }

        message =
            $"{groups - pool.PgCount} new pgs where their parents are; pgp_num follows from "
            + $"{pool.EffectivePlacedPgCount} to {groups} as the pool is clean";
        return pool with { PgCount = groups, PlacedPgCount = pool.EffectivePlacedPgCount };
    }

    private static long Quota(string key, string value) =>
        long.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out long quota)
            ? quota
            : throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"{key} is a whole number, 0 for no limit, not '{value}'"
            );

    private static int Number(string key, string value, int least, int most) =>
        int.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out int number)
        && number >= least
        && number <= most
            ? number
            : throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"{key} is a number from {least} to {most}, not '{value}'"
            );
}
