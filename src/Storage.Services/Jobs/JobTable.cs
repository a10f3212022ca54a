using System.Globalization;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>
/// The jobs of one pool, in the omap of its object <see cref="OperatorObjects.Jobs"/>.
/// A record and the keys that lead to it change in one operation.
/// <code>
/// job/ID                      the JobRecord
/// active/NAMESPACE/SUBJECT    the id of the unfinished job with this subject; all that an idle gateway reads
/// tenant/NAMESPACE/ID         "active", or when the job has ended, in milliseconds since 1970
/// request/HASH                the id of the job that a request id has started or joined
/// failed/NAMESPACE/SUBJECT    the id of the last job with this subject, if it has failed and nobody waited
/// </code>
/// </summary>
internal sealed class JobTable(IObjectClient client, long pool)
{
    public const string ActiveKeys = "active/";
    public const string TenantKeys = "tenant/";
    public const string FailedKeys = "failed/";

    private const string JobKeys = "job/";
    private const string RequestKeys = "request/";
    private const int RemovedAtOnce = 64;

    private readonly RecordObject _records = new(
        client,
        pool,
        OperatorObjects.NameIn(client.Map!, OperatorObjects.Jobs)
    );

    public async ValueTask<StoredJob?> ReadAsync(string id, CancellationToken cancellation) =>
        await _records.ReadAsync(JobKeys + id, cancellation) is { } bytes ? StoredJob.Decode(pool, id, bytes) : null;

    public async ValueTask<List<StoredJob>> ReadAsync(IEnumerable<string> ids, CancellationToken cancellation) =>
        [.. (await _records.ReadAsync(ids.Select(id => JobKeys + id), cancellation)).Select(Decode)];

    /// <summary>Finds the job of a request id.</summary>
    public async ValueTask<StoredJob?> FindRequestAsync(string key, CancellationToken cancellation) =>
        await FollowAsync(RequestKeys + key, mustBeActive: false, cancellation);

    /// <summary>Finds the unfinished job with a subject.</summary>
    public async ValueTask<StoredJob?> FindActiveAsync(string tenant, string subject, CancellationToken cancellation) =>
        await FollowAsync($"{ActiveKeys}{tenant}/{subject}", mustBeActive: true, cancellation);

    /// <summary>Counts the unfinished jobs of a namespace, up to a limit.</summary>
    public async ValueTask<int> CountActiveAsync(string tenant, int most, CancellationToken cancellation) =>
        (await _records.ListAsync($"{ActiveKeys}{tenant}/", cancellation, most)).Count;

    /// <summary>Reads all unfinished jobs.</summary>
    public async ValueTask<List<StoredJob>> ReadActiveAsync(CancellationToken cancellation, ObjectWatch? watch = null)
    {
        List<(string Key, string Id)> index = await ListIndexAsync(ActiveKeys, "", int.MaxValue, cancellation, watch);
        List<StoredJob> jobs = await ReadAsync(index.Select(entry => entry.Id).Distinct(), cancellation);
        jobs.RemoveAll(job => job.Job.Done);
        await UnlinkOthersAsync(index, jobs, cancellation);
        return jobs;
    }

    /// <summary>Lists a part of the keys that lead to jobs.</summary>
    public async ValueTask<List<(string Key, string Id)>> ListIndexAsync(
        string prefix,
        string after,
        int most,
        CancellationToken cancellation,
        ObjectWatch? watch = null
    )
    {
        bool endsWithId = prefix.StartsWith(TenantKeys, StringComparison.Ordinal);
        return
        [
            .. (await _records.ListAsync(prefix, cancellation, most, after, watch)).Select(entry =>
                (entry.Key, endsWithId ? LastPartOf(entry.Key) : Encoding.UTF8.GetString(entry.Value))
            ),
        ];
    }

