using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using Storage.Services;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Simulation.Rehearsals;

/// <summary>
/// One seed of a simulated rehearsal. Real monitors, OSDs and a client run on a <see cref="GroupSample"/>, whose PGs
/// are pinned to the OSDs that they have in the real cluster. The change comes, the PGs are pinned to their new OSDs
/// one after the other, and meanwhile further OSDs and hosts fail for a while, one failure at a time.
/// </summary>
internal sealed class RehearsedRun
{
    /// <summary>A wait that is longer than an ordinary failover.</summary>
    public static readonly TimeSpan Outage = TimeSpan.FromSeconds(5);

    private const int Faults = 3;
    private const double SecondsPerFault = 18;
    private const double CalmSeconds = 15;

    private readonly GroupSample _sample;
    private readonly Random _random;
    private readonly SimulatedCluster _cluster;
    private readonly List<(double Second, Action Step)> _plan = [];
    private TimeSpan _start;

    public RehearsedRun(Forecast forecast, ulong seed)
    {
        Seed = seed;
        _random = SimulationRun.RandomOf(seed);
        _sample = new GroupSample(forecast, _random);
        PoolInfo pool = _sample.Pool;
        int osds = _sample.Osds.Length + _sample.AbsentOsds;
        var scenario = new Scenario
        {
            Name = "rehearsal",
            Monitors = 1,
            MinOsds = osds,
            MaxOsds = osds,
            Layout = pool.Layout,
            PgCount = _sample.Groups.Count,

            // The monitors would want the real sizes confirmed, so these are set after the pool is made.
            Size = Math.Max(2, pool.Size),
            MinSize = pool.Layout is { } layout ? layout.DataShards + 1 : 2,
            UpgradeShare = 0,
            Varies = false,
            DisksVary = false,
        };
        _cluster = new SimulatedCluster(scenario, _random, new EventTrace(), new Coverage());
    }

    public ulong Seed { get; }

    /// <summary>The longest time for which an operation waited.</summary>
    public TimeSpan LongestWait { get; private set; }

    /// <summary>Whether all PGs served again after the further faults.</summary>
    public bool HasRecovered { get; private set; } = true;

    public List<string> Story { get; } = [];

    /// <exception cref="SimulationFailedException">The simulated daemons have met a bug.</exception>
    public void Execute()
    {
        Prepare();
        var probe = new ProbeNode(_cluster);
        probe.Answered += (seed, began) => NoteWait(seed, began, "answers after a wait of");
        probe.Start();
        _cluster.Loop.RunFor(TimeSpan.FromSeconds(3));
        _start = _cluster.Loop.Now;
        PlanChange();
        PlanFaults();
        foreach ((double second, Action step) in _plan.OrderBy(entry => entry.Second))
        {
            TimeSpan left = _start + TimeSpan.FromSeconds(second) - _cluster.Loop.Now;
            _cluster.Loop.RunFor(left > TimeSpan.Zero ? left : TimeSpan.Zero);
            step();
        }

        _cluster.Loop.RunFor(TimeSpan.FromSeconds(CalmSeconds));
        if (probe.Failure is { } failure)
        {
            throw new SimulationFailedException($"the client failed: {failure.Message}", failure);
        }

        foreach ((uint seed, TimeSpan since) in probe.WaitingSince.OrderBy(entry => entry.Key))
        {
            HasRecovered &= _cluster.Loop.Now - since <= Outage;
            NoteWait(seed, since, "has still not answered after");
        }
    }

    private void Prepare()
    {
        _cluster.Form();

        // Only this class moves PGs. The real cluster's marks of OSDs as out are in the forecast's places already.
        _cluster.Command("OsdSetFlag", new OsdFlagRequest { Flag = "noout" }, ChangeReply.Parser);
        var balancer = new ConfigSetRequest
        {
            Section = "mon",
            Key = KnownSettings.Balancer.Name,
            Value = "off",
        };
        _cluster.Command("ConfigSet", balancer, ChangeReply.Parser);
        Edit(draft =>
            draft.Set(draft.FindPool(_cluster.Pool)! with { Size = _sample.Pool.Size, MinSize = _sample.Pool.MinSize })
        );
        foreach ((int seed, GroupFate fate) in _sample.Groups.Index())
        {
            // A pool that shrinks keeps the copies that stay.
            Pin(seed, fate.Holders.OrderBy(osd => !fate.Places.Contains(osd)));
        }

        _cluster.Await(_cluster.IsClean, TimeSpan.FromSeconds(60), "the sampled PGs did not reach their OSDs");
        Array.ForEach(_cluster.Osds[_sample.Osds.Length..], absent => absent.Crash());
    }

