using Google.Protobuf;
using Storage.Cluster;
using Storage.Coding;
using Storage.Monitor.Status;
using Storage.Monitor.Trials;
using ClusterFiguresReply = Storage.Rpc.Admin.ClusterFiguresReply;

namespace Storage.Services;

/// <summary>Finds out whether a change would stop clients that work now. It makes the change in a trial and compares
/// the two maps, so it judges effects, and knows neither verbs nor settings. It does no I/O.</summary>
internal sealed class OutageForecast
{
    private readonly TrialChange _change;
    private readonly PgView[] _views;
    private readonly double _fullRatio;

    private OutageForecast(ClusterFiguresReply figures, IEnumerable<string>? quorum)
    {
        _change = new TrialChange(figures, quorum);
        _views = [.. _change.Trial.Views];
        _fullRatio = _change.Trial.Policy.FullRatio;
    }

    public ClusterMap Before => _change.Before;

    public ClusterMap After => _change.After;

    /// <summary>Tries a request of the admin API.</summary>
    /// <returns>Null if the monitors would refuse it, so that it stops nobody.</returns>
    public static OutageForecast? OfRequest(ClusterFiguresReply figures, string method, IMessage request)
    {
        var forecast = new OutageForecast(figures, null);
        if (!forecast._change.Trial.Run(method, request).IsNone)
        {
            return null;
        }

        forecast._change.Finish();
        return forecast;
    }

    /// <summary>Tries to stop daemons. Those that are no OSDs or monitors of the map are passed over.</summary>
    public static OutageForecast OfStop(
        ClusterFiguresReply figures,
        IEnumerable<string> quorum,
        IReadOnlyCollection<string> daemons
    )
    {
        var forecast = new OutageForecast(figures, quorum);
        (TrialChange change, ClusterMap map) = (forecast._change, forecast.Before);
        change.Stopped.UnionWith(
            map.Osds.Where(osd => osd.IsUp && daemons.Contains($"{osd.Id}")).Select(osd => osd.Id)
        );
        change.StoppedMonitors.UnionWith(
            map.Monitors.Select(monitor => monitor.Name).Where(name => daemons.Contains($"mon.{name}"))
        );
        change.Finish();
        return forecast;
    }

    /// <summary>One sentence for each way in which all clients of something would be stopped.</summary>
    public IEnumerable<string> Describe() =>
        DescribeCluster().Concat(DescribeGroups()).Concat(DescribeSpace()).Concat(DescribeLosses());

    private IEnumerable<string> DescribeCluster()
    {
        if (!_change.HasQuorum)
        {
            yield return $"the monitors would have no quorum without {string.Join(", ", _change.StoppedMonitors)}, so "
                + "no client could connect, and no failure would be healed";
        }

        if ((After.Flags & ~Before.Flags).HasFlag(ClusterFlags.Pause))
        {
            yield return "all reads and writes would wait until 'storage osd unset pause'";
        }

        if (_change.Stopped.Count > 0 && After.Flags.HasFlag(ClusterFlags.NoDown))
        {
            yield return "the flag nodown is set, so requests may wait for the stopped OSDs until those are back";
        }

        foreach (ulong client in After.Blocklist.Keys.Except(Before.Blocklist.Keys))
        {
            yield return $"all requests of client.{client:x} would fail, and it would have to be started anew";
        }

        foreach (string name in ClassesOf(Before).Except(ClassesOf(After)))
        {
            yield return $"S3 clients could no longer store objects in the class {name}";
        }

        foreach (PoolInfo pool in Before.VisiblePools.Where(pool => pool.Application == ProtectedPools.S3Application))
        {
            if (After.FindPool(pool.Id) is { } now && !ProtectedPools.IsOfS3(now))
            {
                yield return $"S3 clients could no longer store objects in pool {pool.Name}, and tenants with rights "
                    + "to it could read those that are there";
            }
        }

        static IEnumerable<string> ClassesOf(ClusterMap map) =>
            from pair in KnownSettings.StorageClasses.In(map).Split(',', StringSplitOptions.RemoveEmptyEntries)
            let name = pair.Split('=')[0].Trim()
            where name != "STANDARD"
            select name;
    }

    private string[] DescribeGroups()
    {
        string[] stopped =
        [
            .. from fate in GroupFate.AllOf(_change)
            where
                fate.Worst >= Harm.ReadOnly && After.FindPool(fate.Pool.Id) is not null && fate.Worst > PresentOf(fate)
            group fate by (fate.Pool.Id, Reads: fate.Worst > Harm.ReadOnly) into fates
            let pool = fates.First().Pool
            select $"{(fates.Key.Reads ? "reads and writes" : "writes")} would wait in {fates.Count()} of the "
                + $"{pool.PgCount} PGs of pool {MapTrial.LabelOf(After, pool)}",
        ];
        if (stopped.Length > 0 || _change.Stopped.Count == 0)
        {
            return stopped;
        }

        // The members that stay are enough by their number, but some of them may still lack objects.
        IEnumerable<PgView> healing = _views.Where(view =>
            view.Is("active") && !view.Is("stale") && view.Report is { MissingCopies: > 0 }
        );
        return OsdSafety.JudgeStop(Before, healing, _change.Stopped) is { Safe: false } verdict
            ? [$"requests may wait for objects that are not recovered yet ({verdict.Reasons[0]})"]
            : [];
    }

    private Harm PresentOf(GroupFate fate) =>
        fate.Source is { } source ? GroupFate.StateOf(Before, Before.FindPool(source.Pool)!, fate.Holders) : Harm.None;

    private IEnumerable<string> DescribeSpace()
    {
        Dictionary<long, PoolUsage> usage = PoolUsage.ByOwner(Before, _views);
        foreach (PoolInfo pool in After.VisiblePools)
        {
            PoolUsage held = usage.GetValueOrDefault(pool.Id);
            if (held.IsAtQuota(pool, 1) && !held.IsAtQuota(Before.FindPool(pool.Id)!, 1))
            {
                yield return $"pool {pool.Name} holds {Amount.Bytes(held.Bytes)} in {Amount.Count(held.Objects)} "
                    + "objects and would be at its quota, so writes that need new space would fail";
            }
        }

        double ratio = _change.Trial.Policy.FullRatio;
        int full = _change.Figures.Osds.Count(osd =>
            After.IsUp(new OsdId(osd.Id))
            && osd.UsedBytes >= osd.TotalBytes * ratio
            && osd.UsedBytes < osd.TotalBytes * _fullRatio
        );
        if (full > 0)
        {
            yield return $"{full} OSDs use more than {Amount.Share(ratio)} and would count as full, so writes that "
                + "need new space would fail";
        }
    }

    // No client stops, but a change that seems harmless would destroy data.
    private IEnumerable<string> DescribeLosses()
    {
        TimeSpan day = KnownSettings.LifecycleDay.In(After);
        if (day < KnownSettings.LifecycleDay.In(Before))
        {
            yield return "in all buckets, a lifecycle rule of 30 days would delete objects after "
                + Durations.Words(day * 30);
        }

        TimeSpan time = KnownSettings.PoolTrashTime.In(After);
        foreach (PoolInfo pool in Before.TrashedPools)
        {
            if (After.WithTrash.FindPool(pool.Id) is null)
            {
                yield return $"the removed pool {pool.Name} would be purged from the trash";
            }
            else if (time < KnownSettings.PoolTrashTime.In(Before))
            {
                yield return $"the removed pool {pool.Name} would be purged {Durations.Words(time)} after its removal";
            }
        }
    }
}
