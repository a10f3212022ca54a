using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Notifications;

/// <summary>Decides, on the leader, when receivers are told of a cause: once when it has lasted a little, again if it
/// gets worse or stops harming clients, after each day without news, and once when it has ended. What was told is
/// replicated, so the next leader repeats nothing.</summary>
internal sealed class Announcer(MapLeader leader, MapState state, Func<Diagnosis> diagnose)
{
    private const int MostOpen = 100; // and as many more that harm clients
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(2);

    // The daemons of a host are found dead one after the other, and a restart is no news.
    private static readonly TimeSpan s_settling = TimeSpan.FromSeconds(15);

    // A host's daemons also come back one after the other.
    private static readonly TimeSpan s_stragglers = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan s_patience = TimeSpan.FromMinutes(15);
    private static readonly TimeSpan s_ending = TimeSpan.FromSeconds(10);

    // Clients go on a little before a cause ends, and its end is news enough.
    private static readonly TimeSpan s_easing = TimeSpan.FromSeconds(40);

    // Work that is retried fails under ever new names, or is well between two tries. Within this time, a check's
    // second spread and its third beginning are taken for that.
    private static readonly TimeSpan s_retrying = TimeSpan.FromHours(1);

    // A new leader misses for a while the problems that it has to poll for.
    private static readonly TimeSpan s_untilInformed = TimeSpan.FromMinutes(5);

    // These follow every repair, or an operator has brought them about.
    private static readonly HealthCode[] s_expected =
    [
        HealthCodes.PgDegraded,
        HealthCodes.OsdMapFlags,
        HealthCodes.SiteFilling,
        HealthCodes.TierMovesPaused,
        HealthCodes.AuthorityReplacing,
        HealthCodes.MirrorUnchecked,
    ];

    // The first check of a row is no longer raised when a later one is, although it is still true.
    private static readonly string[][] s_stages =
    [
        [HealthCodes.OsdNearFull.Name, HealthCodes.OsdBackfillFull.Name, HealthCodes.OsdFull.Name],
        [HealthCodes.OsdBackfillFull.Name, HealthCodes.OsdFull.Name],
        [HealthCodes.PoolNearFull.Name, HealthCodes.PoolFull.Name],
        [HealthCodes.OsdDatabaseLow.Name, HealthCodes.OsdDatabaseFull.Name],
        [HealthCodes.CertificateExpiring.Name, HealthCodes.CertificateExpired.Name],
    ];

    private readonly HashSet<string> _seen = [];
    private Dictionary<string, TimeSpan> _since = [];
    private Dictionary<string, TimeSpan> _holding = [];
    private TimeSpan _leadingSince;
    private TimeSpan _due;

    /// <summary>Time has passed.</summary>
    public void Tick(TimeSpan now, long unixMilliseconds)
    {
        var outbox = new Outbox(state.Records);
        bool works = leader.IsLeading && !state.Records.IsEmpty && outbox.Receivers.Any();
        if (!works || _leadingSince != leader.LeadingSince)
        {
            (_leadingSince, _due) = (leader.LeadingSince, now);
            _holding.Clear();
            _seen.Clear();
        }

        if (!works || now < _due)
        {
            return;
        }

        // A diagnosis goes through all PGs, so a large cluster is judged less often.
        _due = now + s_interval + TimeSpan.FromMilliseconds(state.Map!.Pools.Sum(pool => (long)pool.PgCount) / 10.0);
        (_since, _holding) = (_holding, []);
        Diagnosis health = diagnose();
        HealthCause[] causes = [.. health.Causes.Select(HealthQueries.ToProto)];
        Notice[] open = [.. outbox.Open];
        _seen.IntersectWith(open.Select(notice => notice.Cause.Id));
        _seen.UnionWith(causes.Select(cause => cause.Id));
        Notice[] begun =
        [
            .. FindBegun(causes, open, now, unixMilliseconds)
                .Where(
                    (notice, at) => open.Length + at < (HarmOf(notice.Cause) > DataState.Healthy ? 2 : 1) * MostOpen
                ),
        ];
        Notice[] changed =
        [
            .. open.Select(old => Follow(old, causes, [.. open, .. begun], health, now, unixMilliseconds))
                .OfType<Notice>(),
        ];
        if (begun.Length + changed.Length > 0)
        {
            leader.Request(new MapChange((draft, _) => Draft(draft, outbox, begun, changed)), "notices");
        }
    }

