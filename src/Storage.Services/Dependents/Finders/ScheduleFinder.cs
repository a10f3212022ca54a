using Storage.Block;
using Storage.Cluster;
using Storage.Contracts.Records;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Finds schedules. A schedule stays in the pool and namespace in which it was made, also when its volume
/// leaves them. It knows a volume by its identifier, but a group and a backup target by their names.</summary>
internal static class ScheduleFinder
{
    /// <summary>Finds a pool's schedules whose volumes have moved to other pools.</summary>
    public static Task InPoolAsync(Inquiry inquiry) => ScanAsync(inquiry, [inquiry.Pool], null, async one =>
        {
            if (await FindVolumeAsync(inquiry, one.Record) is { } found && found.Info.PoolId != inquiry.Pool.Id)
            {
                RefuseForVolume(inquiry, one, found.Info.Name);
            }
        });

    /// <summary>Finds the schedules of other pools whose volumes have moved into a pool.</summary>
    public static Task ReachingIntoPoolAsync(Inquiry inquiry) =>
        ScanAsync(inquiry, inquiry.OtherPools, null, async one =>
        {
            string predicate = $"has no volume without pool {inquiry.Pool.Name}";
            if (one.Record.Volume?.PoolId == inquiry.Pool.Id)
            {
                inquiry.Add(one.With(DependentFate.Stays, predicate));
            }
            else if (await FindVolumeAsync(inquiry, one.Record) is { Info: var info } && info.PoolId == inquiry.Pool.Id)
            {
                // It has not run since the move. To pause, it must know the pool, and the old name may be gone.
                inquiry.Add(
                    one.With(DependentFate.Stays, predicate, () =>
                        ChangeAsync(inquiry, one, now => now.With(record => record.Volume = VolumeReferences.Of(info)))
                    )
                );
            }
        });

    /// <summary>Finds the schedules of a namespace. Those that protect nothing any more go with it; a group that still
    /// has volumes refuses by itself.</summary>
    public static async Task InNamespaceAsync(Inquiry inquiry)
    {
        await ScanAsync(inquiry, [inquiry.Pool], inquiry.Change.Name, async one =>
        {
            FoundVolume? found = await FindVolumeAsync(inquiry, one.Record);
            if (found is null)
            {
                End(inquiry, one);
            }
            else if (found.Info.Name.Tenant != one.Name.Tenant)
            {
                RefuseForVolume(inquiry, one, found.Info.Name);
            }
        });
        await CoversInNamespaceAsync(inquiry);
    }

    // Health remembers which volumes were protected, and would miss that at the next tenant's volumes of their names.
    private static Task CoversInNamespaceAsync(Inquiry inquiry) =>
        inquiry.InEachAsync(inquiry.Map.Level < FormatLevel.Protection ? [] : [inquiry.Pool], async pool =>
        {
            var table = new CoverTable(inquiry.Store, pool.Id);
            foreach (Cover cover in await table.ListAsync(inquiry.Cancellation))
            {
                if (
                    cover.Record.PoolId == pool.Id
                    && cover.Record.Names is [.., string name]
                    && new VolumeName(pool.Name, name).Namespace == inquiry.Change.Name
                )
                {
                    inquiry.Add(
                        new(DependentKind.Schedule, DependentFate.Ends, null, Settle: () =>
                            table.TryReplaceAsync(cover, null, null, inquiry.Cancellation)
                        )
                    );
                }
            }
        });

    /// <summary>Finds the schedules of a volume that is removed, or is back from the trash.</summary>
    public static Task OfVolumeAsync(Inquiry inquiry)
    {
        (string uuid, VolumeName name) = (inquiry.Volume.Uuid.ToString(), inquiry.Volume.Name);
        (DependentFate fate, string predicate) = inquiry.Change.Kind switch
        {
            ChangeKind.TrashVolume => (
                DependentFate.Stays,
                $"pauses while volume {name} is in the trash, and does not protect a new volume of that name"
            ),
            ChangeKind.DestroyVolume => (
                DependentFate.Stays,
                $"has lost volume {name}, and does not protect a new volume of that name"
            ),
            _ => (DependentFate.Follows, $"protects volume {name} again"),
        };

        // A volume that was never moved has its schedules in its own pool.
        bool wasMoved = VolumeUuid.OriginOf(inquiry.Volume.Uuid) != inquiry.Volume.Place;
        IEnumerable<PoolInfo> pools = inquiry.VolumePools.Where(pool => wasMoved || pool.Id == inquiry.Volume.PoolId);
        return NameAsync(inquiry, pools, record => record.VolumeUuid == uuid, fate, predicate);
    }

