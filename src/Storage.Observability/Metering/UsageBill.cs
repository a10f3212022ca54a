using System.Globalization;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Block;
using Storage.Client;
using Storage.Contracts;
using Storage.S3.Users;
using Storage.Volumes;

namespace Storage.Observability;

/// <summary>What a row of a bill adds up.</summary>
public enum BillGrouping
{
    /// <summary>A tenant's volumes, or a tenant's buckets.</summary>
    Tenant,

    /// <summary>One volume.</summary>
    Volume,

    /// <summary>One bucket.</summary>
    Bucket,

    /// <summary>One hour of a volume or a bucket.</summary>
    Hour,
}

/// <summary>Adds up the hourly records of a month.</summary>
public static class UsageBill
{
    /// <summary>Makes the rows of a month, with the running hour so far, ordered by hour, tenant and name.</summary>
    /// <param name="client">Has a map, and may be used on any thread.</param>
    /// <param name="month">Any day of the month, in UTC.</param>
    /// <param name="by">What a row adds up.</param>
    /// <param name="progress">Takes the share of the month that is read, from 0 to 1.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="leftOut">Told each pool that does not answer, whose tenants then get no rows; null waits.</param>
    /// <param name="warn">Told of each pool that is not for volumes and cannot be read. Its recorded rows stay.</param>
    public static Task<List<BillRow>> MakeAsync(
        IObjectClient client,
        DateOnly month,
        BillGrouping by,
        Action<double> progress,
        CancellationToken cancellation,
        Action<string>? leftOut = null,
        Action<string>? warn = null
    ) =>
        MakeAsync(
            new VolumeStore(client, TimeProvider.System, new Random()),
            month,
            by,
            progress,
            cancellation,
            leftOut,
            warn
        );

    /// <summary>The same with a store's client and clock.</summary>
    internal static async Task<List<BillRow>> MakeAsync(
        VolumeStore volumes,
        DateOnly month,
        BillGrouping by,
        Action<double> progress,
        CancellationToken cancellation,
        Action<string>? leftOut = null,
        Action<string>? warn = null
    )
    {
        using PoolRound? round = leftOut is null ? null : new PoolRound(volumes) { LimitsListings = true };
        var buckets = new OperatorBuckets(volumes.Client, volumes.Time, NullLogger.Instance);
        var pools = new BilledPools(volumes, round, warn);
        var archive = new UsageArchive(volumes.Client, buckets, token =>
            Census.TakeAsync(volumes, buckets, token, pools)
        )
        {
            Pools = pools,
        };
        var from = new DateTimeOffset(month.Year, month.Month, 1, 0, 0, 0, default);
        DateTimeOffset to = from.AddMonths(1);
        var sums = new OrderedDictionary<UsageKey, UsageRecord>();
        long hour = 0;
        await foreach (UsageRecord record in archive.ReadAsync(from, to, volumes.Time.GetUtcNow(), cancellation))
        {
            if (RowOf(record.Key, by) is { } row)
            {
                sums[row] = sums.GetValueOrDefault(row)?.Plus(record) ?? record with { Key = row };
            }

            if (hour != record.Key.Hour)
            {
                hour = record.Key.Hour;
                progress((UsageKey.StartOf(hour) - from) / (to - from));
            }
        }

        // A row that lacks a part would be a wrong bill.
        IReadOnlyList<string> unread = round?.Unread ?? [];
        foreach (string pool in unread)
        {
            leftOut!(pool);
        }

        List<UsageRecord[]> tenants = await VolumeListing.EachAsync(
            sums.Values.Where(sum => sum.Key.Kind != UsageKey.Volume || !unread.Contains(sum.Key.Owner.Split('/')[0]))
                .GroupBy(sum => (sum.Key.Kind, sum.Key.Owner)),
            async rows =>
            {
                (string kind, string owner) = rows.Key;
                Dictionary<string, string> labels = Tenancy.Label(
                    owner,
                    [.. rows.Select(row => row.Key.Tenure ?? "").Distinct()],
                    kind == UsageKey.Volume
                        ? await pools.FindTenureAsync(owner, cancellation)
                        : await Tenancy.FindOfBucketsAsync(buckets, owner, cancellation)
                );
                return rows.Select(row =>
                        row with
                        {
                            Key = row.Key with { Owner = labels[row.Key.Tenure ?? ""], Tenure = null },
                        }
                    )
                    .ToArray();
            }
        );
        return
        [
            .. tenants
                .SelectMany(rows => rows)
                .GroupBy(row => row.Key, (_, same) => same.Aggregate((one, other) => one.Plus(other)))
                .OrderBy(row => (row.Key.Hour, row.Key.Owner, row.Key.Name))
                .Select(row => Describe(row, by)),
        ];
    }

    private static UsageKey? RowOf(UsageKey key, BillGrouping by) =>
        (by, key.Kind) switch
        {
            (BillGrouping.Hour, _) => key,
            (BillGrouping.Tenant, _) => key with { Hour = 0, Name = "" },
            (BillGrouping.Volume, UsageKey.Volume) or (BillGrouping.Bucket, UsageKey.Bucket) => key with { Hour = 0 },
            _ => null,
        };

    private static BillRow Describe(UsageRecord record, BillGrouping by)
    {
        var row = new BillRow
        {
            Tenant = record.Key.Owner,
            Kind = record.Key.Kind,
            AllocatedGibHours = Math.Round(record.Allocated, 9),
            UsedGibHours = Math.Round(record.Used, 9),
            Reads = record.Counts.Reads,
            Writes = record.Counts.Writes,
            Lists = record.Counts.Lists,
            Deletes = record.Counts.Deletes,
            BytesIn = record.Counts.BytesIn,
            BytesOut = record.Counts.BytesOut,
            TierGibHours = { record.Tiers.ToDictionary(tier => tier.Key, tier => Math.Round(tier.Value, 9)) },
        };
        if (by == BillGrouping.Hour)
        {
            row.Hour = UsageKey
                .StartOf(record.Key.Hour)
                .ToString("yyyy-MM-dd'T'HH:00:00Z", CultureInfo.InvariantCulture);
        }

        if (by != BillGrouping.Tenant)
        {
            row.Name = record.Key.Name;
        }

        return row;
    }
}
