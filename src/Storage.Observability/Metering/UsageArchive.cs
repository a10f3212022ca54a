using System.Runtime.CompilerServices;
using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.S3.Users;

namespace Storage.Observability;

/// <summary>
/// Hourly records, from the gateways' ledgers and a census. A count in a record is the larger of the bucket's and the
/// ledger's, never their sum: so closing an hour may be interrupted, repeated, or done by two at once.
/// </summary>
/// <param name="client">Has a map.</param>
/// <param name="s3">Buckets.</param>
/// <param name="census">Tells what volumes and buckets take now.</param>
public sealed class UsageArchive(IObjectClient client, OperatorBuckets s3, Func<CancellationToken, Task<Census>> census)
{
    private const int KeptMonths = 13;
    private const int HoursInLedger = 6; // for a gateway that could not write
    private const int MostHoursMadeUp = 31 * 24;

    // A clock that jumps years ahead costs a day of records an hour, not all of them.
    private const int MostRemovedAtOnce = 24;

    private readonly UsageBucket _bucket = new(s3, client.Map!.Fsid);
    private Census? _sizes;

    /// <summary>Decides whose ledgers are left out. What they hold is entered when an hour is next closed.</summary>
    public BilledPools Pools { get; init; } = new(new VolumeStore(client, TimeProvider.System, new Random()));

    /// <summary>Writes the records of all hours that are over, and removes those older than 13 months.</summary>
    public async Task CloseAsync(DateTimeOffset now, CancellationToken cancellation)
    {
        long present = UsageKey.HourOf(now);
        await _bucket.CreateAsync(cancellation);
        List<(PoolInfo Pool, UsageRecord Record)> ledger = await ReadLedgersAsync(cancellation);
        ILookup<long, UsageRecord> entered = ledger.ToLookup(entry => entry.Record.Key.Hour, entry => entry.Record);
        SortedSet<long> closed = await _bucket.ListAsync(cancellation);

        // A clock that was ahead has closed hours that had not come, with the sizes of that day. Each of them gets its
        // real sizes when it ends, and keeps its counts.
        long[] early = closed.Max >= present && closed.Contains(present - 1) ? [present - 1] : [];
        foreach (long hour in OpenHours(closed, entered, present).Union(early).Where(hour => hour < present))
        {
            List<UsageRecord> known = await KnownAsync(hour, closed, now, cancellation),
                all = known;
            if (early.Contains(hour))
            {
                all = Merge(
                    await KnownAsync(hour, [], now, cancellation),
                    known.Where(old => old.Counts != default).Select(old => new UsageRecord(old.Key, old.Counts))
                );
            }

            all = Merge(all, entered[hour]);
            if (!closed.Contains(hour) || !all.SequenceEqual(known))
            {
                await _bucket.WriteAsync(hour, all, cancellation);
            }
        }

        foreach (
            PoolInfo pool in ledger
                .Where(entry => entry.Record.Key.Hour < present - HoursInLedger)
                .Select(entry => entry.Pool)
                .DistinctBy(pool => pool.Id)
        )
        {
            await Pools.TryAsync<PoolInfo>(pool, async through =>
            {
                await UsageLedger.ForgetAsync(through.Client, pool.Id, present - HoursInLedger, cancellation);
                return pool;
            });
        }

        long oldest = UsageKey.HourOf(
            new DateTimeOffset(now.Year, now.Month, 1, 0, 0, 0, default).AddMonths(-KeptMonths)
        );
        foreach (long hour in closed.TakeWhile(hour => hour < oldest).Take(MostRemovedAtOnce))
        {
            await _bucket.RemoveAsync(hour, cancellation);
        }
    }

    /// <summary>The records from one time up to another, with the running hour so far.</summary>
    internal async IAsyncEnumerable<UsageRecord> ReadAsync(
        DateTimeOffset from,
        DateTimeOffset to,
        DateTimeOffset now,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        // The ledger first: what leaves it meanwhile is in the bucket by then.
        ILookup<long, UsageRecord> entered = (await ReadLedgersAsync(cancellation)).ToLookup(
            entry => entry.Record.Key.Hour,
            entry => entry.Record
        );
        SortedSet<long> closed = await _bucket.ListAsync(cancellation);
        closed.RemoveWhere(hour => hour >= UsageKey.HourOf(now)); // the work of a clock that was ahead
        foreach (
            long hour in closed
                .Union(OpenHours(closed, entered, UsageKey.HourOf(now)))
                .Where(hour => hour >= UsageKey.HourOf(from) && hour < UsageKey.HourOf(to))
                .Order()
        )
        {
            foreach (UsageRecord record in Merge(await KnownAsync(hour, closed, now, cancellation), entered[hour]))
            {
                yield return record;
            }
        }
    }

    // Those since the last one that was closed, and those of which gateways still tell.
    private static IEnumerable<long> OpenHours(SortedSet<long> closed, ILookup<long, UsageRecord> entered, long present)
    {
        long first = Math.Max(present - MostHoursMadeUp, closed.LastOrDefault(hour => hour < present, present - 3) + 1);
        return Enumerable.Sequence(first, present, 1).Union(entered.Select(hour => hour.Key)).Order();
    }

    private static List<UsageRecord> Merge(List<UsageRecord> known, IEnumerable<UsageRecord> entered)
    {
        // A monitor of release 1.4 drops the tenure when it closes an hour, but it has taken the counts.
        HashSet<UsageKey> keys = [.. known.Select(record => record.Key)];
        IEnumerable<UsageRecord> matched = entered
            .Select(record =>
                !keys.Contains(record.Key) && record.Key with { Tenure = null } is var plain && keys.Contains(plain)
                    ? record with
                    {
                        Key = plain,
                    }
                    : record
            )
            .GroupBy(record => record.Key, (_, same) => same.Aggregate((one, other) => one.Plus(other)));
        return
        [
            .. known
                .Concat(matched)
                .GroupBy(
                    record => record.Key,
                    (_, same) =>
                        same.Aggregate((one, other) => one with { Counts = one.Counts.With(other.Counts, Math.Max) })
                ),
        ];
    }

    private async Task<List<UsageRecord>> KnownAsync(
        long hour,
        SortedSet<long> closed,
        DateTimeOffset now,
        CancellationToken cancellation
    ) =>
        closed.Contains(hour)
            ? await _bucket.ReadAsync(hour, cancellation)
            :
            [
                .. (_sizes ??= await census(cancellation))
                    .SpaceIn(hour, now)
                    .Where(record => record.Key.Owner != UsageBucket.Owner),
            ];

    private async Task<List<(PoolInfo Pool, UsageRecord Record)>> ReadLedgersAsync(CancellationToken cancellation)
    {
        var all = new List<(PoolInfo, UsageRecord)>();
        foreach (
            PoolInfo pool in BilledPools.In(client.Map!).Union(client.Map!.Pools.Where(pool => pool.Id == s3.IndexPool))
        )
        {
            all.AddRange(await Pools.TryAsync(pool, ReadLedgerAsync) ?? []);

            // A list, so that a foreign key is met in here.
            async Task<List<(PoolInfo, UsageRecord)>?> ReadLedgerAsync(VolumeStore through) =>
                (await UsageLedger.ReadAsync(through.Client, pool.Id, cancellation))
                    .Select(entry => (pool, new UsageRecord(entry.Key, entry.Value)))
                    .ToList();
        }

        return all;
    }
}
