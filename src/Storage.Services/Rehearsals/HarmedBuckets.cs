using Storage.Contracts;
using Storage.S3.Users;

namespace Storage.Services;

/// <summary>Estimates what a rehearsed change does to each bucket. PGs do not count bytes by bucket, but a bucket's
/// objects spread evenly over its pool, so the bucket shares the pool's fate.</summary>
internal static class HarmedBuckets
{
    /// <summary>Lists the buckets that may be harmed, in no order. Runs off the loop, like all of S3.</summary>
    public static async Task<List<HarmedBucket>> FindAsync(
        OperatorBuckets buckets,
        Forecast forecast,
        CancellationToken cancellation
    )
    {
        HashSet<long> ofS3 = [.. buckets.Pools.Select(pool => pool.OwnerId)];
        Dictionary<long, (double Lost, double Waiting, Harm Worst)> shares = forecast
            .Groups.Where(fate => ofS3.Contains(fate.Pool.OwnerId))
            .GroupBy(fate => fate.Pool.OwnerId)
            .ToDictionary(pool => pool.Key, pool => SharesOf(pool));
        if (shares.Values.All(pool => pool.Worst <= Harm.Degraded))
        {
            return [];
        }

        string index = HarmedVolumes.WordOf(shares.GetValueOrDefault(buckets.IndexPool ?? 0).Worst);
        var harmed = new List<HarmedBucket>();
        foreach ((OwnedBucket bucket, S3Usage holds) in await buckets.CountAllAsync(cancellation))
        {
            long pool = forecast.Before.FindPool(bucket.Pool ?? buckets.DefaultPool)?.Id ?? 0;
            (double lost, double waiting, _) = shares.GetValueOrDefault(pool);
            var row = new HarmedBucket
            {
                Name = bucket.Name,
                LostBytes = (long)Math.Ceiling(holds.Bytes * lost),
                WaitingBytes = (long)Math.Ceiling(holds.Bytes * waiting),
                Index = index,
            };
            if (row.LostBytes + row.WaitingBytes > 0 || index.Length > 0)
            {
                harmed.Add(row);
            }
        }

        return harmed;
    }

    private static (double Lost, double Waiting, Harm Worst) SharesOf(IEnumerable<GroupFate> fates)
    {
        double all = Math.Max(1, fates.Sum(fate => fate.Bytes));
        return (
            fates.Sum(fate => fate.Bytes * fate.LostShare) / all,
            fates.Sum(fate => fate.Bytes * fate.WaitingShare) / all,
            fates.Max(fate => fate.Worst)
        );
    }
}