    private void PlanChange()
    {
        if (_sample.Failing.Length > 0)
        {
            Plan(0, $"the change stops {string.Join(", ", _sample.Failing)}", _sample.Failing, osd => osd.Crash());
        }

        // In a real cluster PGs wait for their turn, so some heal early in the recovery and some late.
        foreach ((int seed, GroupFate fate) in _sample.Groups.Index())
        {
            if (fate.Receivers.Length > 0 || fate.Holders.Except(fate.Places).Except(_sample.Failing).Any())
            {
                _plan.Add((_random.NextDouble() * Faults * SecondsPerFault, () => Move(seed, fate)));
            }
        }
    }

    private void Move(int seed, GroupFate fate)
    {
        Tell($"{NameOf(fate)} begins to move to {string.Join(", ", fate.Places)}");
        Pin(seed, fate.Places);
    }

    private void PlanFaults()
    {
        IGrouping<string, OsdId>[] hosts = [.. _sample.Hosts];
        for (int turn = 0; turn < Faults && hosts.Length > 0; turn++)
        {
            IGrouping<string, OsdId> host = hosts[_random.Next(hosts.Length)];
            OsdId[] osds = [.. host];

            // Every PG depends on the only host of a cluster, so its failure would tell nothing about the change.
            bool isWhole = hosts.Length > 1 && host.Key.Length > 0 && _random.Next(2) == 0;
            osds = isWhole ? osds : [osds[_random.Next(osds.Length)]];
            string name = isWhole ? $"host {host.Key}" : osds[0].ToString();
            double begin = (turn * SecondsPerFault) + 1 + (_random.NextDouble() * 3);
            double end = begin + 7 + (_random.NextDouble() * 3);
            if (_random.Next(3) == 0)
            {
                Plan(begin, $"{name} hangs", osds, osd => osd.Pause());
                Plan(end, $"{name} goes on", osds, osd => osd.Resume());
            }
            else
            {
                Plan(begin, $"{name} crashes", osds, osd => osd.Crash());
                Plan(end, $"{name} starts again", osds, osd => osd.Start());
            }
        }
    }

    private void Plan(double second, string text, OsdId[] osds, Action<OsdNode> step)
    {
        _plan.Add((second, Run));

        void Run()
        {
            Tell(text);
            Array.ForEach(osds, osd => step(_cluster.Osds[_sample.NumberOf(osd)]));
        }
    }

    private void Pin(int seed, IEnumerable<OsdId> members)
    {
        var group = new PgId(_cluster.Pool, (uint)seed);
        OsdId[] wanted = _sample.Translate(members);
        Edit(draft =>
        {
            PoolInfo pool = draft.FindPool(group.Pool)!;
            int[] chosen = new int[pool.Size];
            int count = draft.Crush.Map(pool.RuleId, pool.PlacementInput(group.Seed), chosen, draft.Base.GetWeights());
            OsdId[] byCrush = [.. chosen.Take(count).Select(osd => new OsdId(osd))];
            draft.SetUpmap(group, [.. byCrush.Except(wanted).Zip(wanted.Except(byCrush))]);
        });
        ClusterMap map = _cluster.NewestMap!;
        if (!map.Locate(group).Up.Order().SequenceEqual(wanted.Where(map.IsUp).Order()))
        {
            throw new SimulationFailedException($"pg {group} could not be placed as in the real cluster");
        }
    }

    private void Edit(Action<MapDraft> edit)
    {
        bool isDone = false;
        var change = new MapChange(
            (draft, _) =>
            {
                edit(draft);
                return Verdict.Drafted;
            },
            _ => isDone = true
        );
        _cluster.Monitors[0].Daemon!.Request(change);
        _cluster.Await(() => isDone, TimeSpan.FromSeconds(30), "the monitor did not change the map");
    }

    private void NoteWait(uint seed, TimeSpan began, string words)
    {
        TimeSpan wait = _cluster.Loop.Now - began;
        LongestWait = wait > LongestWait ? wait : LongestWait;
        if (wait > Outage)
        {
            Tell(FormattableString.Invariant($"{NameOf(_sample.Groups[(int)seed])} {words} {wait.TotalSeconds:0.0} s"));
        }
    }

    private static string NameOf(GroupFate fate) => $"pg {new PgId(fate.Pool.Id, fate.Seed)}";

    private void Tell(string text) =>
        Story.Add(FormattableString.Invariant($"{(_cluster.Loop.Now - _start).TotalSeconds, 5:0.0} s  {text}"));
}
