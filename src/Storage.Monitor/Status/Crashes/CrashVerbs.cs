using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Status;

/// <summary>The admin methods by which daemons report their crashes, and operators list and acknowledge them.</summary>
/// <param name="leader">Takes the changes.</param>
/// <param name="state">The replicated state.</param>
/// <param name="unixMilliseconds">Tells the cluster's time.</param>
internal sealed class CrashVerbs(MapLeader leader, MapState state, Func<long> unixMilliseconds)
{
    private const int LongestName = 300;

    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<CrashReportRequest>("CrashReport", Report);
        verbs.Query<CrashNameRequest>("CrashList", request => new CrashListReply { Crashes = { Find(request) } });
        verbs.Change<CrashNameRequest>("CrashAcknowledge", Acknowledge);
    }

    /// <summary>Whether an identity may run a daemon, and so speak of its crashes.</summary>
    public static bool MayReport(Principal who, Capabilities rights, ClusterMap map, string daemon) =>
        rights.IsAdmin
        || (
            map.Osds.FirstOrDefault(osd => osd.Id.ToString() == daemon) is { } osd
                ? rights.RunsOsds && DaemonNames.MayRunOsd(who.Name, (ulong)osd.Id.Value)
                : GatewayRecord.Find(map, daemon)?.Owner is { } owner
                    && (owner.Length == 0 ? rights.IsOperator : owner == who.Name)
        );

    private void Report(CrashReportRequest request, AdminReplyTo reply)
    {
        if (request.Crashes.Count > Crash.MostReported)
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"a report has at most {Crash.MostReported} crashes"
            );
        }

        leader.Change((draft, _) => Record(draft, request), reply);
    }

    private static Verdict Record(MapDraft draft, CrashReportRequest request)
    {
        ClusterMap map = draft.Base;
        string daemon = request.Daemon;
        if (map.Level < FormatLevel.Crashes)
        {
            throw new RefusedException(
                RefusalReason.NotAllowedNow,
                "crashes are recorded once the upgrade is finished"
            );
        }

        string incarnation = CrashLog.IncarnationOf(map, daemon) ?? throw NoSuch(daemon);
        List<Crash> known = new CrashLog(draft.Private.Records, draft.UnixMilliseconds).Of(daemon);

        // A host in maintenance may be switched off in any way.
        long planned = HostMaintenance
            .HostsOf(map)
            .Where(host => HostDaemons.Of(map, host.Host).Names.Contains(daemon))
            .Select(host => host.SinceUnixMilliseconds)
            .FirstOrDefault(long.MaxValue);
        Crash[] added =
        [
            .. from told in request.Crashes.DistinctBy(crash => crash.Life)
            let age = (long)Math.Clamp((double)request.NowUnixMs - told.RestartedUnixMs, 0, CrashLog.KeptMilliseconds)
            let restarted = draft.UnixMilliseconds - age
            where age < CrashLog.KeptMilliseconds && !known.Exists(crash => crash.Life == told.Life)
            select new Crash
            {
                Daemon = daemon,
                Host = GatewayReport.Printable(told.Host),
                Life = told.Life,
                RestartedUnixMs = restarted,
                Build = GatewayReport.Printable(told.Build),
                Reason = GatewayReport.Printable(told.Reason, Crash.LongestReason),
                Acknowledged = restarted >= planned,
                Incarnation = incarnation,
            },
        ];
        if (added.Length == 0)
        {
            return Verdict.NoChange;
        }

        CrashLog.Store(draft, daemon, [.. known, .. added]);
        new CrashLog(draft.Private.Records, draft.UnixMilliseconds).Trim(draft);
        string reason = added[^1].Reason.Length > 0 ? $": {added[^1].Reason}" : "";
        string crashes = added.Length == 1 ? "a crash" : $"{added.Length} crashes";
        draft.Log(EventLevel.Warn, daemon, $"{daemon} is back after {crashes}{reason}");
        return Verdict.Drafted;
    }

    private Crash[] Find(CrashNameRequest request)
    {
        string name = request.Name;
        Crash[] found =
        [
            .. new CrashLog(state.Records, unixMilliseconds()).All.Where(crash =>
                name.Length == 0 || crash.Daemon == name || crash.Host == name
            ),
        ];
        bool isKnown =
            found.Length > 0
            || name.Length == 0
            || CrashLog.IncarnationOf(state.Map!, name) is not null
            || HostDaemons.HostsOf(state.Map!).Contains(name);
        return isKnown ? found : throw NoSuch(name);
    }

    // Only those that were known when the operator asked.
    private void Acknowledge(CrashNameRequest request, AdminReplyTo reply)
    {
        Crash[] open = [.. Find(request).Where(crash => !crash.Acknowledged)];
        string done = open.Length == 1 ? "1 crash acknowledged" : $"{open.Length} crashes acknowledged";
        leader.Change(
            (draft, _) =>
            {
                bool changes = false;
                foreach (IGrouping<string, ulong> lives in open.GroupBy(crash => crash.Daemon, crash => crash.Life))
                {
                    List<Crash> crashes = new CrashLog(draft.Private.Records, draft.UnixMilliseconds).Of(lives.Key);
                    if (crashes.FindAll(crash => !crash.Acknowledged && lives.Contains(crash.Life)) is [_, ..] meant)
                    {
                        meant.ForEach(crash => crash.Acknowledged = true);
                        CrashLog.Store(draft, lives.Key, crashes);
                        changes = true;
                    }
                }

                if (changes)
                {
                    draft.Log(EventLevel.Info, draft.Author, done);
                }

                return changes ? Verdict.Drafted : Verdict.NoChange;
            },
            reply,
            () => done
        );
    }

    private static RefusedException NoSuch(string name) =>
        new(
            RefusalReason.NotFound,
            $"the cluster has no daemon or node '{GatewayReport.Printable(name, LongestName)}'; 'storage health "
                + "crashes' lists all crashes"
        );
}