    /// <summary>Finds the schedules of a removed volume whose name another one has got. They pass to a restored backup
    /// of that volume, and go on with their series of backups. Any other volume does not get them.</summary>
    public static async Task OfNamesakeAsync(Inquiry inquiry)
    {
        VolumeInfo volume = inquiry.Volume;
        bool isRestored = inquiry.Change.Kind == ChangeKind.RestoreBackup;
        IEnumerable<PoolInfo> pools = inquiry.VolumePools.Where(pool => isRestored || pool.Id == volume.PoolId);
        await ScanAsync(inquiry, pools, null, async one =>
        {
            if (
                isRestored
                && one.Record.Schedule.HasTarget
                && one.Pool.Id == volume.PoolId
                && one.Stored.Spans(volume.Name)
            )
            {
                inquiry.Add(one.With(DependentFate.Follows, $"protects the restored volume {volume.Name}"));
                return;
            }

            bool isBound = one.Record.VolumeUuid == volume.Uuid.ToString();
            if (isBound ? !isRestored : !await WasOfNamesakeAsync(inquiry, one.Record))
            {
                return;
            }

            inquiry.Add(
                isRestored
                    ? one.With(DependentFate.Follows, $"protects the restored volume {volume.Name}", () =>
                        ChangeAsync(inquiry, one, schedule => schedule.With(record => Bind(record, one.Name, volume)))
                    )
                    : one.With(
                        DependentFate.Stays,
                        $"belongs to the removed volume that was called {volume.Name}, and does not protect this one "
                            + "('storage schedule create --replace' changes that)"
                    )
            );
        });

        if (
            inquiry.Change.Series?.StartsWith(ScheduledBackups.SeriesPrefix, StringComparison.Ordinal) == true
            && !inquiry.Found.Any(found => found.Fate == DependentFate.Follows)
        )
        {
            inquiry.Add(
                new(
                    DependentKind.Schedule,
                    DependentFate.Stays,
                    $"a schedule has made this backup, but NO SCHEDULE PROTECTS the restored volume {volume.Name}: "
                        + "'storage schedule create' makes one",
                    volume.Name
                )
            );
        }
    }

    /// <summary>Finds the schedules of a group, which the next group of its name would get. They go with the group, but
    /// a tenant cannot end those of an operator in this way.</summary>
    public static Task OfGroupAsync(Inquiry inquiry) =>
        ScanAsync(
            inquiry,
            [inquiry.Pool],
            new VolumeName(inquiry.Pool.Name, inquiry.Change.Name).Namespace ?? "",
            one =>
            {
                if (one.Record.Group != inquiry.Change.Name)
                {
                    return Task.CompletedTask;
                }

                if (
                    inquiry.Caller.Principal.RightsIn(inquiry.Map) is { IsOperator: true }
                    || !one.Stored.IsOperators(inquiry.Map)
                )
                {
                    End(inquiry, one);
                }
                else
                {
                    inquiry.Add(
                        one.With(
                            DependentFate.Refuses,
                            $"protects it, and only an operator can end that ('storage schedule rm {one.Name}')"
                        )
                    );
                }

                return Task.CompletedTask;
            }
        );

    /// <summary>Finds the schedules that back up to a target.</summary>
    public static Task OfTargetAsync(Inquiry inquiry) =>
        NameAsync(
            inquiry,
            inquiry.VolumePools,
            record => record.Schedule.Target == inquiry.Change.Name,
            DependentFate.Refuses,
            "backs up to it ('storage schedule rm' removes a schedule, and 'storage volume backup target add "
                + "--replace' changes a target that is in use)"
        );

    /// <summary>Finds the schedules that run with the rights of an identity.</summary>
    public static Task OfSubmitterAsync(Inquiry inquiry) =>
        NameAsync(
            inquiry,
            inquiry.VolumePools,
            record => record.Schedule.Submitter == inquiry.Change.Name,
            DependentFate.Stays,
            $"was made by {inquiry.Change.Name}, and fails until somebody else runs 'storage schedule create --replace'"
        );

    /// <summary>Finds the schedules that were made on a node.</summary>
    public static Task OfNodeAsync(Inquiry inquiry) =>
        NameAsync(
            inquiry,
            inquiry.VolumePools,
            record => record.Schedule.Submitter == inquiry.Change.Name,
            DependentFate.Follows,
            NodeFinder.GoesOn(inquiry)
        );

    /// <summary>The names of a group's schedules.</summary>
    public static async Task<List<VolumeName>> NameOfGroupAsync(Inquiry inquiry, PoolInfo pool, VolumeName group) =>
        [
            .. (await ListAsync(inquiry, [pool], group.Namespace ?? "", record => record.Group == group.Name)).Select(
                one => one.Name
            ),
        ];

    /// <summary>The group whose schedule has made the backup that is restored; null if there is none.</summary>
    public static async Task<VolumeName?> FindGroupOfSeriesAsync(Inquiry inquiry) =>
        inquiry.Change.Series is { } series
        && await ListAsync(inquiry, inquiry.VolumePools, null, record =>
            record.Group.Length > 0 && ScheduledBackups.SeriesPrefix + record.Tag == series
        )
            is [var maker, ..]
            ? new VolumeName(maker.Pool.Name, maker.Record.Group)
            : null;

