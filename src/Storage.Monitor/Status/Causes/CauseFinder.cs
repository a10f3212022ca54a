using Storage.Cluster;

namespace Storage.Monitor.Status;

/// <summary>Sorts the raised checks under their causes, and finds out which pools each cause harms. A check that
/// follows from nothing else is a cause of its own.</summary>
internal sealed class CauseFinder(ClusterMap map, PoolStates states, Findings findings, List<Cause> causes)
{
    // The first check of a row explains the others. A check that an earlier row has explained explains nothing.
    private static readonly HealthCode[][] s_follows =
    [
        [HealthCodes.MonStateOld, HealthCodes.MonForked, HealthCodes.OsdMapForked],
        [HealthCodes.OsdOut, HealthCodes.TooFewOsds, HealthCodes.PgPlacement],
        [
            HealthCodes.OsdFull,
            HealthCodes.PgRecoveryFull,
            HealthCodes.PgBackfillFull,
            HealthCodes.OsdBackfillFull,
            HealthCodes.OsdNearFull,
            HealthCodes.HostLossNoRoom,
        ],
        [
            HealthCodes.OsdBackfillFull,
            HealthCodes.PgRecoveryFull,
            HealthCodes.PgBackfillFull,
            HealthCodes.OsdNearFull,
            HealthCodes.HostLossNoRoom,
        ],
        [HealthCodes.PgDamaged, HealthCodes.OsdScrubErrors],
    ];

    /// <summary>Completes the causes that daemons have.</summary>
    /// <param name="unixMilliseconds">Now.</param>
    /// <param name="jobs">What is known of jobs and schedules.</param>
    public void Complete(long unixMilliseconds, JobHealth jobs)
    {
        ExplainByDaemons();
        ILookup<OsdId, Cause> byOsd = causes
            .SelectMany(cause => cause.Osds, (cause, osd) => (osd, cause))
            .ToLookup(pair => pair.osd, pair => pair.cause);

        // No PG is assigned to an OSD that is out, but it may wait for that OSD's data, or still be healing.
        Cause[] gone = [.. causes.Where(cause => cause.Osds.Any(osd => !map.FindOsd(osd)!.IsIn))];
        Cause[] lately = Array.FindAll(gone, cause => unixMilliseconds - cause.Since < TimeSpan.MillisecondsPerDay);
        foreach ((PgView view, DataState state) in states.Groups.Where(group => group.State > DataState.Unknown))
        {
            Cause[] absent = [.. map.AssignedTo(view.Group).SelectMany(osd => byOsd[osd])];
            Cause[] blamed =
                absent.Length > 0 ? absent
                : view.Is("down") || view.Is("incomplete") ? gone
                : view.Is("peering") || view.Is("creating") ? []
                : view.Mapping.Up.Length < map.FindPool(view.Group.Pool)!.Size ? gone // no other place can take over
                : lately;
            Blame(view, state, blamed);
        }

        BlameWholePoolsAndDamage();
        FindSuspectDisks();
        foreach (HealthCode[] row in s_follows.Where(row => findings[row[0]] is not null))
        {
            foreach (Cause cause in CausesOf(findings[row[0]]!))
            {
                Array.ForEach(row[1..], code => cause.Explains(findings[code]));
            }
        }

        if (findings[HealthCodes.JobFailed] is { } failed && jobs.AreMissedBecauseOfJobs)
        {
            Own(failed).Explains(findings[HealthCodes.ScheduleMissed]);
        }

        foreach (HealthFinding finding in findings.All)
        {
            _ = CausesOf(finding);
        }
    }

    private void ExplainByDaemons()
    {
        foreach (Cause cause in causes.Where(cause => cause.Osds.Count > 0))
        {
            if (map.Stretch is { Lost: { } site } stretch && cause.Osds.Any(osd => stretch.SiteOf(osd) == site))
            {
                cause.Explains(findings[HealthCodes.SiteLost]);
            }

            if (cause.Own[0].Is(HealthCodes.OsdDatabaseFull) && states.FullOsds.All(cause.Osds.Contains))
            {
                cause.Explains(findings[HealthCodes.OsdFull]);
            }
        }
    }

