using System.Globalization;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Contracts.Records;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Takes the snapshot of one due time, and removes those of the same schedule that no rule keeps. A snapshot
/// is named <c>SCHEDULE-DUETIME-TAG</c>. So a repeat finds its own work, and the tag tells the schedule's snapshots
/// from all others.</summary>
/// <param name="context">The process, with a store that can be fenced.</param>
/// <param name="name">The schedule's name within its namespace.</param>
/// <param name="record">The schedule, which gets the errors of the removals.</param>
/// <param name="freezer">Freezes guests; null if the schedule does not.</param>
/// <param name="unfrozen">Counts the freezes that fail.</param>
internal sealed class ScheduledSnapshots(
    ServiceContext context,
    string name,
    ScheduleRecord record,
    GuestFreezer? freezer,
    UnfrozenVolumes unfrozen
)
{
    private const string TimeFormat = "yyyyMMdd'T'HHmmss'Z'";

    // The time in the name of this run's snapshot.
    private DateTimeOffset _time = DateTimeOffset.FromUnixTimeMilliseconds(record.Due);

    /// <summary>The name of this run's snapshot.</summary>
    public string Wanted => $"{name}-{_time.ToString(TimeFormat, CultureInfo.InvariantCulture)}-{record.Tag}";

    /// <summary>Acts for a volume whose rights were checked, and with a freeze for the other disks of its guest.
    /// </summary>
    /// <returns>The volumes that have the snapshot.</returns>
    public async Task<List<VolumeInfo>> RunAsync(VolumeInfo volume, CancellationToken cancellation)
    {
        VolumeStore store = context.Store;
        PassOverEarlierRuns(SnapshotsOf(volume));
        List<VolumeInfo> disks = [volume];
        if (freezer is not null)
        {
            List<MarkedSnapshot> taken = await freezer.TakeOnceAsync(volume, Wanted, PruneDiskAsync, cancellation);
            taken.ForEach(Note);
            disks = [.. taken.Select(one => one.Part)];
        }
        else if (volume.Snapshots.Find(Wanted) is not { State: SnapshotState.Ready })
        {
            await (VolumeGuards.IsAtSnapshotLimit(volume) ? PruneDiskAsync(volume) : Task.CompletedTask);
            await store.Snapshots.CreateSnapshotAsync(volume.Name with { Snapshot = Wanted }, volume.Id, cancellation);
        }

        foreach (VolumeInfo disk in disks)
        {
            await PruneDiskAsync(await store.Headers.RereadAsync(disk, cancellation));
        }

        return disks;

        Task PruneDiskAsync(VolumeInfo disk) =>
            PruneAsync(SnapshotsOf(disk), async old =>
                await store.Snapshots.RemoveSnapshotAsync(
                    await store.Headers.RereadAsync(disk, cancellation),
                    old,
                    cancellation
                )
            );
        static IEnumerable<(string, bool)> SnapshotsOf(VolumeInfo info) =>
            info.Snapshots.Visible.Select(snapshot => (snapshot.Name, snapshot.State == SnapshotState.Ready));
    }

    /// <summary>Acts for a group, with a caller's rights.</summary>
    public async Task RunAsync(VolumeName group, Caller caller, CancellationToken cancellation)
    {
        var groups = new GroupService(context);
        VolumeGroup before = await context.Store.Groups.GetGroupAsync(group, cancellation);
        PassOverEarlierRuns(SnapshotsOf(before));
        if ((await context.Store.Groups.ReadGroupAsync(before, cancellation)).Any(VolumeGuards.IsAtSnapshotLimit))
        {
            await PruneAsync(SnapshotsOf(before), RemoveAsync);
        }

        // An earlier try has died before it knew whether its freeze had held.
        if (
            freezer is not null
            && before.Find(Wanted) is { IsWhole: true } left
            && await freezer.FindMarksAsync(await freezer.ReadPartsAsync(left, cancellation), cancellation) is null
        )
        {
            await RemoveAsync(Wanted);
        }

        var request = new CreateGroupSnapshotRequest
        {
            Snapshot = $"{group}@{Wanted}",
            Freeze = record.Schedule.Freeze,
            RequireFreeze = record.Schedule.RequireFreeze,
        };
        foreach (GroupSnapshotMember part in (await groups.CreateSnapshotAsync(request, caller, cancellation)).Members)
        {
            unfrozen.Note(part.Volume, part.Freeze);
        }

        await PruneAsync(SnapshotsOf(await context.Store.Groups.GetGroupAsync(group, cancellation)), RemoveAsync);

        Task RemoveAsync(string old) =>
            groups.RemoveSnapshotAsync(new() { Snapshot = $"{group}@{old}" }, caller, cancellation);
        static IEnumerable<(string, bool)> SnapshotsOf(VolumeGroup of) =>
            of.Snapshots.Select(snapshot => (snapshot.Name, snapshot.IsWhole));
    }

    private void Note(MarkedSnapshot taken) => unfrozen.Note(taken.Part.Name.ToString(), taken.Result);

    // A clock that was ahead may have given this run's name to an old snapshot, which must not pass for this run's.
    // The name then moves on by seconds. An earlier try of this run has left the last of the schedule's snapshots.
    private void PassOverEarlierRuns(IEnumerable<(string Name, bool IsWhole)> snapshots)
    {
        string[] own = [.. snapshots.Select(snapshot => snapshot.Name).Where(one => TimeOf(one) is not null)];
        while (
            own.Contains(Wanted) && (own[^1] != Wanted || (record.Tries == 0 && record.Schedule.LastSnapshot == Wanted))
        )
        {
            _time += TimeSpan.FromSeconds(1);
        }
    }

    // An unfinished snapshot of an earlier run takes the place of no whole one. This run's snapshot counts even if it
    // is yet to be taken, so that making room for it removes only what would go afterwards anyway.
    private async Task PruneAsync(IEnumerable<(string Name, bool IsWhole)> snapshots, Func<string, Task> remove)
    {
        (string Name, bool IsWhole)[] own =
        [
            .. snapshots.Where(snapshot => TimeOf(snapshot.Name) <= _time && snapshot.Name != Wanted),
            (Wanted, true),
        ];
        IReadOnlyList<string> expired = BackupMessages
            .RulesOf(record.Schedule.Keep)
            .FindExpired([.. own.Where(one => one.IsWhole).Select(one => one.Name)], one => TimeOf(one)!.Value);
        foreach (string old in own.Where(one => !one.IsWhole).Select(one => one.Name).Concat(expired))
        {
            if (context.Time.Judge().Doubt is { } doubt)
            {
                record.Schedule.Error = $"no old snapshot was removed: {doubt}";
                return;
            }

            try
            {
                await remove(old);
            }
            catch (IOException e) when (e is VolumeException or ServiceException)
            {
                // Somebody may have it open. The run has its snapshot, and the next one tries again.
                record.Schedule.Error = $"snapshot {old} was not removed: {ServiceException.CodeOf(e)}";
            }
        }
    }

    // Null for a snapshot that this schedule has not made.
    private DateTimeOffset? TimeOf(string snapshot) =>
        snapshot.StartsWith(name + "-", StringComparison.Ordinal)
        && snapshot[(name.Length + 1)..].Split('-') is [string text, string tag]
        && tag == record.Tag
        && DateTimeOffset.TryParseExact(
            text,
            TimeFormat,
            CultureInfo.InvariantCulture,
            DateTimeStyles.AssumeUniversal,
            out DateTimeOffset time
        )
            ? time
            : null;
}