    // The record has the name at the last run, and the volume may have been renamed before it was removed.
    private static async Task<bool> WasOfNamesakeAsync(Inquiry inquiry, ScheduleRecord record)
    {
        VolumeInfo volume = inquiry.Volume;
        bool wasSeenSo = record.Volume?.PoolId == volume.PoolId && record.Volume.Name == volume.Name.ToString();
        bool mayHaveBeen =
            wasSeenSo
            || (record.IsPaused && record.Volume?.PoolId == volume.PoolId)
            || inquiry.Change.Series == ScheduledBackups.SeriesPrefix + record.Tag;
        return record.Volume is not null
            && mayHaveBeen
            && await FindVolumeAsync(inquiry, record) switch
            {
                null => wasSeenSo || !record.IsPaused,
                { Info: var old } when DriverVolumes.IsDeleted(old) => wasSeenSo
                    || (
                        old.PoolId == volume.PoolId
                        && await FormerNames.WasCalledAsync(inquiry.Store, old, volume.Name, inquiry.Cancellation)
                    ),
                var found => found.IsInTrash && found.Info.Name == volume.Name,
            };
    }

    private static void Bind(ScheduleRecord record, VolumeName schedule, VolumeInfo volume)
    {
        (record.Volume, record.VolumeUuid, record.IsPaused) = (
            VolumeReferences.Of(volume),
            volume.Uuid.ToString(),
            false
        );
        record.Schedule.Volume = volume.Name.Tenant == schedule.Tenant ? volume.Name.ToString() : $"id:{volume.Uuid}";
    }

    private static async Task<FoundVolume?> FindVolumeAsync(Inquiry inquiry, ScheduleRecord record) =>
        Guid.TryParse(record.VolumeUuid, out Guid uuid)
            ? await inquiry.Store.Lookup.FindAsync(uuid, inquiry.Cancellation)
            : null;

    private static void RefuseForVolume(Inquiry inquiry, Listed one, VolumeName volume) =>
        inquiry.Add(
            one.With(
                DependentFate.Refuses,
                $"protects {(InquiryVerdict.MayRead(inquiry, volume) ? $"volume {volume}" : "a volume")}, which lies "
                    + $"elsewhere now (make a schedule for it there, and run 'storage schedule rm {one.Name}')"
            )
        );

    private static void End(Inquiry inquiry, Listed one) =>
        inquiry.Add(one.With(DependentFate.Ends, "is removed too", () => ChangeAsync(inquiry, one, _ => null)));

    // A run changes the record too. Another schedule that has got the name meanwhile is left alone.
    private static async Task ChangeAsync(Inquiry inquiry, Listed one, Func<StoredSchedule, StoredSchedule?> change)
    {
        var table = new ScheduleTable(inquiry.Store.Client, one.Pool.Id);
        StoredSchedule? now = one.Stored;
        while (
            now?.Record.Tag == one.Record.Tag && !await table.TryReplaceAsync(now, change(now), inquiry.Cancellation)
        )
        {
            now = await table.ReadAsync(now.Key, inquiry.Cancellation);
        }
    }

    private static async Task NameAsync(
        Inquiry inquiry,
        IEnumerable<PoolInfo> pools,
        Func<ScheduleRecord, bool> depends,
        DependentFate fate,
        string predicate
    ) => (await ListAsync(inquiry, pools, null, depends)).ForEach(one => inquiry.Add(one.With(fate, predicate)));

    private static async Task<List<Listed>> ListAsync(
        Inquiry inquiry,
        IEnumerable<PoolInfo> pools,
        string? inside,
        Func<ScheduleRecord, bool> isWanted
    )
    {
        var wanted = new List<Listed>();
        await ScanAsync(inquiry, pools, inside, one =>
        {
            wanted.AddRange(isWanted(one.Record) ? [one] : []);
            return Task.CompletedTask;
        });
        return wanted;
    }

    // The namespace is empty for the schedules that are in none, and null for all.
    private static Task ScanAsync(
        Inquiry inquiry,
        IEnumerable<PoolInfo> pools,
        string? inside,
        Func<Listed, Task> visit
    ) => inquiry.InEachAsync(inquiry.Map.Level < FormatLevel.OperatorObjects ? [] : pools, async pool =>
        {
            var table = new ScheduleTable(inquiry.Store.Client, pool.Id);
            string prefix = ScheduleTable.ScheduleKeys + (inside is null ? "" : inside + "/");
            for (string? after = ""; after is not null; )
            {
                List<StoredSchedule> page = await table.ListAsync(prefix, after, Pages.Largest, inquiry.Cancellation);
                await inquiry.ForEachAsync(pool, page, schedule => visit(new Listed(pool, schedule)));
                after = page.Count < Pages.Largest ? null : ScheduleTable.ScheduleKeys + page[^1].Key;
            }
        });

    private sealed record Listed(PoolInfo Pool, StoredSchedule Stored)
    {
        public ScheduleRecord Record => Stored.Record;

        public VolumeName Name => Stored.NameIn(Pool.Name);

        public FoundDependent With(DependentFate fate, string predicate, Func<Task>? settle = null) =>
            new(DependentKind.Schedule, fate, $"schedule {Name} {predicate}", Name, settle);
    }
}