    /// <summary>Reads the last day's failures that nobody has waited for, and dismisses older ones.</summary>
    public async ValueTask<List<StoredJob>> ReadFailedAsync(
        DateTimeOffset now,
        int most,
        CancellationToken cancellation
    )
    {
        List<(string Key, string Id)> index = await ListIndexAsync(FailedKeys, "", most, cancellation);
        List<StoredJob> jobs = await ReadAsync(index.Select(entry => entry.Id), cancellation);
        jobs.RemoveAll(job => AgeOf(job.Record.EndedUnixMilliseconds, now) > TimeSpan.MillisecondsPerDay);
        await UnlinkOthersAsync(index, jobs, cancellation);
        return jobs;
    }

    /// <summary>Adds a job. False if its subject or its request id has one.</summary>
    public ValueTask<bool> TryAddAsync(StoredJob job, CancellationToken cancellation)
    {
        RecordChanges changes = new RecordChanges()
            .Expect(JobKeys + job.Id, null)
            .Expect(KeyOf(ActiveKeys, job), null)
            .Set(KeyOf(ActiveKeys, job), job.Id)
            .Set(TenantKeyOf(job), "active")
            .Set(JobKeys + job.Id, job.Bytes);
        return _records.TryChangeAsync(LinkRequests(changes, [], job), cancellation);
    }

    /// <summary>Changes an unfinished job. False if its record is not as it was read.</summary>
    /// <param name="before">What was read.</param>
    /// <param name="after">The new record.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="alarms">Health is to report the job, which ends with this change.</param>
    public ValueTask<bool> TryReplaceAsync(
        StoredJob before,
        StoredJob after,
        CancellationToken cancellation,
        bool alarms = false
    )
    {
        RecordChanges changes = new RecordChanges()
            .Expect(JobKeys + before.Id, before.Bytes)
            .Set(JobKeys + before.Id, after.Bytes);
        if (after.Job.Done)
        {
            changes
                .Remove(KeyOf(ActiveKeys, after))
                .Set(TenantKeyOf(after), after.Record.EndedUnixMilliseconds.ToString(CultureInfo.InvariantCulture));
            _ = alarms ? changes.Set(KeyOf(FailedKeys, after), after.Id) : changes.Remove(KeyOf(FailedKeys, after));
        }

        return _records.TryChangeAsync(LinkRequests(changes, before.Record.RequestKeys, after), cancellation);
    }

    /// <summary>Removes a job. False if its record is not as it was read.</summary>
    public async ValueTask<bool> TryRemoveAsync(StoredJob job, CancellationToken cancellation)
    {
        RecordChanges changes = new RecordChanges()
            .Expect(JobKeys + job.Id, job.Bytes)
            .Remove(JobKeys + job.Id)
            .Remove(TenantKeyOf(job));
        if (!job.Job.Done)
        {
            changes.Remove(KeyOf(ActiveKeys, job));
        }
        else if (job.Job.State == JobStates.Failed)
        {
            await DismissAsync(job, cancellation);
        }

        foreach (string key in job.Record.RequestKeys)
        {
            changes.Remove(RequestKeys + key);
        }

        return await _records.TryChangeAsync(changes, cancellation);
    }

    /// <summary>Ends health's report of a job that has failed.</summary>
    public ValueTask DismissAsync(StoredJob job, CancellationToken cancellation) =>
        UnlinkAsync(KeyOf(FailedKeys, job), job.Id, cancellation);

