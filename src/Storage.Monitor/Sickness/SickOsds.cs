using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Status;

namespace Storage.Monitor.Sickness;

/// <summary>
/// Decides what happens to OSDs that run but harm their PGs. Detectors say whom they suspect. This class gives such an
/// OSD a <see cref="SickMark"/>, and sets it aside: it marks the OSD down, and keeps it down until it has been sound
/// for a while or a PG needs it. An OSD with a sick disk that some pools need is left out of the others. All but the
/// marks is soft state.
/// </summary>
/// <param name="leader">Has the map and the reports.</param>
/// <param name="name">This monitor's name in the cluster log.</param>
internal sealed class SickOsds(MapLeader leader, string name)
{
    /// <summary>For how long a mark stays after its OSD has recovered, or an operator has taken it back.</summary>
    public static readonly TimeSpan Probation = TimeSpan.FromDays(1);

    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_suspicionLasts = TimeSpan.FromSeconds(12);
    private static readonly TimeSpan s_firstHold = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan s_longestHold = TimeSpan.FromHours(6);

    private readonly SortedDictionary<OsdId, Suspicion> _suspicions = [];
    private readonly HungDisks _hung = new(leader);
    private readonly SlowDisks _slow = new(leader);
    private readonly FailingDisks _failing = new(leader);
    private TimeSpan _nextAt;

    /// <summary>Takes the report of an OSD that is in the map.</summary>
    public void Record(OsdStatistics statistics, ClusterMap map, TimeSpan now)
    {
        _slow.Record(statistics, map);
        _failing.Record(statistics, map, now);
    }

    /// <summary>Whether a device of an OSD does not answer at present.</summary>
    public bool IsHanging(OsdId osd) => _hung.Contains(osd);

    /// <summary>A detector has evidence against an OSD. It calls again every few seconds while that holds.</summary>
    public void Suspect(OsdId osd, SickCause cause, string evidence, TimeSpan now)
    {
        if (leader.Map?.FindOsd(osd) is not { } info)
        {
            return;
        }

        Suspicion suspicion = SuspicionOf(info, now);
        if (cause == SickCause.HungDisk || cause == suspicion.Cause || !suspicion.IsFresh(now))
        {
            (suspicion.Cause, suspicion.Evidence, suspicion.RaisedAt) = (cause, evidence, now);
        }

        suspicion.SoundSince = now;
    }

    /// <summary>An OSD has shown a symptom that alone would not make it sick. If it is sick, it stays so.</summary>
    public void Prolong(OsdId osd, TimeSpan now) => _suspicions.GetValueOrDefault(osd)?.SoundSince = now;

    /// <summary>An operator has removed the cause of an OSD's trouble, so only new evidence marks it down. One that is
    /// sick at present has to prove sound first.</summary>
    public void Acquit(OsdId osd)
    {
        if (!leader.Map!.IsSick(osd))
        {
            _suspicions.Remove(osd);
            _failing.Forget(osd);
        }
    }

    /// <summary>True if a process that was marked down stays down although it asks to come up.</summary>
    public bool KeepsAside(OsdId osd) =>
        leader.Map!.IsSick(osd) && _suspicions.GetValueOrDefault(osd)?.Watch.IsNeeded != true;

    /// <summary>Leadership begins.</summary>
    public void Clear()
    {
        _suspicions.Clear();
        _slow.Clear();
        _failing.Clear();
        _nextAt = TimeSpan.Zero;
    }

