using Storage.Backup;
using Storage.Block;

namespace Storage.Services;

/// <summary>Finds the backups that show a group's volumes at one instant. The bucket knows no groups: such backups have
/// the same time, and were read from a group's or a guest's snapshot of the same name. Runs on the thread pool.
/// </summary>
internal static class GroupBackups
{
    private const string SnapshotPrefix = "group-";

    /// <summary>Finds the newest whole set, or the newest one not after a time.</summary>
    /// <param name="repository">Where they are.</param>
    /// <param name="text"><c>GROUP</c> or <c>GROUP@TIME</c>.</param>
    /// <param name="members">The group's volumes; at least one.</param>
    /// <param name="access">The caller, who is told of damaged backups.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>A backup for each member, in their order.</returns>
    /// <exception cref="ServiceException">There is no such set.</exception>
    public static async Task<IReadOnlyList<BackupName>> FindAsync(
        Repository repository,
        string text,
        IReadOnlyList<VolumeInfo> members,
        BackupAccess access,
        CancellationToken cancellation
    )
    {
        var listed = new List<ILookup<DateTimeOffset, BackupName>>();
        foreach (VolumeInfo member in members)
        {
            listed.Add((await repository.ListAsync(member.Name.ToString(), cancellation)).ToLookup(one => one.Time));
        }

        (VolumeName group, DateTimeOffset? time) = BackupAccess.ParseBackup(text);
        var moments = await ReadAsync(
            listed[0].Where(same => listed.All(other => other.Contains(same.Key))).SelectMany(same => same)
        );
        if (time is { } until)
        {
            BackupName[] meant = BackupOrder.SelectMeant(moments.Select(one => one.Name), until);
            moments.RemoveAll(one => !meant.Contains(one.Name));
        }

        foreach (
            (BackupName first, VolumeBackup? content) in Enumerable.Reverse(BackupOrder.Sort(moments, access.Horizon))
        )
        {
            var set = new List<BackupName>();
            foreach (ILookup<DateTimeOffset, BackupName> ofMember in listed)
            {
                set.AddRange(
                    (await ReadAsync(ofMember[first.Time]))
                        .Where(one => one.Content!.Snapshot == content!.Snapshot)
                        .Select(one => one.Name)
                        .TakeLast(1)
                );
            }

            if (set.Count == members.Count)
            {
                return set;
            }
        }

        string lacking = listed.FindIndex(one => one.Count == 0) is >= 0 and int index
            ? $", and volume {members[index].Name} has no backup at all"
            : "";
        throw new ServiceException(
            ErrorCode.NotFound,
            $"no backup of a group or of a frozen guest{(time is null ? "" : " up to that time")} has all volumes that "
                + $"group {group} has now{lacking}: take a volume that has joined since out of the group, or restore "
                + "single volumes ('storage volume backup ls')"
        );

        async Task<List<(BackupName Name, VolumeBackup? Content)>> ReadAsync(IEnumerable<BackupName> names) =>
            (
                await BackupOrder.ReadAsync(
                    repository,
                    names,
                    (name, why) => access.Caller.Warn($"backup {name} is passed over: {why}"),
                    cancellation
                )
            ).FindAll(one =>
                one.Content is { } content
                && (content.Freeze is not null || content.Snapshot.StartsWith(SnapshotPrefix, StringComparison.Ordinal))
            );
    }
}
