using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Core;
using Storage.Monitor.Status;

namespace Storage.Monitor.Quorum;

/// <summary>
/// Stops a leader whose state is older than the cluster's. An OSD <em>dissents</em> if it has a map that the monitors
/// have not made. While as many OSDs dissent as follow, the monitors are taken to be wrong, and change nothing. Fewer
/// dissenters are only kept out, so that one stray disk cannot stop a cluster. What clients claim never counts.
/// </summary>
internal sealed class HistoryGuard(MonitorContext context, RaftDriver driver)
{
    private const string Rebuild = "stop all monitors, start all OSDs, and run 'storage mon rebuild --from-osds'";

    private static readonly TimeSpan s_remembered = TimeSpan.FromSeconds(10);

    // A new leader may hear of a stray OSD before the others have reported.
    private static readonly TimeSpan s_firstReports = TimeSpan.FromSeconds(3);

    private readonly SortedDictionary<int, (Epoch Epoch, TimeSpan At)> _dissenters = [];
    private readonly Dictionary<int, TimeSpan> _heard = [];
    private bool _isLogged;

    private string Summary =>
        $"the monitors' state (epoch {context.State.Epoch}) is older than the cluster's, as after a restore, so "
        + "they change nothing";

    /// <summary>An OSD has reported to this leader.</summary>
    public void OnHeard(OsdId osd)
    {
        if (context.Map?.FindOsd(osd) is not null)
        {
            _heard[osd.Value] = context.Loop.Now;
        }
    }

    /// <summary>An OSD has a map that its monitor does not know.</summary>
    public void OnUnknownMap(OsdId osd, MapStamp stamp) =>
        // A leader that was deposed without knowing it is behind too. After a confirmed read, this monitor has every
        // epoch that was committed before the OSD spoke.
        driver.Read(confirmed =>
        {
            if (confirmed && (stamp.Epoch > context.State.Epoch || context.State.Contradicts(stamp)))
            {
                _dissenters[osd.Value] = (stamp.Epoch, context.Loop.Now);
                Judge();
            }
        });

    /// <summary>Halts the map or lets it go on. Called with each tick.</summary>
    public void Judge()
    {
        TimeSpan now = context.Loop.Now;
        MapLeader leader = context.Leader;
        int reporting = CountFollowers(s_remembered),
            followers = CountFollowers(OsdBoot.LongestDelay + s_remembered); // an OSD is silent until it boots

        // Without followers nothing is forgotten: to stop all OSDs does not make the monitors right.
        foreach ((int osd, (Epoch _, TimeSpan at)) in _dissenters.ToArray())
        {
            if (!leader.IsLeading || (reporting > 0 && now - at > s_remembered))
            {
                _dissenters.Remove(osd);
            }
        }

        bool halts = _dissenters.Count > 0 && _dissenters.Count >= followers;
        bool isSure = halts && now - leader.LeadingSince >= s_firstReports;
        leader.Halt = halts
            ? new Refusal(isSure ? RefusalReason.NotAllowedNow : RefusalReason.Unavailable, $"{Summary}: {Rebuild}")
            : null;
        if (isSure && !_isLogged)
        {
            string text = $"{Describe().First()}; {Summary}: {Rebuild}";
            leader.Log(EventLevel.Error, text);
            context.Log.LogError("mon.{Name}: {Text}", context.Name, text);
        }

        _isLogged = isSure;
    }

    /// <summary>Adds the health check for the dissenters, if there are any.</summary>
    public void AddFindings(List<HealthFinding> findings)
    {
        if (context.Leader.Halt is not null)
        {
            HealthReport.Add(findings, HealthCodes.MonStateOld, Summary, [.. Describe()], Rebuild);
            return;
        }

        HealthReport.Add(
            findings,
            HealthCodes.OsdMapForked,
            $"{HealthReport.Plural(_dissenters.Count, "osd")} with maps of another history cannot join",
            [.. Describe()],
            "if the monitors and the other OSDs came back from older copies, only these have the writes since, which "
                + "are lost without them: stop all monitors and the other OSDs, and run 'storage mon rebuild "
                + "--from-osds'. Otherwise stop each of them, and replace it ('storage osd replace N --device DISK "
                + "--wipe')"
        );
    }

    private int CountFollowers(TimeSpan heardWithin) =>
        _dissenters.Count == 0
            ? 0
            : _heard.Count(osd => context.Loop.Now - osd.Value < heardWithin && !_dissenters.ContainsKey(osd.Key));

    private IEnumerable<string> Describe() =>
        _dissenters.Select(osd => $"osd.{osd.Key} has a map of epoch {osd.Value.Epoch} that the monitors do not know");
}