    /// <summary>Removes the oldest ended jobs of a namespace that has more than it may keep.</summary>
    public async ValueTask TrimAsync(
        string tenant,
        DateTimeOffset now,
        JobOptions limits,
        CancellationToken cancellation
    )
    {
        double young = limits.ShortestRetention.TotalMilliseconds;
        IEnumerable<string> surplus = (await _records.ListAsync($"{TenantKeys}{tenant}/", cancellation))
            .Select(entry =>
                (entry.Key, Ended: long.TryParse(entry.Value, CultureInfo.InvariantCulture, out long time) ? time : 0)
            )
            .Where(entry => entry.Ended != 0)
            .OrderBy(entry => AgeOf(entry.Ended, now))
            .Where((entry, newer) => newer >= limits.MostEndedPerTenant * (AgeOf(entry.Ended, now) < young ? 16 : 1))
            .Select(entry => LastPartOf(entry.Key));
        foreach (StoredJob job in await ReadAsync(surplus.TakeLast(RemovedAtOnce), cancellation))
        {
            await TryRemoveAsync(job, cancellation);
        }
    }

    /// <summary>Removes the jobs that have ended longer ago than a time. It reads the oldest jobs only.</summary>
    public async ValueTask ExpireAsync(DateTimeOffset now, TimeSpan retention, CancellationToken cancellation)
    {
        bool IsOld(StoredJob job) => AgeOf(job.Record.EndedUnixMilliseconds, now) > retention.TotalMilliseconds;
        for (string after = ""; await _records.ListAsync(JobKeys, cancellation, RemovedAtOnce, after) is [_, ..] page; )
        {
            StoredJob[] ended = [.. page.Select(Decode).Where(job => job.Job.Done)];
            foreach (StoredJob job in ended.Where(IsOld))
            {
                await TryRemoveAsync(job, cancellation);
            }

            if (!ended.All(IsOld))
            {
                return;
            }

            after = page[^1].Key;
        }
    }

    // In milliseconds. A job that a wrong clock has dated far ahead counts as old, or it would outlast all others.
    private static long AgeOf(long ended, DateTimeOffset now) =>
        now.ToUnixTimeMilliseconds() - ended is var age && age < -TimeSpan.MillisecondsPerDay ? long.MaxValue : age;

    private static string KeyOf(string prefix, StoredJob job) => $"{prefix}{job.Tenant}/{job.Record.Subject}";

    private static string TenantKeyOf(StoredJob job) => $"{TenantKeys}{job.Tenant}/{job.Id}";

    private static string LastPartOf(string key) => key[(key.LastIndexOf('/') + 1)..];

    private static RecordChanges LinkRequests(RecordChanges changes, IList<string> before, StoredJob after)
    {
        foreach (string key in after.Record.RequestKeys.Except(before))
        {
            changes.Expect(RequestKeys + key, null).Set(RequestKeys + key, after.Id);
        }

        foreach (string key in before.Except(after.Record.RequestKeys))
        {
            changes.Remove(RequestKeys + key);
        }

        return changes;
    }

    private StoredJob Decode((string Key, byte[] Value) entry) =>
        StoredJob.Decode(pool, entry.Key[JobKeys.Length..], entry.Value);

    private async ValueTask<StoredJob?> FollowAsync(string key, bool mustBeActive, CancellationToken cancellation)
    {
        if (await _records.ReadAsync(key, cancellation) is not { } value)
        {
            return null;
        }

        string id = Encoding.UTF8.GetString(value);
        if (await ReadAsync(id, cancellation) is { } job && !(mustBeActive && job.Job.Done))
        {
            return job;
        }

        await UnlinkAsync(key, id, cancellation);
        return null;
    }

    private async ValueTask UnlinkOthersAsync(
        List<(string Key, string Id)> index,
        List<StoredJob> kept,
        CancellationToken cancellation
    )
    {
        foreach ((string key, string id) in index.ExceptBy(kept.Select(job => job.Id), entry => entry.Id))
        {
            await UnlinkAsync(key, id, cancellation);
        }
    }

    // The key of a job that has just ended is gone already. That of a damaged record would stay for ever.
    private async ValueTask UnlinkAsync(string key, string id, CancellationToken cancellation) =>
        await _records.TryChangeAsync(
            new RecordChanges().Expect(key, Encoding.UTF8.GetBytes(id)).Remove(key),
            cancellation
        );
}
