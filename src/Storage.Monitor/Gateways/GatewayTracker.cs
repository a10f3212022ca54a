using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;

namespace Storage.Monitor.Gateways;

/// <summary>
/// Keeps the map's records of NBD and S3 gateways true, on the leader. Reports are remembered in memory only, and the
/// map changes when a gateway comes, dies or stops. So a new leader knows from the map whom to expect, and gives each
/// of them the whole time limit to report.
/// </summary>
/// <param name="leader">Takes the changes of the map.</param>
internal sealed class GatewayTracker(MapLeader leader)
{
    /// <summary>Gateways that one identity may have in the map, not counting stopped ones.</summary>
    public const int MostPerIdentity = 1000;

    /// <summary>Stopped gateways that the map keeps; those that stopped first are forgotten first.</summary>
    public const int MostStopped = 1000;

    private static readonly TimeSpan s_stoppedAreKept = TimeSpan.FromDays(1);

    // Two processes that claim one name must not make an epoch with each report.
    private static readonly TimeSpan s_betweenChanges = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan s_betweenCorrections = TimeSpan.FromMinutes(1);

    private readonly SortedDictionary<string, Heard> _heard = new(StringComparer.Ordinal);
    private readonly OlderGateways _older = new();
    private readonly SharedAddressWatch _addresses = new();
    private (object? Settings, GatewayRecord[] Records) _parsed = (null, []);
    private TimeSpan _watchingSince;
    private TimeSpan _now;

    private GatewayRecord[] Records
    {
        get
        {
            if (leader.Map is { } map && !ReferenceEquals(map.Configuration, _parsed.Settings))
            {
                _parsed = (map.Configuration, [.. GatewayRecord.AllOf(map)]);
            }

            return _parsed.Records;
        }
    }

    /// <summary>This monitor has begun to lead.</summary>
    public void Start(TimeSpan now)
    {
        _heard.Clear();
        _older.Clear();
        _addresses.Clear();
        _watchingSince = _now = now;
    }

    /// <summary>The leader's loop stood still, so silence until now is not the gateways' fault.</summary>
    public void Resume(TimeSpan now) => _watchingSince = now;

    /// <summary>Takes a gateway's report.</summary>
    /// <param name="report">What it says.</param>
    /// <param name="instance">Its process.</param>
    /// <param name="sender">Whom it has proved to be.</param>
    /// <param name="now">Time on the loop.</param>
    /// <returns>Why the report is refused; null if it is not.</returns>
    public string? Handle(GatewayReport report, ulong instance, Principal sender, TimeSpan now)
    {
        _now = now;
        if (leader.Map is not { } map || !MayServe(sender, map))
        {
            return $"{sender.Name} has no rights to any pool";
        }

        string owner = sender.Key.Length == 0 ? "" : sender.Name;
        GatewayRecord? known = GatewayRecord.Find(map, report.Name);
        Heard? before = _heard.GetValueOrDefault(report.Name);
        bool isTenant = sender.IsTenantIn(map);
        if (known is { State: not GatewayState.Stopped, Owner.Length: > 0 } && known.Owner != owner && isTenant)
        {
            return $"{known.Owner} runs a gateway of that name";
        }

        if (before is null && known is null && CountOf(owner) >= MostPerIdentity)
        {
            return $"{sender.Name} has {MostPerIdentity} gateways already; 'storage gateway rm' forgets dead ones";
        }

        // A report that went through a slow monitor can arrive after the same process has said that it stops. It
        // would bring the gateway back, and its silence would then raise an alarm.
        if (
            !report.IsStopping
            && (
                (known is { State: GatewayState.Stopped } && known.Instance == instance)
                || (before is { Report.IsStopping: true } && before.Instance == instance)
            )
        )
        {
            return null;
        }

        // Hosts send their data to every portal that is announced, so a tenant's own gateway must have none. The same
        // holds for shared addresses.
        report = isTenant ? report with { Portals = null, SharedAddresses = "", HeldAddresses = "" } : report;
        _heard[report.Name] = new Heard(report, instance, owner, now) { ChangedAt = before?.ChangedAt };
        if (known is not null)
        {
            Reconcile(report.Name, known); // new names wait for the next tick, which enters them in one epoch
        }

        return null;
    }

    /// <summary>Takes what a monitor tells of a gateway that is too old to report.</summary>
    public void HandleOlder(GatewayReport report, ulong instance, Principal sender, TimeSpan now)
    {
        if (leader.Map is { } map && MayServe(sender, map))
        {
            _older.Note(report, instance, sender.Key.Length == 0 ? "" : sender.Name, now);
        }
    }

