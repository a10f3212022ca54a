using System.Globalization;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>
/// The schedules of one pool, in the omap of its object <see cref="OperatorObjects.Schedules"/>. Gateways and monitors
/// read only the beginnings of the four lists that are sorted by time, so schedules that are not due cost nothing.
/// <code>
/// schedule/NAMESPACE/NAME        the ScheduleRecord
/// due/TIME/NAMESPACE/NAME        when a gateway is to act next; TIME has 12 hexadecimal digits
/// missed/TIME/NAMESPACE/NAME     from when health reports a run that fails
/// latest/TIME/NAMESPACE/NAME     about when it was written, counted backwards; shows the work of wrong clocks
/// unfrozen/TIME/NAMESPACE/NAME   a freeze has failed in its last run; TIME is 0
/// count/NAMESPACE                the number of its schedules
/// covered/…                      see CoverTable
/// </code>
/// </summary>
internal sealed class ScheduleTable(IObjectClient client, long pool)
{
    public const string ScheduleKeys = "schedule/";

    private const string DueKeys = "due/";
    private const string MissedKeys = "missed/";
    private const string LatestKeys = "latest/";
    private const string UnfrozenKeys = "unfrozen/";
    private const string CountKeys = "count/";
    private const int TimeDigits = 12;
    private const long EndOfTime = 1L << 47;
    private static readonly byte[] s_present = [1];

    private readonly RecordObject _records = new(
        client,
        pool,
        OperatorObjects.NameIn(client.Map!, OperatorObjects.Schedules)
    );

    public async ValueTask<StoredSchedule?> ReadAsync(string key, CancellationToken cancellation) =>
        await _records.ReadAsync(ScheduleKeys + key, cancellation) is { } bytes
            ? StoredSchedule.Decode(key, bytes)
            : null;

    /// <summary>Lists a part of <see cref="ScheduleKeys"/>.</summary>
    public async ValueTask<List<StoredSchedule>> ListAsync(
        string prefix,
        string after,
        int most,
        CancellationToken cancellation
    ) => [.. (await _records.ListAsync(prefix, cancellation, most, after)).Select(Decode)];

    /// <summary>Reads the schedules for which a gateway is to act by a time, the longest overdue first.</summary>
    public ValueTask<List<StoredSchedule>> ReadDueAsync(DateTimeOffset by, int most, CancellationToken cancellation) =>
        ReadByTimeAsync(DueKeys, by.ToUnixTimeMilliseconds(), most, cancellation);

    /// <summary>Reads from when <see cref="ReadDueAsync"/> has work, in milliseconds since 1970.</summary>
    public async ValueTask<long> ReadFirstDueAsync(ObjectWatch watch, CancellationToken cancellation) =>
        await ReadFirstTimeAsync(DueKeys, watch, cancellation) ?? long.MaxValue;

    /// <summary>Reads before when <see cref="ReadAheadAsync"/> has work, in milliseconds since 1970.</summary>
    public async ValueTask<long> ReadLatestAsync(CancellationToken cancellation) =>
        EndOfTime - await ReadFirstTimeAsync(LatestKeys, null, cancellation) ?? 0;

    /// <summary>Reads the schedules whose runs have been failing for too long by a time.</summary>
    public ValueTask<List<StoredSchedule>> ReadFailingAsync(
        DateTimeOffset by,
        int most,
        CancellationToken cancellation
    ) => ReadByTimeAsync(MissedKeys, by.ToUnixTimeMilliseconds(), most, cancellation);

    /// <summary>Reads the schedules in whose last run a freeze has failed.</summary>
    public ValueTask<List<StoredSchedule>> ReadUnfrozenAsync(int most, CancellationToken cancellation) =>
        ReadByTimeAsync(UnfrozenKeys, 0, most, cancellation);

    /// <summary>Reads the schedules that were written by a clock which showed more than a time.</summary>
    public ValueTask<List<StoredSchedule>> ReadAheadAsync(
        DateTimeOffset of,
        int most,
        CancellationToken cancellation
    ) => ReadByTimeAsync(LatestKeys, EndOfTime - of.ToUnixTimeMilliseconds() - 1, most, cancellation);

    /// <summary>Counts the schedules of a namespace.</summary>
    public async ValueTask<int> CountAsync(string tenant, CancellationToken cancellation) =>
        CountOf(await _records.ReadAsync(CountKeys + tenant, cancellation));

