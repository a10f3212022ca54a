using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.S3.Users;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>What a search for the scratch data of other runs has found.</summary>
/// <param name="Removed">The dead runs whose data is gone now.</param>
/// <param name="Running">The runs that are alive.</param>
/// <param name="Problems">A sentence for each pool that was not searched, and each run that was not removed.</param>
public sealed record BenchSweep(List<string> Removed, List<string> Running, List<string> Problems);

/// <summary>Removes the scratch data of benchmarks. It touches only what is named after a run in a
/// <see cref="BenchLedger"/>. A run counts as dead if no monitor has its client, and its number in the ledger stands
/// still. Either sign alone would also fit a run that is changing its monitor, or whose OSD hangs. No time of day is
/// compared.</summary>
public sealed class BenchLeftovers
{
    private const int ObjectsAtOnce = 64;
    private static readonly TimeSpan s_silence = 4 * BenchLedger.BeatInterval;
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(10);

    private readonly ClusterServices _services;
    private readonly S3Context _s3;

    internal BenchLeftovers(ClusterServices services, S3Context s3) => (_services, _s3) = (services, s3);

    private ServiceContext Context => _services.Context;

    /// <summary>Removes the data of dead runs from all pools that this identity may write to. A pool that is down, or
    /// a run that cannot be removed, does not stop the others.</summary>
    /// <param name="listSessions">Gives the names of all who are connected to a monitor.</param>
    /// <param name="cancellation">Gives up; a later call goes on.</param>
    public async Task<BenchSweep> SweepAsync(
        Func<Task<IEnumerable<string>>> listSessions,
        CancellationToken cancellation
    )
    {
        ClusterMap map = await Context.Client.WaitForMapAsync(Epoch.None, cancellation);
        Capabilities rights = Context.Identity?.RightsIn(map) ?? Capabilities.Everything;
        var sweep = new BenchSweep([], [], []);
        PoolInfo[] pools =
        [
            .. map.VisiblePools.Where(pool =>
                IsIndex(pool) || !ProtectedPools.IsReserved(map, pool.Name, pool.Application)
            ),
        ];
        PoolInfo[] writable = Array.FindAll(pools, pool => rights.In(pool) == Access.All);
        if (pools.Length > 0 && writable.Length == 0)
        {
            sweep.Problems.Add("no pool was searched for leftovers: that needs 'volumes rw' for it, or 's3 rw'");
        }

        await Task.WhenAll(
            writable.Select(pool =>
                TryAsync($"pool {pool.Name} was not searched for leftovers", () => SweepOneAsync(pool))
            )
        );
        return sweep;

        async Task SweepOneAsync(PoolInfo pool)
        {
            var ledger = new BenchLedger(Context.Client, pool.Id);
            Dictionary<string, string> runs = await ReadAsync(ledger);
            if (runs.Count == 0)
            {
                // A run may have been killed between its last two steps.
                await ledger.RemoveIfEmptyAsync(cancellation).WaitAsync(s_patience, Context.Time, cancellation);
                return;
            }

            string[] absent = await FindAbsentAsync(runs.Keys);
            if (absent.Length > 0)
            {
                await Task.Delay(s_silence, Context.Time, cancellation);
                Dictionary<string, string> before = runs;
                runs = await ReadAsync(ledger);
                absent = await FindAbsentAsync(absent.Where(run => runs.GetValueOrDefault(run) == before[run]));
            }

            sweep.Running.AddRange(runs.Keys.Except(absent));
            foreach (string run in absent)
            {
                await TryAsync($"the scratch data of {run} was not removed", async () =>
                {
                    await RemoveDataAsync(pool, run, cancellation);
                    await ledger.ForgetAsync(run, cancellation);
                    sweep.Removed.Add(run);
                });
            }
        }

        Task<Dictionary<string, string>> ReadAsync(BenchLedger ledger) =>
            ledger.ReadAsync(cancellation).WaitAsync(s_patience, Context.Time, cancellation);

        async Task<string[]> FindAbsentAsync(IEnumerable<string> runs)
        {
            HashSet<string> connected = runs.Any() ? [.. await listSessions()] : [];
            return [.. runs.Where(run => !connected.Contains(BenchNames.SessionOf(run)))];
        }

        async Task TryAsync(string otherwise, Func<Task> work)
        {
            try
            {
                await work();
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested && Failures.Describe(e) is { } why)
            {
                sweep.Problems.Add($"{otherwise}: {why}");
            }
        }
    }

    /// <summary>Removes whatever a run has made in a pool. It may be repeated.</summary>
    internal async Task RemoveDataAsync(PoolInfo pool, string run, CancellationToken cancellation)
    {
        if (IsIndex(pool))
        {
            await _s3.RunAsync(Caller.Self, () => RemoveBucketAsync(run, cancellation), cancellation);
            return;
        }

        IReadOnlyList<VolumeName> names = await Context.Store.Listing.ListBeginningWithAsync(
            pool.Name,
            run + "-",
            cancellation
        );

        // A run creates its volumes in the order of their numbers, and may have been killed inside the next one.
        VolumeName next = BenchNames.VolumeOf(pool.Name, run, names.Count(BenchNames.IsVolume));
        await Context.Store.Creation.RemoveBegunAsync(pool, next, cancellation);
        await Task.WhenAll(names.Where(BenchNames.IsVolume).Select(name => RemoveVolumeAsync(name, cancellation)));
    }

    private bool IsIndex(PoolInfo pool) => pool.Name == _s3.Options.IndexPool;

    private async Task RemoveVolumeAsync(VolumeName name, CancellationToken cancellation)
    {
        // A killed run still holds the lock, and the removal would wait until it has seen that itself. A volume that
        // somebody has attached is left to the removal, which refuses it.
        if (await Context.Store.GetAsync(name, cancellation).OrNullAsync() is { IsRemoving: false, Openers.All: [] })
        {
            await Context.Store.BreakLockAsync(name, cancellation);
        }

        // The schedules of older gateways may have taken snapshots.
        var request = new RemoveVolumeRequest
        {
            Volume = name.ToString(),
            Now = true,
            WithSnapshots = true,
        };
        await _services.Volumes.RemoveAsync(request, Caller.Self, cancellation);
    }

    private async Task<bool> RemoveBucketAsync(string run, CancellationToken cancellation)
    {
        await S3Context.RemoveAsync(mustExist: false, async () =>
        {
            OwnedBucket bucket = await _s3.Buckets.FindAsync(run, cancellation);

            // Another S3 user who has learnt the name may have taken it first.
            if (bucket.Owner != run)
            {
                return;
            }

            var atOnce = new ParallelOptions
            {
                MaxDegreeOfParallelism = ObjectsAtOnce,
                CancellationToken = cancellation,
            };
            for (string? after = ""; after is not null; )
            {
                (List<ListedObject> objects, after) = await _s3.Buckets.BrowseAsync(bucket, "", after, cancellation);
                await Parallel.ForEachAsync(objects, atOnce, async (one, stop) =>
                    await _s3.Buckets.DestroyAsync(bucket, one.Key, stop)
                );
            }

            await _s3.Buckets.RemoveAsync(bucket, "", cancellation);
        });
        return await _s3.Users.RemoveAsync(run, cancellation);
    }
}