    /// <summary>Enters new gateways, marks silent ones down, and forgets those that are of no interest.</summary>
    public void Tick(TimeSpan now, long unixMilliseconds)
    {
        _now = now;
        _older.Expire(now);
        Dictionary<string, GatewayRecord> records = Records.ToDictionary(record => record.Name, StringComparer.Ordinal);
        foreach (string name in Records.Select(record => record.Name).Union(_heard.Keys).ToArray())
        {
            if (!records.TryGetValue(name, out GatewayRecord? known) && Fresh(name) is null)
            {
                _heard.Remove(name);
            }
            else
            {
                Reconcile(name, known);
            }
        }

        _addresses.Update(now, _heard.Keys.Select(name => Fresh(name)?.Report).OfType<GatewayReport>());
        long limit = unixMilliseconds - (long)s_stoppedAreKept.TotalMilliseconds;
        foreach (
            GatewayRecord old in Records
                .Where(record => record.State == GatewayState.Stopped)
                .OrderByDescending(record => record.SinceUnixMilliseconds)
                .Where((record, index) => index >= MostStopped || record.SinceUnixMilliseconds < limit)
        )
        {
            Request(old.Name, (known, _) => known == old ? null : known);
        }
    }

    /// <summary>All gateways: those of the map, then those of older releases that are connected.</summary>
    /// <returns>Each with the newest formats that it reads; 0 if it has not reported to this leader lately.</returns>
    public IReadOnlyList<(GatewayRecord Record, byte Level)> List() =>
        [
            .. Records.Select(record =>
                record.State == GatewayState.Up && Fresh(record.Name) is { } heard
                    ? (record with { Build = heard.Report.Build }, heard.Report.Level)
                    : (record, (byte)0)
            ),
            .. _older.List(),
        ];

    /// <summary>What the gateways that report now say of clients that they keep dropping, a line for each.</summary>
    public string[] ListDroppedClients() => ListSaid(report => report.DroppedClients);

    /// <inheritdoc cref="SharedAddressWatch.Astray"/>
    public IReadOnlyList<string> AstrayAddresses => _addresses.Astray;

    /// <summary>What they say of their periodic work that keeps failing, a line for each.</summary>
    public string[] ListFailingChores() => ListSaid(report => report.FailingChores);

    /// <summary>The changes of volumes that have stopped half-way. Every gateway sees the same ones.</summary>
    public string[] ListUnfinishedVolumes() =>
        [
            .. _heard
                .Keys.Select(name => Fresh(name)?.Report)
                .SelectMany(report =>
                    report is { IsStopping: false }
                        ? report.UnfinishedVolumes.Split(" | ", StringSplitOptions.RemoveEmptyEntries)
                        : []
                )
                .DistinctBy(line =>
                    line.Split([" has stopped", " cannot be", " waits for"], 2, StringSplitOptions.None)[0]
                ),
        ];

    /// <summary>The shares that are nearly full. Every gateway sees the same ones, but a tenant's own one may not speak
    /// of them.</summary>
    public string[] ListFullShares() =>
        _heard
            .Keys.Select(name => Fresh(name)?.Report)
            .Select(report =>
                report is { IsStopping: false, Portals: not null }
                    ? report.FullShares.Split(" | ", StringSplitOptions.RemoveEmptyEntries)
                    : []
            )
            .MaxBy(lines => lines.Length)
        ?? [];

    private string[] ListSaid(Func<GatewayReport, string> text) =>
        [
            .. from name in _heard.Keys
            let report = Fresh(name)?.Report
            where report is { IsStopping: false } && text(report).Length > 0
            select $"{name}: {text(report)}",
        ];

    private static bool MayServe(Principal sender, ClusterMap map) =>
        sender.RightsIn(map) is { } rights
        && (rights.IsOperator || map.VisiblePools.Any(pool => rights.In(pool) != Access.None));

    private static (EventLevel Level, string Text)? Describe(GatewayRecord? before, GatewayRecord? after) =>
        after switch
        {
            null => before is null ? null : (EventLevel.Info, $"gateway {before.Name} is forgotten"),
            _ when IsRestart(before, after) => (EventLevel.Info, $"gateway {after.Name} has started again"),
            _ when before?.State == after.State => null,
            { State: GatewayState.Up } => (EventLevel.Info, $"gateway {after.Name} is up at {after.Address}"),
            { State: GatewayState.Down } => (EventLevel.Warn, $"gateway {after.Name} is down: it does not report"),
            _ => (EventLevel.Info, $"gateway {after.Name} was stopped"),
        };

