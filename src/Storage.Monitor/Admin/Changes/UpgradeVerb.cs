using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>The admin method that ends an upgrade: daemons write newer formats once all of them read those.
/// </summary>
internal sealed class UpgradeVerb(MapLeader leader, Func<QuorumView> quorum, Random random)
{
    /// <summary>Adds the method.</summary>
    public void AddTo(AdminVerbs verbs) =>
        verbs.Change<FinishUpgradeRequest>("FinishUpgrade", (_, reply) => FinishUpgrade(reply));

    private void FinishUpgrade(AdminReplyTo reply)
    {
        string message = "";
        leader.Change(
            (draft, change) =>
            {
                if (draft.Base.Level >= FormatLevel.Newest)
                {
                    message = $"nothing to do: daemons write formats of level {draft.Base.Level} already";
                    return Verdict.NoChange;
                }

                QuorumView view = quorum();
                string[] older = [.. OlderMonitors(view), .. OlderOsds(draft.Base), .. OlderGateways()];
                if (older.Length > 0)
                {
                    return change.Refuse(
                        RefusalReason.NotAllowedNow,
                        $"{string.Join(", ", older)}: update and start them first; daemons of an older release cannot "
                            + "come back afterwards"
                    );
                }

                // It may be of an older release, and its vote may be needed to take it out.
                if (view.IsRemovingMonitor)
                {
                    return change.Refuse(
                        RefusalReason.NotAllowedNow,
                        "a monitor that was removed has not left the quorum yet: try again in a few seconds"
                    );
                }

                if (draft.Base.Level < FormatLevel.OperatorObjects)
                {
                    draft.SetConfiguration(OperatorObjects.SuffixKey, OperatorObjects.DrawSuffix(random));
                }

                draft.RaiseLevel(FormatLevel.Newest);
                message = $"daemons write formats of level {FormatLevel.Newest} from now on";
                if (draft.Base.Osds.Where(osd => !osd.IsUp).Select(osd => osd.Id).ToArray() is [_, ..] down)
                {
                    message += $". Down, and refused until they run this release: {string.Join(", ", down)}";
                }

                message += Tiers.CopiesAboveCode.LeaveInPlace(draft) is { } advice ? $". {advice}" : "";
                draft.Log(EventLevel.Info, draft.Author, $"the upgrade is finished: {message}");
                return Verdict.Drafted;
            },
            reply,
            () => message
        );
    }

    private static IEnumerable<string> OlderMonitors(QuorumView view) =>
        from name in view.Monitors
        let level = view.Levels.GetValueOrDefault(name)
        where level < FormatLevel.Newest
        select $"mon.{name} {(level == 0 ? "does not run" : "runs an older release")}";

    private IEnumerable<string> OlderGateways() =>
        from gateway in leader.Gateways.List()
        where gateway.Record.State == GatewayState.Up && gateway.Level < FormatLevel.Newest
        let why = gateway.Level == 0 ? "has not reported yet" : "runs an older release"
        select $"gateway {gateway.Record.Name} {why}";

    // One that is down has to be of this release when it returns: whether it is, nobody can know.
    private IEnumerable<string> OlderOsds(ClusterMap map) =>
        from osd in map.Osds
        where osd.IsUp
        let report = leader.Statistics.Of(osd.Id)
        where report is null || report.Level < FormatLevel.Newest
        select $"{osd.Id} {(report is null ? "has not reported yet" : "runs an older release")}";
}