    private void Blame(PgView view, DataState state, Cause[] blamed)
    {
        long pool = states.OwnerOf(view);
        if (state == DataState.Full)
        {
            Harm(CausesOf(findings[HealthCodes.OsdFull]!), pool, state, findings[HealthCodes.PoolFull]);
            state = DataState.Degraded;
        }

        if (state > DataState.Degraded)
        {
            HealthFinding? stopped = findings[HealthCodes.PgAvailability];
            Array.ForEach(blamed, cause => cause.Explains(findings[HealthCodes.SlowOps]));
            blamed = blamed.Length > 0 || stopped is null ? blamed : [FindLackOfPlaces(view, stopped) ?? Own(stopped)];
            Harm(blamed, pool, state, stopped);
        }

        if (view.Is("degraded") || view.Is("undersized"))
        {
            HealthFinding degraded = findings[HealthCodes.PgDegraded]!;
            Harm(blamed.Length > 0 ? blamed : [Own(degraded)], pool, DataState.Degraded, degraded);
        }
    }

    // No OSD is absent, so starting one is no advice.
    private Cause? FindLackOfPlaces(PgView view, HealthFinding stopped)
    {
        PoolInfo pool = map.FindPool(view.Group.Pool)!;
        int places = view.Mapping.Up.Length;
        if (places >= pool.MinSize || findings[HealthCodes.TooFewOsds] is not null)
        {
            return null;
        }

        string name = Tiers.TierNames.LabelOf(map, pool);
        if (causes.Find(cause => cause.Id == $"places/{name}") is not { } lack)
        {
            lack = new Cause(
                $"places/{name}",
                $"pool {name} finds a place for only {places} of its {pool.Size} {pool.PartsName}",
                $"add hosts or disks that its rule can use; 'storage pool get {map.OwnerOf(pool).Name}' tells the rule"
            )
            {
                Own = [stopped],
            };
            causes.Add(lack);
        }

        return lack;
    }

    private void BlameWholePoolsAndDamage()
    {
        foreach (PoolInfo pool in states.IsPaused ? map.VisiblePools : [])
        {
            Own(findings[HealthCodes.OsdMapFlags]!).Harms(pool.Id, DataState.Unavailable);
        }

        foreach (PoolInfo pool in states.AtQuota)
        {
            Own(findings[HealthCodes.PoolFull]!).Harms(pool.OwnerId, DataState.Full);
        }

        foreach ((PgView view, _) in states.Groups)
        {
            HealthCode? code = view.Report switch
            {
                { LostObjects: > 0 } => HealthCodes.DataLost,
                { UnfoundObjects: > 0 } => HealthCodes.ObjectUnfound,
                { LostLog.IsOpen: true } => HealthCodes.PgLogLost,
                { OutdatedObjects: > 0 } => HealthCodes.ObjectOutdated,
                _ => null,
            };
            if (code is not null)
            {
                Own(findings[code]!).Harms(states.OwnerOf(view), DataState.Damaged);
            }
        }
    }

    // Reports do not tell whose copies are bad. So a disk that spoils data is only a suspect, and the damage stays a
    // cause with its own advice and its own mute.
    private void FindSuspectDisks()
    {
        if (findings[HealthCodes.PgDamaged] is not { } damaged)
        {
            return;
        }

        HashSet<string> members =
        [
            .. from one in states.Groups
            where one.View.IsInconsistent
            from osd in map.AssignedTo(one.View.Group)
            select osd.ToString(),
        ];
        HealthFinding?[] signs = [findings[HealthCodes.OsdDiskErrors], findings[HealthCodes.OsdLostWrites]];
        Cause[] disks = [.. signs.OfType<HealthFinding>().SelectMany(CausesOf)];
        foreach (Cause disk in disks.Where(disk => members.Overlaps(disk.Daemons)))
        {
            disk.SuspectedOf = Own(damaged);
        }
    }

    private static void Harm(Cause[] blamed, long pool, DataState state, HealthFinding? check)
    {
        foreach (Cause cause in blamed)
        {
            cause.Harms(pool, state);
            cause.Explains(check);
        }
    }

    private Cause[] CausesOf(HealthFinding finding) =>
        causes.Where(cause => cause.Checks.Contains(finding)).ToArray() is [_, ..] known ? known : [Own(finding)];

    private Cause Own(HealthFinding finding)
    {
        if (causes.Find(cause => cause.Id == finding.Code) is not { } own)
        {
            own = new Cause(finding.Code, findings.Tell(finding), Findings.RemedyOf(finding))
            {
                Daemons = [.. Findings.DaemonsOf(finding)],
                Things = [.. Findings.ThingsOf(finding)],
                Own = [finding],
            };
            causes.Add(own);
        }

        own.Explains(finding);
        return own;
    }
}
