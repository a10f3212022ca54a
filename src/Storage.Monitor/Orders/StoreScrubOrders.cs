using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Quorum;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Orders;

/// <summary>Has daemons check the files that their next start needs, and tells who has not finished.</summary>
internal sealed class StoreScrubOrders(MonitorContext context, OsdRequests requests, MonitorScrubs monitors)
{
    /// <summary>Asks all monitors, and once each OSD that serves one of some PGs.</summary>
    /// <param name="groups">The PGs.</param>
    /// <param name="anew">Begins new checks; if false, only asks how those stand.</param>
    /// <param name="done">Gets the daemons whose verdict this monitor does not have yet.</param>
    public void Order(IEnumerable<PgId> groups, bool anew, Action<PgScrubReply> done)
    {
        if (anew)
        {
            monitors.Request();
        }

        monitors.Tick(); // proofs follow the verdicts of all who are no longer pending
        var result = new PgScrubReply { Instructed = { monitors.Pending } };
        OsdId[] osds =
        [
            .. groups
                .SelectMany(group => context.Map!.Locate(group).Acting)
                .Distinct()
                .Where(osd => context.Leader.Statistics.Of(osd) is not { Level: < FormatLevel.StoreScrubs }),
        ];
        int open = osds.Length;
        if (open == 0)
        {
            done(result);
        }

        foreach (OsdId osd in osds)
        {
            requests.Order(osd, default, PgCommand.ScrubStore, anew ? 1 : 0, (refusal, verdict) =>
            {
                // Proofs follow the OSD's report, which may come after this answer.
                if (!refusal.IsNone)
                {
                    result.Failures.Add($"{osd}: {refusal.Message}");
                }
                else if (verdict != StoreFaults.Verdict(context.Leader.Statistics.Of(osd)?.Faults.Damage ?? ""))
                {
                    result.Instructed.Add(osd.ToString());
                }

                if (--open == 0)
                {
                    done(result);
                }
            });
        }
    }
}
