using Storage.Block;
using Storage.Client;
using Storage.Contracts;
using Storage.S3Client.Credentials;

namespace Storage.Services;

/// <summary>The scratch data of one run of a benchmark, in one pool at a time. Used on the client's loop.</summary>
public sealed class BenchScratch
{
    private readonly ClusterServices _services;
    private readonly S3Context _s3;
    private readonly Action<string> _warn;
    private Entry? _entry;

    internal BenchScratch(ClusterServices services, S3Context s3, Action<string> warn) =>
        (_services, _s3, _warn) = (services, s3, warn);

    /// <summary>The name of the run, of its S3 user and of its bucket.</summary>
    public string Name => BenchNames.RunOf(Context.Client.ClientId);

    private ServiceContext Context => _services.Context;

    /// <summary>Creates empty volumes. No step is cancelled half-way, so <see cref="RemoveAsync"/> finds all.</summary>
    public async Task<IReadOnlyList<VolumeName>> CreateVolumesAsync(
        string pool,
        BenchPlan plan,
        CancellationToken cancellation
    )
    {
        await EnterAsync(pool, cancellation);
        VolumeName[] names = [.. Enumerable.Range(0, plan.Jobs).Select(job => BenchNames.VolumeOf(pool, Name, job))];
        foreach (VolumeName name in names)
        {
            cancellation.ThrowIfCancellationRequested();

            // The note keeps it out of its pool's mirrors. Schedules and backups know it by its name.
            var request = new CreateVolumeRequest
            {
                Volume = name.ToString(),
                Size = plan.Size,
                Exclusive = true,
                Metadata = { ["mirror"] = "off" },
            };
            await _services.Volumes.CreateAsync(request, Caller.Self, CancellationToken.None);
        }

        return names;
    }

    /// <summary>Creates a user and its empty bucket, in the same way.</summary>
    /// <param name="pool">The pool for the bucket's data; null for the usual one.</param>
    /// <param name="cancellation">Gives up before the first step.</param>
    /// <returns>The user's keys.</returns>
    public async Task<StoreKeys> CreateBucketAsync(string? pool, CancellationToken cancellation)
    {
        await EnterAsync(_s3.Options.IndexPool, cancellation);
        S3UserInfo user = await _services.S3Users.CreateAsync(
            new CreateS3UserRequest { Id = Name, Exclusive = true },
            Caller.Self,
            CancellationToken.None
        );
        var bucket = new CreateBucketRequest
        {
            Bucket = Name,
            Owner = Name,
            Pool = pool ?? "",
        };
        await _services.Buckets.CreateAsync(bucket, Caller.Self, CancellationToken.None);
        return new StoreKeys(user.AccessKey, user.SecretKey);
    }

    /// <summary>Removes for good what was created last, also if that has failed half-way.</summary>
    public async Task RemoveAsync()
    {
        if (_entry is not { } entry)
        {
            return;
        }

        _entry = null;
        try
        {
            await _services.Bench.Leftovers.RemoveDataAsync(entry.Pool, Name, CancellationToken.None);
        }
        finally
        {
            // A beat that came after the entry's removal would enter the run again.
            entry.Ended.SetResult();
            await entry.Beating;
        }

        await new BenchLedger(Context.Client, entry.Pool.Id).ForgetAsync(Name, CancellationToken.None);
    }

    private async Task EnterAsync(string name, CancellationToken cancellation)
    {
        cancellation.ThrowIfCancellationRequested();
        Cluster.ClusterMap map = await Context.Client.WaitForMapAsync(Cluster.Epoch.None, cancellation);
        Cluster.PoolInfo pool = map.FindPool(name)
            ?? throw new ServiceException(ErrorCode.NotFound, $"there is no pool {name}; see 'storage pool ls'.");
        var ledger = new BenchLedger(Context.Client, pool.Id);
        await ledger.BeatAsync(Name, 0, CancellationToken.None);
        var ended = new TaskCompletionSource();
        _entry = new Entry(pool, ended, BeatAsync(ledger, ended.Task));
    }

    private async Task BeatAsync(BenchLedger ledger, Task ended)
    {
        for (long beat = 1; ; beat++)
        {
            await Task.WhenAny(ended, Task.Delay(BenchLedger.BeatInterval, Context.Time));
            if (ended.IsCompleted)
            {
                return;
            }

            try
            {
                await ledger.BeatAsync(Name, beat, CancellationToken.None);
            }
            catch (ObjectOperationException e)
            {
                _warn($"the benchmark cannot note that it is alive: {e.Message}");
            }
        }
    }

    private sealed record Entry(Cluster.PoolInfo Pool, TaskCompletionSource Ended, Task Beating);
}