    /// <summary>Time passed; called while this monitor leads.</summary>
    public void Tick(ClusterMap map, TimeSpan now)
    {
        _slow.Tick(map, now);
        if (now < _nextAt)
        {
            return;
        }

        _nextAt = now + s_interval;
        _hung.Judge(map, now);
        FollowMarks(map, now);
        PgView[] views = _suspicions.Count == 0 ? [] : [.. leader.Statistics.Views(map, now, leader.Policy.StaleAfter)];
        var list = new List<SickOsd>();
        foreach ((OsdId id, Suspicion suspicion) in _suspicions)
        {
            OsdInfo osd = map.FindOsd(id)!;
            suspicion.Follow(map, views, osd, leader.Statistics.IsReporting(id, now), now);
            suspicion.IsCommon = _hung.Contains(id) ? _hung.IsCommon && osd.IsUp : suspicion.IsCommon;
            MarkOutIfLongAside(map, osd, suspicion, now);
            string consequence =
                _hung.Contains(id) ? JudgeHanging(map, osd, suspicion)
                : suspicion.Cause != SickCause.HungDisk && suspicion.IsFresh(now)
                    ? JudgeSuspected(map, views, osd, suspicion, now)
                : JudgeRecovering(map, osd, suspicion, now);
            list.Add(
                new SickOsd(id, suspicion.Cause, suspicion.Evidence, consequence)
                {
                    IsAcute = _hung.Contains(id) || (suspicion.Cause != SickCause.HungDisk && suspicion.IsFresh(now)),
                    IsCommon = suspicion is { IsCommon: true, Cause: SickCause.HungDisk },
                }
            );
        }

        leader.Statistics.Sick.All = list;
    }

    // Each relapse makes the wait four times as long, so a disk that fails now and then soon stays away.
    private static TimeSpan HoldAfter(int strikes) =>
        s_firstHold * Math.Min(Math.Pow(4, Math.Max(0, strikes - 1)), s_longestHold / s_firstHold);

    private Suspicion SuspicionOf(OsdInfo osd, TimeSpan now) =>
        _suspicions.TryGetValue(osd.Id, out Suspicion? known) && known.Uuid == osd.Uuid
            ? known
            : _suspicions[osd.Id] = new Suspicion(osd.Uuid) { SoundSince = now };

    private void FollowMarks(ClusterMap map, TimeSpan now)
    {
        foreach ((OsdId id, SickMark mark) in map.SickMarks)
        {
            if (map.SickMarkOf(id) is null || (mark.Ends != 0 && mark.Ends <= leader.ClockMilliseconds))
            {
                RequestMark(id, mark, null, null);
            }
            else if (mark.State == SickState.Sick && SuspicionOf(map.FindOsd(id)!, now) is { RaisedAt: null } inherited)
            {
                (inherited.Cause, inherited.Evidence) = (mark.Cause, mark.Evidence);
            }
            else if (mark.State != SickState.Sick && map.FindOsd(id) is { IsUp: true, AutoOut: true } back)
            {
                RequestIn(back);
            }
        }

        foreach ((OsdId id, Suspicion suspicion) in _suspicions.ToArray())
        {
            if (map.FindOsd(id)?.Uuid != suspicion.Uuid || !(map.IsSick(id) || suspicion.IsFresh(now)))
            {
                _suspicions.Remove(id);
            }
        }
    }

    // No redundancy is lost by this: the PGs get nothing from that disk anyway.
    private string JudgeHanging(ClusterMap map, OsdInfo osd, Suspicion suspicion)
    {
        if (suspicion.IsCommon)
        {
            return "it stays up, because most disks of the cluster stall too";
        }

        bool mayGoDown = (map.Flags & ClusterFlags.NoDown) == 0;
        RequestSick(map, osd, suspicion, mayGoDown ? _ => true : null);
        return osd.IsUp && !mayGoDown
            ? "it stays up, because the flag nodown is set"
            : "it is down, and comes back by itself when the device answers";
    }