    // Two hosts that stop writes together make one message: the second one's.
    private static Verdict Draft(MapDraft draft, Outbox judged, Notice[] begun, Notice[] changed)
    {
        var present = new Outbox(draft.Private.Records);
        if (!present.Open.SequenceEqual(judged.Open) || !present.Receivers.Any())
        {
            return Verdict.NoChange;
        }

        Array.ForEach(begun, notice => Outbox.Post(draft, notice));
        foreach (Notice notice in changed)
        {
            if (
                notice.Kind == NoticeKind.Worse
                && !HasSpread(notice.Cause, notice.Earlier)
                && present
                    .Open.Concat(begun)
                    .Any(other => other.Cause.Id != notice.Cause.Id && Explains(other.Cause, notice.Cause))
            )
            {
                Notice told = present.Open.First(open => open.Cause.Id == notice.Cause.Id);
                Outbox.Amend(draft, new Notice(told) { Cause = notice.Cause, Earlier = notice.Earlier });
            }
            else
            {
                Outbox.Post(draft, notice);
            }
        }

        return Verdict.Drafted;

        static bool Explains(HealthCause told, HealthCause cause) =>
            HarmOf(cause) > DataState.Healthy && HarmOf(told) >= HarmOf(cause);
    }

    // Missing copies alone are no harm to clients.
    private static DataState HarmOf(HealthCause cause) =>
        DataStates.Parse(cause.Harm) is >= DataState.Damaged and var harm ? harm : DataState.Healthy;

    private static bool IsExpected(HealthCause cause) =>
        s_expected.Any(code => code.Name == cause.Id)
        || cause.Id.StartsWith(Maintenance.MaintenanceHealth.CausePrefix, StringComparison.Ordinal);

    private static bool HasSpread(HealthCause cause, HealthCause told) =>
        cause.Daemons.Except(told.Daemons).Any() || cause.Things.Except(told.Things).Any();

    // A check's code is the id of a cause that is nothing but that check. Its daemons need not be absent.
    private static bool IsOfDaemons(HealthCause cause) => HealthCodes.Find(cause.Id) is null;

    private static bool Covers(HealthCause wide, HealthCause narrow) =>
        IsOfDaemons(wide) && IsOfDaemons(narrow) && !HasSpread(narrow, wide);

    private IEnumerable<Notice> FindBegun(HealthCause[] causes, Notice[] open, TimeSpan now, long unixMilliseconds) =>
        from cause in causes
        where !cause.Muted && !open.Any(notice => notice.Cause.Id == cause.Id)
        let lasted = Lasted("begun " + cause.Id, now)
        let wait = IsExpected(cause) && HarmOf(cause) == DataState.Healthy ? s_patience
        : open.Any(notice => Covers(notice.Cause, cause)) ? s_stragglers
        : s_settling
        where lasted >= wait
        select new Notice
        {
            Kind = NoticeKind.Began,
            Cause = cause,
            BeganUnixMs = cause.SinceUnixMs > 0 ? cause.SinceUnixMs : unixMilliseconds - (long)lasted.TotalMilliseconds,
        };

