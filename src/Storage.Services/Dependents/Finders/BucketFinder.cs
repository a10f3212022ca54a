using Storage.Client;
using Storage.Cluster;
using Storage.S3.Users;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Finds the buckets and the storage classes that need a pool.</summary>
internal static class BucketFinder
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(10);

    public static async Task OfPoolAsync(Inquiry inquiry)
    {
        PoolInfo pool = inquiry.Pool;
        bool isOfClass = ProtectedPools.ClassPools(inquiry.Map).Contains(pool.Name);
        if (isOfClass)
        {
            Refuse(
                inquiry,
                $"a storage class of S3 writes to it (take it out of the setting "
                    + $"{ProtectedPools.StorageClassesSetting} with 'storage config set')"
            );
        }

        var s3 = new S3Context(inquiry.Context);
        if (inquiry.Map.FindPool(s3.Options.IndexPool) is not { } index)
        {
            return;
        }

        // Any pool may have got another application since a bucket chose it.
        bool isOfS3 = isOfClass || ProtectedPools.IsOfS3(pool);
        List<OwnedBucket> buckets = [];
        await inquiry.TryAsync(index, async () => buckets = await ListAsync(inquiry, s3, index), matters: isOfS3);
        bool IsHome(OwnedBucket bucket) => pool.Id == index.Id || (bucket.Pool ?? s3.Buckets.DefaultPool) == pool.Name;
        foreach (OwnedBucket bucket in buckets.Where(IsHome))
        {
            Refuse(
                inquiry,
                $"bucket {bucket.Name} lies in it (empty it, and run 'storage s3 bucket rm {bucket.Name}')"
            );
        }

        // Objects stay where they are when their bucket gets another pool, and any bucket may use a storage class.
        if (isOfS3 && buckets.Count > 0 && !buckets.Exists(IsHome))
        {
            await inquiry.TryAsync(pool, () => FindDataAsync(inquiry, buckets.ToDictionary(bucket => bucket.Id)));
        }
    }

    private static void Refuse(Inquiry inquiry, string text) =>
        inquiry.Add(new(DependentKind.Bucket, DependentFate.Refuses, text));

    private static async Task<List<OwnedBucket>> ListAsync(Inquiry inquiry, S3Context s3, PoolInfo index)
    {
        var all = new List<OwnedBucket>();
        for (bool more = true; more; )
        {
            string after = all.LastOrDefault()?.Name ?? "";
            List<OwnedBucket> page = await WithinPatienceAsync(inquiry, index, limit =>
                s3.RunAsync(Caller.Self, () => s3.Buckets.ListAsync(limit, after, Pages.Largest), limit)
            );
            all.AddRange(page);
            more = page.Count == Pages.Largest;
        }

        return all;
    }

    // The first bucket is reason enough to refuse, so a large pool is not read to its end.
    private static async Task FindDataAsync(Inquiry inquiry, Dictionary<string, OwnedBucket> buckets)
    {
        using var given = CancellationTokenSource.CreateLinkedTokenSource(inquiry.Cancellation);
        await using IAsyncEnumerator<StoredStretch> stretches = inquiry
            .Context.SharedClient.EnumerateStoredAsync(
                inquiry.Pool.Id,
                TierWishes.BucketDataPrefix,
                cancellation: given.Token
            )
            .GetAsyncEnumerator(given.Token);
        while (await WithinPatienceAsync(inquiry, inquiry.Pool, MoveNextAsync))
        {
            OwnedBucket[] owners =
            [
                .. stretches
                    .Current.Objects.Select(one => buckets.GetValueOrDefault(one.Id.Name.Split('.')[1]))
                    .OfType<OwnedBucket>()
                    .Distinct(),
            ];
            foreach (OwnedBucket bucket in owners)
            {
                Refuse(
                    inquiry,
                    $"bucket {bucket.Name} has objects in it (copy them to their own keys or delete them, and "
                        + "wait until the gateways have collected the old data)"
                );
            }

            if (owners.Length > 0)
            {
                return;
            }
        }

        async Task<bool> MoveNextAsync(CancellationToken limit)
        {
            using CancellationTokenRegistration link = limit.Register(given.Cancel);
            return await stretches.MoveNextAsync();
        }
    }

    // S3's code and listings do not pass through the inquiry's store, so they get their limit here.
    private static async Task<T> WithinPatienceAsync<T>(
        Inquiry inquiry,
        PoolInfo pool,
        Func<CancellationToken, Task<T>> read
    )
    {
        using var patience = new CancellationTokenSource(s_patience, inquiry.Context.Time);
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(inquiry.Cancellation, patience.Token);
        try
        {
            return await read(limit.Token);
        }
        catch (OperationCanceledException) when (!inquiry.Cancellation.IsCancellationRequested)
        {
            throw new SilentPoolException(pool.Name);
        }
    }
}