    /// <summary>Adds a schedule (nothing before), changes it, or removes it (nothing after).</summary>
    /// <param name="before">The schedule as it was read.</param>
    /// <param name="after">What it becomes.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <param name="isMeantToEnd">Its owner wants its protection to end, so health is not to miss it.</param>
    /// <returns>False if somebody else has changed the record, or added or removed one, meanwhile.</returns>
    public async ValueTask<bool> TryReplaceAsync(
        StoredSchedule? before,
        StoredSchedule? after,
        CancellationToken cancellation,
        bool isMeantToEnd = false
    )
    {
        StoredSchedule either = (before ?? after)!;
        RecordChanges changes = new RecordChanges().Expect(ScheduleKeys + either.Key, before?.Bytes);
        if (before is null || after is null)
        {
            byte[]? count = await _records.ReadAsync(CountKeys + either.Tenant, cancellation);
            int next = Math.Max(0, CountOf(count) + (before is null ? 1 : -1));
            changes
                .Expect(CountKeys + either.Tenant, count)
                .Set(CountKeys + either.Tenant, next.ToString(CultureInfo.InvariantCulture));
        }

        if (isMeantToEnd && before is not null)
        {
            changes.RemoveAll(CoverTable.KeysOf(before));
        }

        foreach (string key in TimeKeysOf(before))
        {
            changes.Remove(key);
        }

        foreach (string key in TimeKeysOf(after))
        {
            changes.Set(key, s_present);
        }

        _ = after is null
            ? changes.Remove(ScheduleKeys + either.Key)
            : changes.Set(ScheduleKeys + either.Key, after.Bytes);
        return await _records.TryChangeAsync(changes, cancellation);
    }

    private static int CountOf(byte[]? value) =>
        int.TryParse(Encoding.UTF8.GetString(value ?? []), CultureInfo.InvariantCulture, out int count) ? count : 0;

    private static string TimeKey(string prefix, long time, string key) =>
        string.Create(CultureInfo.InvariantCulture, $"{prefix}{time:x12}/{key}");

    // A damaged record stays in the list of health, under time 0.
    private static string[] TimeKeysOf(StoredSchedule? schedule) =>
        schedule switch
        {
            null => [],
            { IsDamaged: true } => [TimeKey(MissedKeys, 0, schedule.Key)],
            { Record: var record } =>
            [
                TimeKey(DueKeys, record.ActAt, schedule.Key),
                TimeKey(LatestKeys, EndOfTime - schedule.WrittenAfter, schedule.Key),
                .. record.MissedFrom == 0 ? [] : (string[])[TimeKey(MissedKeys, record.MissedFrom, schedule.Key)],
                .. record is { Schedule: { HasNotFrozen: true, HasPausedSince: false }, IsPaused: false }
                    ? [TimeKey(UnfrozenKeys, 0, schedule.Key)]
                    : (string[])[],
            ],
        };

    private static StoredSchedule Decode((string Key, byte[] Value) entry) =>
        StoredSchedule.Decode(entry.Key[ScheduleKeys.Length..], entry.Value);

    private async ValueTask<long?> ReadFirstTimeAsync(
        string prefix,
        ObjectWatch? watch,
        CancellationToken cancellation
    ) =>
        await _records.ListAsync(prefix, cancellation, most: 1, watch: watch) is not [var first] ? null
        : long.TryParse(first.Key.Split('/')[1], NumberStyles.HexNumber, CultureInfo.InvariantCulture, out long time)
            ? time
        : 0;

    private async ValueTask<List<StoredSchedule>> ReadByTimeAsync(
        string prefix,
        long by,
        int most,
        CancellationToken cancellation
    )
    {
        string end = TimeKey(prefix, by + 1, "");
        (string Entry, string Key)[] index =
        [
            .. (await _records.ListAsync(prefix, cancellation, most))
                .Where(entry => string.CompareOrdinal(entry.Key, end) < 0)
                .Select(entry => (entry.Key, entry.Key[Math.Min(entry.Key.Length, prefix.Length + TimeDigits + 1)..])),
        ];
        Dictionary<string, StoredSchedule> read = (
            await _records.ReadAsync(index.Select(entry => ScheduleKeys + entry.Key).Distinct(), cancellation)
        )
            .Select(Decode)
            .ToDictionary(schedule => schedule.Key);
        var found = new List<StoredSchedule>();
        foreach ((string entry, string key) in index)
        {
            StoredSchedule? schedule = read.GetValueOrDefault(key);
            if (schedule is not null && TimeKeysOf(schedule).Contains(entry))
            {
                found.Add(schedule);
            }
            else
            {
                // Usually the entry went with a change since the listing. That of a damaged record would stay first in
                // the list for ever.
                RecordChanges repair = new RecordChanges().Expect(ScheduleKeys + key, schedule?.Bytes).Remove(entry);
                Array.ForEach(TimeKeysOf(schedule), kept => repair.Set(kept, s_present));
                await _records.TryChangeAsync(repair, cancellation);
            }
        }

        return found;
    }
}
