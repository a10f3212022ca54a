using Storage.Block;
using Storage.Cluster;
using Storage.Mirror;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Reads a <see cref="ProtectionPlan"/> from the pools that answer. That takes one read for each thousand
/// schedules, covers and mirrors, and one for each group with a schedule. The directory of a pool is read once
/// if a schedule covers all of it or of a namespace. No volume is read.</summary>
/// <param name="round">Leaves out the pools that do not answer.</param>
/// <param name="cancellation">Gives up.</param>
internal sealed class ProtectionPlanReader(PoolRound round, CancellationToken cancellation)
{
    private VolumeStore Store => round.Store;

    /// <summary>Reads the plan. The process's identity has to be an operator's.</summary>
    public async Task<ProtectionPlan> ReadAsync()
    {
        ClusterMap map = await Store.Client.WaitForMapAsync(Epoch.None, cancellation);
        List<Records> pools = await round.EachAsync<Records>(
            map.VisiblePools.Where(pool => !ProtectedPools.IsOfS3(pool) && map.Level >= FormatLevel.OperatorObjects),
            // The covers come first, so that each one's schedule is seen unless it was removed meanwhile.
            async pool => new Records(
                pool,
                await new CoverTable(Store, pool.Id).ListAsync(cancellation),
                await new ScheduleTable(Store.Client, pool.Id).ListAsync(
                    ScheduleTable.ScheduleKeys,
                    "",
                    int.MaxValue,
                    cancellation
                )
            )
        );
        (List<BackupTargetTable.Entry> targets, IReadOnlyList<string> unread) = pools.Any(pool =>
            pool.Schedules.Any(one => one.Record.Schedule.HasTarget)
        )
            ? await new BackupTargetTable(Store).ListAsync(cancellation)
            : ([], []);
        var defects = new ScheduleDefects(Store.Client.Map!, targets, hasAllTargets: unread.Count == 0);
        var schedules = new List<PlannedSchedule>();
        var covers = new List<Cover>();
        foreach (Records pool in pools)
        {
            // Without their schedules, a pool's covers would all look like lapses.
            if (
                await round.TryAsync<List<PlannedSchedule>>(pool.Pool, async () => await PlanAsync(pool, defects)) is
                { } planned
            )
            {
                schedules.AddRange(planned);
                covers.AddRange(pool.Covers);
            }
        }

        return new ProtectionPlan(map, schedules, covers, await ReadMirrorsAsync(map));
    }

    private async Task<List<PlannedSchedule>> PlanAsync(Records pool, ScheduleDefects defects)
    {
        Dictionary<string, (VolumeName Name, bool IsFormer)> names = pool.Schedules.Exists(one => one.Record.HasAllIn)
            ? await new VolumeNames(Store).ReadAsync(pool.Pool.Id, pool.Pool.Name, cancellation)
            : [];
        return await VolumeListing.EachAsync(pool.Schedules.Where(stored => !stored.IsDamaged), async stored =>
        {
            string? defect = defects.Find(pool.Pool, stored.Record);
            if (stored.Record.Volume is { } volume)
            {
                return new PlannedSchedule(pool.Pool, stored, [new VolumePlace(volume.PoolId, volume.Id)], defect);
            }

            if (stored.Record.HasAllIn)
            {
                VolumePlace[] all =
                [
                    .. from one in names
                    where !one.Value.IsFormer && stored.Spans(one.Value.Name)
                    select new VolumePlace(pool.Pool.Id, one.Key),
                ];
                return new PlannedSchedule(pool.Pool, stored, all, defect);
            }

            try
            {
                var name = new VolumeName(pool.Pool.Name, stored.Record.Group);
                VolumeGroup? group = await Store.Groups.GetGroupAsync(name, cancellation).OrNullAsync();
                VolumePlace[] members =
                [
                    .. group?.Members.Select(one => new VolumePlace(one.PoolId, one.VolumeId)) ?? [],
                ];
                return new PlannedSchedule(pool.Pool, stored, members, defect);
            }
            catch (Wire.MalformedDataException e)
            {
                return new PlannedSchedule(pool.Pool, stored, [], e.Message);
            }
        });
    }

    private async Task<List<MirrorRecord>?> ReadMirrorsAsync(ClusterMap map) =>
        MirrorSite.PoolIn(map) is { } pool
            ? await round.TryAsync<List<MirrorRecord>>(map.FindPool(pool)!, async () =>
                [.. (await MirrorSite.MirrorsOf(Store.Client, pool).ListAsync(cancellation)).Values]
            )
            : [];

    private sealed record Records(PoolInfo Pool, List<Cover> Covers, List<StoredSchedule> Schedules);
}
