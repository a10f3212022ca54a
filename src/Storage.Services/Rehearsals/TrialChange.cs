using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor;
using Storage.Monitor.Core;
using Storage.Monitor.Trials;
using ClusterFiguresReply = Storage.Rpc.Admin.ClusterFiguresReply;

namespace Storage.Services;

/// <summary>A change in the course of a rehearsal. Its steps are made first. Then <see cref="Finish"/> lets the
/// failures among them happen together, and lets the monitors react.</summary>
internal sealed class TrialChange
{
    public TrialChange(ClusterFiguresReply figures, IEnumerable<string>? quorum)
    {
        Figures = figures;
        Trial = new MapTrial(figures);
        Before = Failed = After = Trial.Map.WithoutTrash;
        AbsentMonitors = quorum is null ? [] : [.. Before.Monitors.Select(monitor => monitor.Name).Except(quorum)];
    }

    public ClusterFiguresReply Figures { get; }

    public MapTrial Trial { get; }

    /// <summary>The cluster's map.</summary>
    public ClusterMap Before { get; }

    /// <summary>The map a few seconds after the change: failed OSDs are down, and not out yet.</summary>
    public ClusterMap Failed { get; private set; }

    /// <summary>The map in which the cluster comes to rest.</summary>
    public ClusterMap After { get; private set; }

    /// <summary>The OSDs that stop, whether their data survives or not.</summary>
    public HashSet<OsdId> Stopped { get; } = [];

    /// <summary>The OSDs whose data is gone.</summary>
    public HashSet<OsdId> Destroyed { get; } = [];

    /// <summary>The sizes of the OSDs that the change adds.</summary>
    public List<Rpc.Admin.OsdFigures> AddedOsds { get; } = [];

    /// <summary>The names of the monitors that stop.</summary>
    public SortedSet<string> StoppedMonitors { get; } = new(StringComparer.Ordinal);

    /// <summary>The names of the monitors that are out of the quorum already.</summary>
    public IReadOnlyList<string> AbsentMonitors { get; }

    /// <summary>Whether a majority of the monitors is left. Without one the map cannot change.</summary>
    public bool HasQuorum =>
        StoppedMonitors.Count == 0
        || 2 * (StoppedMonitors.Count + AbsentMonitors.Count(name => !StoppedMonitors.Contains(name)))
            < Before.Monitors.Count;

    /// <summary>How long the monitors wait before they mark lost OSDs out; zero if they mark none out.</summary>
    public TimeSpan Wait { get; private set; }

    /// <summary>Why the monitors want a confirmation; empty if they do not.</summary>
    public string Refusal { get; private set; } = "";

    public List<string> Notes { get; } = [];

    /// <summary>Carries out an admin request. If the monitors want it confirmed, their reason is kept.</summary>
    /// <param name="method">Its name in admin.proto.</param>
    /// <param name="request">Makes the request, unconfirmed or confirmed.</param>
    /// <exception cref="ServiceException">The monitors would refuse it also when it is confirmed.</exception>
    public void Ask(string method, Func<bool, IMessage> request)
    {
        Refusal refusal = Trial.Run(method, request(false));
        if (refusal.Reason == RefusalReason.NotAllowedNow)
        {
            Refusal = Refusal.Length > 0 ? Refusal : refusal.Message;
            refusal = Trial.Run(method, request(true));
        }

        Require(refusal);
    }

    /// <summary>Ends the rehearsal if the monitors have refused a step.</summary>
    public static void Require(Refusal refusal)
    {
        if (!refusal.IsNone)
        {
            throw new ServiceException(
                refusal.Reason switch
                {
                    RefusalReason.NotFound => ErrorCode.NotFound,
                    RefusalReason.NotAllowedNow => ErrorCode.Refused,
                    _ => ErrorCode.Invalid,
                },
                $"the monitors would refuse this change: {refusal.Message}"
            );
        }
    }

    /// <summary>Stops the monitors that run on the machines below a bucket. A monitor's machine is the host of its
    /// name, or the one whose OSDs have its address.</summary>
    public void StopMonitorsAt(string bucket, IReadOnlyCollection<OsdId> osds)
    {
        var domains = new FailureDomains(Before.Crush);
        HashSet<string> names = [bucket, .. osds.SelectMany(domains.LocationOf).Where(IsHost).Select(at => at.Name)];
        HashSet<OsdId> inside = [.. osds];
        ILookup<bool, string> addresses = Before.Osds.ToLookup(osd => inside.Contains(osd.Id), osd => osd.Address.Host);
        StoppedMonitors.UnionWith(
            from monitor in Before.Monitors
            where
                names.Contains(monitor.Name)
                || Before.Stretch?.SiteOf(monitor) == bucket
                || (addresses[true].Contains(monitor.Address.Host) && !addresses[false].Contains(monitor.Address.Host))
            select monitor.Name
        );

        static bool IsHost((string Type, string Name) at) => at.Type == "host";
    }

    public void Finish()
    {
        Trial.FinishSplits();
        if (Stopped.Count > 0)
        {
            Trial.MarkDown(Stopped);
        }

        Failed = After = Trial.Map.WithoutTrash;
        OsdId[] lost = [.. Destroyed.Where(IsAwaited)];
        if (lost.Length > 0 && HasQuorum)
        {
            Trial.MarkOutAsMonitorsWould(lost);
            After = Trial.Map.WithoutTrash;
            int left = lost.Count(IsAwaited);
            Wait = left < lost.Length ? Trial.Policy.DownOutInterval : TimeSpan.Zero;
            if (left > 0)
            {
                Notes.Add(
                    $"The monitors would not mark {left} of the {lost.Length} lost OSDs out by themselves (see the "
                        + "flag noout, mon_osd_down_out_interval and mon_osd_min_in_ratio), so their data is not "
                        + "copied again. Add '; drain NAME' to rehearse marking them out by hand."
                );
            }
        }

        bool IsAwaited(OsdId osd) => After.FindOsd(osd) is { IsIn: true } && After.Stretch?.LeavesOut(osd) != true;
    }
}