    private string JudgeSuspected(ClusterMap map, PgView[] views, OsdInfo osd, Suspicion suspicion, TimeSpan now)
    {
        if (map.Level < FormatLevel.SickDisks)
        {
            return "it goes on serving until the upgrade is finished";
        }

        if (map.SickMarkOf(osd.Id)?.State == SickState.Trusted)
        {
            return "it goes on serving, because an operator has taken it back";
        }

        string? obstacle =
            !osd.IsUp ? null
            : (map.Flags & ClusterFlags.NoDown) != 0 ? "the flag nodown is set"
            : suspicion.Cause == SickCause.BlockedLink && now >= suspicion.StaysUntil
                ? SpareRedundancy.FindShortage(map, views, osd.Id)
            : SpareRedundancy.FindObstacle(map, views, osd.Id) is { } lack ? lack
            : suspicion.Watch.IsTroubled ? "a pg of its pools does not serve all objects"
            : now < suspicion.StaysUntil ? "a pg has needed it a short while ago"
            : null;

        // The verdict holds for that map alone, so two OSDs never go on the strength of the same copies.
        if (obstacle is null)
        {
            RequestSick(map, osd, suspicion, draft => draft.Base == map && draft.IsEmpty);
            return "it is marked down, and comes back by itself when it is sound or a pg needs it";
        }

        (long Pool, string? Obstacle)[] pools = JudgePools(map, views, osd, suspicion, now);
        RequestSick(
            map,
            osd,
            suspicion,
            null,
            [.. pools.Where(pool => pool.Obstacle is null).Select(pool => pool.Pool)]
        );
        obstacle = pools.Select(pool => pool.Obstacle).FirstOrDefault(reason => reason is not null) ?? obstacle;
        string harm = suspicion.Cause == SickCause.FailingDisk ? "still go to it" : "wait for it";
        return map.PoolsWithout(osd.Id).Count > 0
            ? $"it is set aside {Where(map, views, osd.Id)}, whose writes {harm}, because {obstacle}"
            : $"it leaves leading and reads to other OSDs, but writes {harm}, because {obstacle}";
    }

    /// <summary>The pools that use an OSD which stays up, each with the reason why it must; null if it need not. None
    /// for a bad link, because PGs still ask an OSD that is left out about its copies.</summary>
    private static (long Pool, string? Obstacle)[] JudgePools(
        ClusterMap map,
        PgView[] views,
        OsdInfo osd,
        Suspicion suspicion,
        TimeSpan now
    ) =>
        !suspicion.MayLeavePools(map) || (map.Flags & ClusterFlags.NoDown) != 0
            ? []
            :
            [
                .. from view in views
                where view.Mapping.Acting.Contains(osd.Id)
                group view by view.Group.Pool into pool
                select (
                    pool.Key,
                    (
                        suspicion.Cause == SickCause.FailingDisk
                            ? SpareRedundancy.FindLastSpare(map, [.. pool], osd.Id)
                            : SpareRedundancy.FindObstacle(map, [.. pool], osd.Id)
                    )
                        ?? (
                            suspicion.Watch.IsTroubledIn(pool.Key) ? "a pg of its pools does not serve all objects"
                            : now < suspicion.StaysUntil ? "a pg has needed it a short while ago"
                            : null
                        )
                ),
            ];

    private static string Where(ClusterMap map, PgView[] views, OsdId osd) =>
        views
            .Where(view => view.Mapping.Acting.Contains(osd))
            .Select(view => view.Group.Pool)
            .Distinct()
            .Select(pool => Tiers.TierNames.LabelOf(map, map.FindPool(pool)!))
            .ToArray()
            is [_, ..] users
            ? $"in all pools but {CauseText.Join(users)}"
            : "in all pools";

    // The pools that do without it heal as they would if it were down.
    private void MarkOutIfLongAside(ClusterMap map, OsdInfo osd, Suspicion suspicion, TimeSpan now)
    {
        suspicion.AsideSince = osd.IsIn && map.PoolsWithout(osd.Id).Count > 0 ? suspicion.AsideSince ?? now : null;
        TimeSpan interval = leader.Policy.DownOutInterval;
        if (osd.IsUp && interval > TimeSpan.Zero && now - suspicion.AsideSince is { } aside && aside >= interval)
        {
            leader.Request(
                new MapChange((draft, _) => leader.DraftOut(draft, osd.Id, aside.TotalSeconds)),
                ("out", osd.Id)
            );
        }
    }

