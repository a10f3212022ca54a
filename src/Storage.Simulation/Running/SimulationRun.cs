using Storage.Invariants;
using Storage.Messaging;
using Storage.S3;
using Storage.Simulation.Clusters;
using Storage.Simulation.Faults;
using Storage.Simulation.Histories;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Running;

/// <summary>
/// One seed: forms a cluster, lets clients work under faults, ends the faults, and checks that everything is clean in
/// time, that all copies are the same, and that the calls can be explained. Runs on the calling thread alone; runs on
/// other threads may go beside it.
/// </summary>
public sealed class SimulationRun
{
    private const int TimelineLength = 200;

    private readonly Scenario _scenario;
    private readonly ulong _seed;
    private readonly EventTrace _trace = new();
    private readonly Coverage _coverage = new();
    private readonly History _history = new();
    private readonly string? _watched;
    private InvariantException? _brokenInvariant;

    /// <summary>Creates a run.</summary>
    /// <param name="seed">Decides everything.</param>
    /// <param name="scenario">What it is made of.</param>
    /// <param name="follower">Told a line for each event, or null.</param>
    /// <param name="watched">A PG, or a PG and an object in it (<c>1.3/name</c>): the follower is told where its copies
    /// stand, whenever that changed.</param>
    public SimulationRun(ulong seed, Scenario scenario, Action<string>? follower = null, string? watched = null)
    {
        ArgumentNullException.ThrowIfNull(scenario);
        scenario.Validate();
        _seed = seed;
        _scenario = MixDraw.Choose(scenario, seed).Vary(new Random(unchecked((int)(seed ^ (seed >> 32)) * 104729)));
        _trace.Follower = follower;
        _watched = watched;
    }

    /// <summary>The source of all chance in the run of a seed.</summary>
    internal static Random RandomOf(ulong seed) => new(unchecked((int)(seed ^ (seed >> 32)) * 7919));

    /// <summary>Runs to the end.</summary>
    /// <returns>What was found; never throws for what the cluster did.</returns>
    public SimulationResult Execute() => Invariant.Divert(failure => _brokenInvariant ??= failure, Run);

    private SimulationResult Run()
    {
        Random random = RandomOf(_seed);
        var draws = new Random(random.Next());
        FaultPlan drawn = _scenario.DrawPlan?.Invoke(draws) ?? FaultPlan.Draw(_scenario, draws);
        FaultPlan plan = _scenario.Plan ?? drawn;
        var cluster = new SimulatedCluster(_scenario, random, _trace, _coverage);
        GroupFollower? groupFollower =
            _watched is not null && _trace.Follower is { } follower
                ? new GroupFollower(cluster, _watched, follower)
                : null;
        if (_scenario.Tiers.Count > 0)
        {
            _coverage.Count($"code.{new TierShape(_scenario.Size, _scenario.Layout)},{_scenario.Tiers[0]}");
            _coverage.Count($"mix.{_scenario.DrawnMix ?? _scenario.Name}");
        }
        else if (_scenario.Layout is { } code)
        {
            _coverage.Count($"code.{code}");
            _coverage.Count($"mix.{_scenario.DrawnMix ?? _scenario.Name}");
        }

        string? failure = null;
        string stage = "forming the cluster";
        try
        {
            cluster.Form();
            stage = "working under faults";
            var stages = new RunStages(cluster, _history, new RunClock(cluster, _history, groupFollower));
            if (cluster.Osds.Length > 0)
            {
                stages.Work(plan);
            }
            else
            {
                stages.WorkOnSettings(plan);
            }

            stage = "checking";
            stages.Check();
            stage = "going on from older disks";
            stages.RestoreOldDisks();
            stage = "removing everything";
            stages.CheckLeaks();
        }
        catch (SimulationFailedException e)
        {
            failure =
                $"{stage}: {e.Message}{(cluster.WhyNotClean() is { } why ? $" ({why})" : "")}\n"
                + $"{cluster.ExplainMonitors()}\n{cluster.ExplainGroups()}";
        }
#pragma warning disable CA1031 // whatever a daemon throws is what the run is there to find
        catch (Exception e)
        {
            failure = $"{stage}: {e}";
        }
#pragma warning restore CA1031

        // It is the cause of whatever has followed, also if the code that met it has caught it.
        if (
            _brokenInvariant is not null
            && failure?.Contains(_brokenInvariant.Message, StringComparison.Ordinal) != true
        )
        {
            failure = $"{stage}: caught and not passed on: {_brokenInvariant}";
        }

        SeededNames.Source = null;
        foreach (OsdNode osd in cluster.Osds)
        {
            osd.Collect();
            osd.Dispose();
        }

        foreach ((MessageType type, long times) in _trace.Delivered)
        {
            _coverage.Count("message." + MessageNames.Of(type), times);
        }

        return new SimulationResult
        {
            Seed = _seed,
            Scenario = _scenario.Name,
            Failure = failure,
            TraceHash = _trace.Hash,
            Events = _trace.Events,
            VirtualTime = cluster.Loop.Now,
            Calls = _history.Entries.Count,
            UnknownCalls = _history.Entries.Count(e => e.Outcome is null),
            Plan = plan,
            Coverage = _coverage.Counts,
            Timeline = failure is null ? [] : [.. _trace.Timeline(TimelineLength)],
        };
    }
}
