using System.Globalization;
using Storage.Simulation.Checking;
using Storage.Simulation.Clusters;
using Storage.Simulation.Histories;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Running;

/// <summary>Lets a run's virtual time pass, and ends the run as soon as an invariant or a workload is broken.</summary>
/// <param name="cluster">Formed.</param>
/// <param name="history">The clients' calls, to say which have no answer.</param>
/// <param name="follower">Looks at its group after each step, or null.</param>
internal sealed class RunClock(SimulatedCluster cluster, History history, GroupFollower? follower)
{
    private readonly QuietWatch? _quietWatch = cluster.Osds.Length > 0 ? new QuietWatch(cluster, history) : null;
    private readonly ProgressWatch _progressWatch = new(cluster, history);
    private TimeSpan _watchesDue;
    private Exception? _broken;

    /// <summary>Lets so much time pass.</summary>
    public void RunFor(TimeSpan span)
    {
        TimeSpan limit = cluster.Loop.Now + span;
        while (cluster.Loop.Now < limit)
        {
            TimeSpan left = limit - cluster.Loop.Now;
            TimeSpan step = TimeSpan.FromMilliseconds(20);
            cluster.Loop.RunFor(left < step ? left : step);
            ThrowIfBroken();
        }
    }

    /// <summary>Lets time pass until the condition holds; at the deadline the run fails with that text.</summary>
    public void Await(Func<bool> condition, TimeSpan deadline, string otherwise, Func<string?>? detail = null)
    {
        TimeSpan began = cluster.Loop.Now;
        while (!condition())
        {
            ThrowIfBroken();
            if (cluster.Loop.Now >= deadline)
            {
                throw new SimulationFailedException(
                    string.Create(
                        CultureInfo.InvariantCulture,
                        $"{otherwise} after a wait of {(cluster.Loop.Now - began).TotalSeconds:F0} s; "
                            + $"{detail?.Invoke() ?? Waiting()}"
                    )
                );
            }

            cluster.Loop.RunFor(TimeSpan.FromMilliseconds(50));
        }
    }

    /// <summary>Lets time pass until all tasks have ended, and throws what they threw.</summary>
    public void AwaitAll(Task[] tasks, TimeSpan within, string otherwise)
    {
        Await(() => Array.TrueForAll(tasks, t => t.IsCompleted), cluster.Loop.Now + within, otherwise);
        foreach (Task task in tasks)
        {
            task.GetAwaiter().GetResult();
        }
    }

    /// <summary>A workload has failed: the run ends with the next step.</summary>
    public void OnBroken(Exception e) => _broken ??= e;

    private string Waiting() =>
        string.Join("; ", history.Entries.Where(e => e.Outcome is null).TakeLast(5).Select(e => $"{e.ObjectName} {e}"));

    private void ThrowIfBroken()
    {
        follower?.Look();
        cluster.CheckInvariants();
        _quietWatch?.Check();
        if (cluster.Loop.Now >= _watchesDue)
        {
            _watchesDue = cluster.Loop.Now + FaultTolerance.Interval;
            cluster.Tolerance.Update();
            _progressWatch.Check();
            cluster.Health.Check();
        }

        if (_broken is not null)
        {
            throw new SimulationFailedException($"a client or the operator failed: {_broken}", _broken);
        }
    }
}
