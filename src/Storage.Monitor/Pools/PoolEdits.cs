using System.Globalization;
using Storage.Cluster;
using Storage.Coding;
using Storage.Monitor.Core;
using Storage.Monitor.Tiers;

namespace Storage.Monitor.Pools;

/// <summary>Knows the settings of a pool, and what a new value of each makes of the pool.</summary>
internal static class PoolEdits
{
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

    /// <summary>A pool with one setting changed.</summary>
    /// <param name="draft">The leader's draft, which is only read.</param>
    /// <param name="pool">The pool as it is.</param>
    /// <param name="key">The setting's name.</param>
    /// <param name="value">Its new value, as the operator wrote it.</param>
    /// <param name="message">What the operator should know of the change; mostly empty.</param>
    /// <exception cref="RefusedException">There is no such setting, or it cannot have that value.</exception>
    public static PoolInfo With(MapDraft draft, PoolInfo pool, string key, string value, out string message)
    {
        message = "";
        switch (key)
        {
            case "size" or "redundancy" when pool.Layout is not null || StripeLayout.Parse(value) is not null:
                return value == pool.Redundancy ? pool : throw TierSettings.RefuseInPlace(draft, pool, value);
            case "size" or "redundancy":
                int size = Number(key, value, 1, PoolLimits.MostCopies);

                // A higher min_size would stop clients until the new copies are made.
                message =
                    size > Math.Max(2, pool.Size) && pool.MinSize == 1
                        ? "min_size is still 1, so a write can be acknowledged on one disk: when all PGs are clean, "
                            + $"run 'storage pool set {Tiers.TierNames.LabelOf(draft.Base, pool)} min_size 2'"
                        : "";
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

        if (groups > (long)pool.PgCount * PoolLimits.LargestSplit)
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"pg_num grows at most {PoolLimits.LargestSplit} times at once, that is to "
                    + $"{(long)pool.PgCount * PoolLimits.LargestSplit}: set that, and go on when the pool is clean"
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