    // A boot would do that, but this OSD has been up all the time.
    private void RequestIn(OsdInfo osd)
    {
        leader.Request(new MapChange((draft, _) => Draft(draft)), ("in", osd.Id));

        Verdict Draft(MapDraft draft)
        {
            if (draft.FindOsd(osd.Id) != osd || (draft.Flags & ClusterFlags.NoIn) != 0)
            {
                return Verdict.NoChange;
            }

            draft.Set(osd with { Weight = OsdInfo.FullWeight, AutoOut = false });
            draft.Log(EventLevel.Info, name, $"{osd.Id} is no longer sick, and is marked in");
            return Verdict.Drafted;
        }
    }

    private string JudgeRecovering(ClusterMap map, OsdInfo osd, Suspicion suspicion, TimeSpan now)
    {
        if (
            map.SickMarkOf(osd.Id) is { State: SickState.Sick } stale
            && ChooseLeftPools(map, osd, suspicion, osd.IsUp, []) is var pools
            && !pools.SequenceEqual(stale.LeftPools)
        )
        {
            RequestMark(osd.Id, stale, stale with { LeftPools = pools }, null);
        }

        if (!leader.Statistics.IsReporting(osd.Id, now))
        {
            return "the OSD does not report at present";
        }

        if (map.SickMarkOf(osd.Id) is not { State: SickState.Sick } mark)
        {
            return "that has ended";
        }

        TimeSpan hold = HoldAfter(mark.Strikes),
            left = hold - (now - suspicion.SoundSince);
        if (left <= TimeSpan.Zero)
        {
            long ends = leader.ClockMilliseconds + (long)Probation.TotalMilliseconds;
            string text = $"{osd.Id} has been sound for {hold.TotalSeconds:0} s, and serves again";
            RequestMark(osd.Id, mark, mark with { State = SickState.Recovered, Ends = ends, LeftPools = [] }, text);
        }

        return $"it serves fully again if it stays sound for {Math.Max(1, left.TotalSeconds):0} s more";
    }

    /// <summary>The pools that are to do without an OSD. One that is down leaves all that do not need it. So if it is
    /// recalled for one pool, or its process is started again, it does not come back to the others.</summary>
    private static long[] ChooseLeftPools(
        ClusterMap map,
        OsdInfo osd,
        Suspicion suspicion,
        bool staysUp,
        long[] leaving
    ) =>
        suspicion.MayLeavePools(map)
            ?
            [
                .. from pool in map.Pools
                where !staysUp || map.IsLeftOut(osd.Id, pool.Id) || leaving.Contains(pool.Id)
                where !suspicion.Watch.IsNeededIn(pool.Id)
                select pool.Id,
            ]
            : [];

    /// <summary>Marks an OSD as sick, and down in the same epoch. A change of primaries before that would have to peer
    /// through the sick disk.</summary>
    /// <param name="map">The map by which it was judged.</param>
    /// <param name="osd">The OSD in that map.</param>
    /// <param name="suspicion">What was seen.</param>
    /// <param name="mayGoDown">Whether the verdict still holds for a draft; null if the OSD stays up.</param>
    /// <param name="leaving">Further pools that can spare it by that map, if it stays up.</param>
    private void RequestSick(
        ClusterMap map,
        OsdInfo osd,
        Suspicion suspicion,
        Func<MapDraft, bool>? mayGoDown,
        long[]? leaving = null
    )
    {
        SickMark? before = map.SickMarkOf(osd.Id);
        long[] left = ChooseLeftPools(map, osd, suspicion, staysUp: osd.IsUp && mayGoDown is null, leaving ?? []);

        // Monitors of release 1.5 would not read the other cause.
        SickCause cause =
            suspicion.Cause == SickCause.FailingDisk && map.Level < FormatLevel.LeftPools
                ? SickCause.SlowDisk
                : suspicion.Cause;
        bool wasSick = map.IsSick(osd.Id),
            marks =
                map.Level >= FormatLevel.SickDisks
                && !(wasSick && before!.Cause == cause && left.SequenceEqual(before.LeftPools)),
            goesDown = osd.IsUp && mayGoDown is not null;
        if (marks || goesDown)
        {
            leader.Request(new MapChange((draft, _) => Draft(draft)), ("sick", osd.Id));
        }

        Verdict Draft(MapDraft draft)
        {
            string key = SickMark.KeyOf(osd.Id);
            if (
                draft.FindOsd(osd.Id) != osd
                || draft.Flags != map.Flags
                || draft.GetConfiguration(key) != map.Configuration.GetValueOrDefault(key)
                || (goesDown && !mayGoDown!(draft))
                || (leaving is [_, ..] && (draft.Base != map || !draft.IsEmpty))
            )
            {
                return Verdict.NoChange; // the next tick judges anew
            }

            if (marks)
            {
                int strikes = (before?.Strikes ?? 0) + (wasSick ? 0 : 1);
                var mark = new SickMark(SickState.Sick, cause, osd.Uuid, strikes, 0, suspicion.Evidence)
                {
                    LeftPools = left,
                };
                draft.SetConfiguration(key, mark.Encode());
            }

            if (goesDown)
            {
                draft.MarkDown(osd);
            }

            string state =
                goesDown ? "marked down"
                : leaving is [_, ..] ? $"set aside in {HealthReport.Plural(leaving.Length, "pool")}"
                : wasSick && before!.LeftPools.Except(left).Any() ? "sick, but a pool needs it"
                : "sick";
            draft.Log(EventLevel.Warn, name, $"{osd.Id} is {state}: {suspicion.Evidence}");
            return Verdict.Drafted;
        }
    }

