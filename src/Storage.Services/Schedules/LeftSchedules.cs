using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>A volume that moves takes its own schedules along, but leaves those of its whole pool or namespace.
/// </summary>
internal static class LeftSchedules
{
    /// <summary>Names each schedule that a volume will leave, unless one at the new place does the same: backups to
    /// that target, or snapshots.</summary>
    public static async Task WarnAsync(
        ServiceContext context,
        Caller caller,
        VolumeName source,
        VolumeName target,
        CancellationToken cancellation
    )
    {
        List<StoredSchedule> left = await ListSpanningAsync(context.Store, source, cancellation);
        List<StoredSchedule> met = left.Count == 0 ? [] : await ListSpanningAsync(context.Store, target, cancellation);
        ReadableVolumes reader = await ReadableVolumes.OfAsync(context, caller, cancellation);
        foreach (
            StoredSchedule schedule in left.ExceptBy(
                met.Where(one => !one.Record.Schedule.HasPausedSince).Select(one => one.Record.Schedule.Target),
                one => one.Record.Schedule.Target
            )
        )
        {
            VolumeName name = schedule.NameIn(source.Pool);
            caller.Warn(
                $"volume {target} will get no {(schedule.Record.Schedule.HasTarget ? "backups" : "snapshots")} from "
                    + $"{(reader.Contains(name) ? $"schedule {name}" : "the schedule of its pool")}, which covers only "
                    + "its old place: 'storage schedule create' makes one for the new place"
            );
        }
    }

    private static async Task<List<StoredSchedule>> ListSpanningAsync(
        VolumeStore store,
        VolumeName volume,
        CancellationToken cancellation
    )
    {
        var spanning = new List<StoredSchedule>();
        if (store.Client.Map!.Level < FormatLevel.OperatorObjects)
        {
            return spanning;
        }

        var table = new ScheduleTable(store.Client, (await store.Directory.FindPoolAsync(volume, cancellation)).Id);
        try
        {
            foreach (string inside in ((string[])["", volume.Namespace ?? ""]).Distinct())
            {
                string prefix = $"{ScheduleTable.ScheduleKeys}{inside}/";
                List<StoredSchedule> all = await table.ListAsync(prefix, "", int.MaxValue, cancellation);
                spanning.AddRange(all.Where(one => one.Spans(volume)));
            }
        }
        catch (ObjectOperationException e) when (e.Result == ResultCode.NotPermitted)
        {
            // Only operators and gateways can read schedules, and others may move volumes all the same.
        }

        return spanning;
    }
}