    // After a power cut of all nodes no leader has seen the gateway down. Release 1.4 stored no instance.
    private static bool IsRestart(GatewayRecord? before, GatewayRecord after) =>
        before is { State: GatewayState.Up, Instance: not 0 }
        && after.State == GatewayState.Up
        && after.Instance != before.Instance;

    private int CountOf(string owner) =>
        Records
            .Where(record => record.Owner == owner && record.State != GatewayState.Stopped)
            .Select(record => record.Name)
            .Union(_heard.Where(entry => entry.Value.Owner == owner).Select(entry => entry.Key))
            .Count();

    private Heard? Fresh(string name) =>
        _heard.GetValueOrDefault(name) is { } heard && _now - heard.At <= leader.Policy.GatewayTimeout ? heard : null;

    private void Reconcile(string name, GatewayRecord? known)
    {
        Heard? heard = _heard.GetValueOrDefault(name);
        GatewayRecord? wanted = Judge(name, known, Records);

        // Hosts wait for a gateway's portals, so these do not wait like other corrections.
        bool isUrgent =
            (wanted?.State, wanted?.PortalId, wanted?.Portals, wanted?.SharedAddresses)
            != (known?.State, known?.PortalId, known?.Portals, known?.SharedAddresses);
        TimeSpan pause = isUrgent ? s_betweenChanges : s_betweenCorrections;
        if (wanted != known && !(_now - heard?.ChangedAt < pause))
        {
            heard?.ChangedAt = _now;
            Request(name, (present, draft) => Judge(name, present, PortalIds.GatewaysOf(draft)));
        }
    }

    // What the map should say of a gateway; null for nothing.
    private GatewayRecord? Judge(string name, GatewayRecord? known, IEnumerable<GatewayRecord> all)
    {
        Heard? heard = Fresh(name);
        if (
            (heard?.Owner ?? known?.Owner) is { Length: > 0 } owner
            && !leader.Map!.Security.Entities.ContainsKey(owner)
        )
        {
            return null; // its node or its identity was removed from the cluster
        }

        if (heard is { Report: var report })
        {
            return report.IsStopping
                ? known is null
                    ? null
                    : known with
                    {
                        State = GatewayState.Stopped,
                        Instance = heard.Instance,
                    }
                : new GatewayRecord(name, report.Host, report.Address, report.Build)
                {
                    SinceUnixMilliseconds = known?.SinceUnixMilliseconds ?? 0,
                    Instance = heard.Instance,
                    Owner = heard.Owner,
                    Portals = report.Portals,
                    SharedAddresses = leader.Map!.Level >= FormatLevel.SharedAddresses ? report.SharedAddresses : "",
                    PortalId = report.Portals is null ? 0 : PortalIds.Choose(known, all),
                };
        }

        if (known is null || _now - _watchingSince <= leader.Policy.GatewayTimeout)
        {
            return known;
        }

        // An operator has gone back to the older release, whose gateway will never report.
        if (_older.HasReplaced(known, _heard.GetValueOrDefault(name)?.At ?? TimeSpan.Zero))
        {
            return null;
        }

        return known.State == GatewayState.Up ? known with { State = GatewayState.Down } : known;
    }

    // The change is judged again when it is drafted: a report may have come meanwhile.
    private void Request(string name, Func<GatewayRecord?, MapDraft, GatewayRecord?> change) =>
        leader.Request(new MapChange((draft, _) => Draft(draft, name, change)), ("gateway", name));

    private static Verdict Draft(MapDraft draft, string name, Func<GatewayRecord?, MapDraft, GatewayRecord?> change)
    {
        string key = GatewayRecord.KeyOf(name);
        GatewayRecord? before = GatewayRecord.Decode(name, draft.GetConfiguration(key));
        GatewayRecord? after = change(before, draft);
        if (after == before)
        {
            return Verdict.NoChange;
        }

        if (after is not null && (after.State != before?.State || IsRestart(before, after)))
        {
            after = after with { SinceUnixMilliseconds = draft.UnixMilliseconds };
        }

        draft.SetConfiguration(key, after?.Encode());
        if (Describe(before, after) is var (level, text))
        {
            draft.Log(level, name, text);
        }

        return Verdict.Drafted;
    }

    private sealed record Heard(GatewayReport Report, ulong Instance, string Owner, TimeSpan At)
    {
        /// <summary>When a change of its record was last asked for.</summary>
        public TimeSpan? ChangedAt { get; set; }
    }
}