    private void RequestMark(OsdId osd, SickMark before, SickMark? after, string? text)
    {
        leader.Request(new MapChange((draft, _) => Draft(draft)), ("sick", osd));

        Verdict Draft(MapDraft draft)
        {
            if (SickMark.Parse(draft.GetConfiguration(SickMark.KeyOf(osd))) != before)
            {
                return Verdict.NoChange;
            }

            draft.SetConfiguration(SickMark.KeyOf(osd), after?.Encode());
            if (text is not null)
            {
                draft.Log(EventLevel.Info, name, text);
            }

            return Verdict.Drafted;
        }
    }

    private sealed class Suspicion(Guid uuid)
    {
        private int _recalls;
        private bool _isRecalled;

        public Guid Uuid => uuid;

        public SickCause Cause { get; set; }

        public string Evidence { get; set; } = "";

        /// <summary>When a detector last gave that evidence; null if only an earlier leader has had it.</summary>
        public TimeSpan? RaisedAt { get; set; }

        /// <summary>Since when the OSD has been reporting without a symptom.</summary>
        public TimeSpan SoundSince { get; set; }

        /// <summary>It was recalled for a PG, and is not set aside again before this time.</summary>
        public TimeSpan StaysUntil { get; private set; }

        /// <summary>Whether most disks stalled too when it last hung.</summary>
        public bool IsCommon { get; set; }

        /// <summary>Since when pools have done without it while it is in; null if none does.</summary>
        public TimeSpan? AsideSince { get; set; }

        public AsideWatch Watch { get; } = new();

        public bool MayLeavePools(ClusterMap map) =>
            map.Level >= FormatLevel.LeftPools && Cause is not (SickCause.BadLink or SickCause.BlockedLink);

        public bool IsFresh(TimeSpan now) => now - RaisedAt <= s_suspicionLasts;

        public void Follow(ClusterMap map, PgView[] views, OsdInfo osd, bool isReporting, TimeSpan now)
        {
            // The next hang would stop clients again, so such a disk is recalled only for PGs that cannot serve.
            Watch.Judge(
                map,
                views,
                osd,
                Cause is SickCause.HungDisk or SickCause.BlockedLink
                    ? pool => pool.MinSize
                    : SpareRedundancy.LeastMembers,
                now
            );
            SoundSince = isReporting ? SoundSince : now;
            StaysUntil = _isRecalled && osd.IsUp ? now + HoldAfter(++_recalls) : StaysUntil;
            _isRecalled = osd.IsUp ? map.PoolsWithout(osd.Id).Any(Watch.IsNeededIn) : Watch.IsNeeded;
        }
    }
}