    // Returns what has become of a cause that was announced; null if nothing is to be told.
    private Notice? Follow(
        Notice old,
        HealthCause[] causes,
        Notice[] told,
        Diagnosis health,
        TimeSpan now,
        long unixMilliseconds
    )
    {
        HealthCause was = old.Cause;
        var next = new Notice
        {
            Cause = was,
            BeganUnixMs = old.BeganUnixMs,
            Earlier = old.Earlier,
        };
        if (Array.Find(causes, cause => cause.Id == was.Id) is { } present)
        {
            return Compare(present, old, health, now, Age(old, unixMilliseconds)) is { } kind
                ? new Notice(next)
                {
                    Kind = kind,
                    Cause = present,
                    Earlier = was,
                }
                : null;
        }

        string[] stages = Array.Find(s_stages, row => row[0] == was.Id) ?? [was.Id];
        if (causes.Any(cause => cause.Codes.Intersect(stages).Any()))
        {
            return null; // its check stands below another cause, or has got worse
        }

        HealthCause[] heirs =
        [
            .. causes.Where(cause =>
                IsOfDaemons(was) && IsAbsence(cause) && cause.Daemons.Intersect(was.Daemons).Any()
            ),
        ];
        if (heirs.Any(heir => !heir.Muted && !told.Any(notice => notice.Cause.Id == heir.Id)))
        {
            return null; // some of its daemons are still away, and the receivers have not been told why
        }

        TimeSpan blind =
            s_untilInformed + (was.Id == HealthCodes.BucketUncounted.Name ? UncountedBuckets.Patience : default);
        bool isKnown = IsOfDaemons(was) || _seen.Contains(was.Id) || now - _leadingSince >= blind;
        if (
            !isKnown
            || now - _leadingSince < s_settling
            || Lasted("ended " + was.Id, now) < (ComesAndGoes(old) ? s_patience : s_ending)
        )
        {
            return null;
        }

        bool goesOn = heirs.Length > 0 && !was.Daemons.Except(heirs.SelectMany(heir => heir.Daemons)).Any();
        return new Notice(next)
        {
            Kind = goesOn ? NoticeKind.Replaced : NoticeKind.Ended,
            Headline = health.Headline,
            GivenUp =
                IsOfDaemons(was)
                && state.Map!.Osds.Any(osd =>
                    osd is { IsUp: false, IsIn: false } && was.Daemons.Contains(osd.Id.ToString())
                ),
        };

        bool IsAbsence(HealthCause cause) =>
            IsOfDaemons(cause)
            || cause.Codes.Any(code => code == HealthCodes.OsdDown.Name || code == HealthCodes.MonDown.Name);
    }

    // A clock that was ahead when a notice was made must not put off its reminder for long.
    private static TimeSpan Age(Notice notice, long unixMilliseconds) =>
        TimeSpan.FromMilliseconds(Math.Abs(unixMilliseconds - notice.TimeUnixMs));

    private bool ComesAndGoes(Notice open) =>
        !IsOfDaemons(open.Cause)
        && new Outbox(state.Records).Notices.Count(notice =>
            notice.Kind == NoticeKind.Ended
            && notice.Cause.Id == open.Cause.Id
            && Age(notice, open.BeganUnixMs) < s_retrying
        ) >= 2;

    // PGs that a new leader has not heard of yet harm nobody, but they count as unavailable.
    private NoticeKind? Compare(HealthCause present, Notice old, Diagnosis health, TimeSpan now, TimeSpan age)
    {
        HealthCause was = old.Cause;
        bool hasSpread =
            present.Daemons.Except(was.Daemons).Any()
            || (
                HasSpread(present, was)
                && (age >= s_retrying || (old.Kind != NoticeKind.Worse && present.Things.Count > was.Things.Count))
            );
        bool isWorse =
            !present.Muted && (HarmOf(present) > HarmOf(was) || present.Severity > was.Severity || hasSpread);
        bool isBetter =
            HarmOf(was) > DataState.Healthy
            && HarmOf(present) == DataState.Healthy
            && !health.Checks.Any(check => check.Is(HealthCodes.PgAvailability));
        bool isDue = !present.Muted && age >= TimeSpan.FromDays(1) && state.Map!.Level >= FormatLevel.Reminders;
        return isWorse && Lasted("worse " + was.Id, now) >= s_settling ? NoticeKind.Worse
            : isBetter && Lasted("better " + was.Id, now) >= s_easing ? NoticeKind.Better
            : isDue && !isWorse && !isBetter && Lasted("due " + was.Id, now) >= s_settling ? NoticeKind.Reminder
            : null;
    }

    // For how long something has been asked about in every round.
    private TimeSpan Lasted(string what, TimeSpan now) => now - (_holding[what] = _since.GetValueOrDefault(what, now));
}
