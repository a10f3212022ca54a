using System.Globalization;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Incidents;
using Storage.Simulation.Faults;
using Storage.Simulation.Running;
using Simulated = Storage.Simulation.Faults.FaultKind;

namespace Storage.Faults.Incidents;

/// <summary>
/// A simulated cluster in the shape of an incident's, whose seeds play variations of the incident's faults. It is no
/// replay: data, load and placement are the simulator's own.
/// </summary>
public sealed class IncidentScenario
{
    private const int MostFaults = 40;
    private const int UsualOsds = 8;
    private const int MostMonitors = 5;

    // The simulator's heartbeats and leases take about half of the real time.
    private const double TimeScale = 0.5;

    // Quiet time between two events is cut to this, which still outlasts a simulated grace and lease.
    private const double LongestGapSeconds = 5;

    // The seeds that move faults a little need room before the first and after the last.
    private const double MarginSeconds = 3;

    private readonly List<FoundFault> _faults;
    private readonly Dictionary<long, double> _seconds = [];
    private readonly Dictionary<string, int> _monitors;
    private readonly Dictionary<string, int> _osds;
    private readonly Scenario _shape;

    private IncidentScenario(Incident incident, List<FoundFault> faults)
    {
        _faults = faults;
        _shape = ShapeOf(incident);
        _monitors = Number("mon.", _shape.Monitors);
        _osds = Number("osd.", _shape.MaxOsds);
        (double now, long? before) = (MarginSeconds, null);
        foreach (long time in faults.SelectMany(fault => (long[])[fault.Start, fault.End]).Distinct().Order())
        {
            now += Math.Min(LongestGapSeconds, (time - (before ?? time)) * TimeScale / Incident.Second);
            (_seconds[time], before) = (now, time);
        }

        _shape = _shape with { Duration = TimeSpan.FromSeconds(now + MarginSeconds) };

        // The daemons that faults have hit come first, so that they stay apart in a smaller cluster.
        Dictionary<string, int> Number(string role, int count) =>
            faults
                .SelectMany(fault => (string[])[fault.Subject, fault.Peer])
                .Where(name => name.StartsWith(role, StringComparison.Ordinal))
                .Distinct()
                .Index()
                .ToDictionary(one => one.Item, one => one.Index % count);
    }

    /// <summary>Makes the scenario of an incident.</summary>
    /// <param name="incident">The incident.</param>
    /// <param name="note">Told, line by line, what is simulated and what is left out.</param>
    /// <exception cref="OperatorException">The incident shows no fault.</exception>
    /// <exception cref="FormatException">Its pool has a shape that cannot be simulated.</exception>
    public static Scenario Of(Incident incident, Action<string> note)
    {
        List<FoundFault> all = FaultFinder.Find(incident);
        if (all.Count == 0)
        {
            throw new OperatorException(
                "the incident's records show no fault to search around. Save it again with a longer --since, or run "
                    + "'storage simulate --seeds 1..200' for random faults."
            );
        }

        var made = new IncidentScenario(incident, [.. all.TakeLast(MostFaults)]);
        Scenario shape = made._shape;
        note(
            $"simulating {shape.Monitors} monitors, {shape.MaxOsds} OSDs and a pool with redundancy "
                + $"{shape.Layout?.ToString() ?? $"{shape.Size}"} and min_size {shape.MinSize}, around the newest "
                + $"{made._faults.Count} of the incident's {all.Count} faults"
        );
        if (incident.Header.Map is not { } map)
        {
            note("the incident has no map, so the pool's redundancy is a guess");
        }
        else if (map.Stretched || map.Pools.Any(pool => pool.TierOf != 0))
        {
            note("the cluster's sites and tiers are not simulated");
        }

        return shape with
        {
            DrawPlan = made.Draw,
        };
    }

    private static Scenario ShapeOf(Incident incident)
    {
        MapOutline? map = incident.Header.Map;
        int monitors = map?.Monitors.Count ?? Count("mon."),
            osds = map?.Osds.Count ?? Count("osd.");
        PoolOutline pool = ChoosePool(incident) ?? new PoolOutline { Redundancy = "3", MinSize = 2 };
        var shape = new Scenario
        {
            Name = "incident",
            Monitors = Math.Clamp(monitors, 1, MostMonitors),
            PgCount = 8,
            Objects = 12,
            FaultInterval = TimeSpan.Zero,
            MonitorChangeShare = 0,
            UpgradeShare = 0,
        };
        shape =
            StripeLayout.Parse(pool.Redundancy) is { IsValid: true }
                ? ErasureScenarios.WithRedundancy(shape, pool.Redundancy)
            : int.TryParse(pool.Redundancy, CultureInfo.InvariantCulture, out int size) && size is >= 1 and <= UsualOsds
                ? shape with
                {
                    Size = size,
                }
            : throw new FormatException(
                $"the incident's pool {pool.Id} has neither an erasure code nor 1 to {UsualOsds} copies"
            );
        osds = Math.Max(shape.Size, Math.Min(osds, Math.Clamp(shape.Size + 2, UsualOsds, Scenario.MostOsds)));
        shape = shape with
        {
            MinOsds = osds,
            MaxOsds = osds,
            MinSize = Math.Clamp(pool.MinSize, shape.Layout?.DataShards ?? 1, shape.Size),
        };
        shape.Validate();
        return shape;

        int Count(string role) =>
            incident.Header.Daemons.Count(name => name.StartsWith(role, StringComparison.Ordinal));
    }

    // The simulator has one pool. It stands for the one whose PGs have peered most.
    private static PoolOutline? ChoosePool(Incident incident)
    {
        Dictionary<long, int> peerings = incident
            .Daemons.SelectMany(Incident.RecordsOf)
            .Where(one => one.Kind == Hosting.Flight.FlightKind.GroupPhase)
            .CountBy(one => one.A)
            .ToDictionary();
        return incident.Header.Map?.Pools.MaxBy(pool => (peerings.GetValueOrDefault(pool.Id), pool.PgNum));
    }

    // Placement differs from the real cluster's, so each seed gives the real daemons' parts to other simulated ones. A
    // third of the seeds keep the times. The others move and stretch each fault, and half of those add a second mishap
    // of the kind that records do not show.
    private FaultPlan Draw(Random random)
    {
        int[] monitors = [.. Enumerable.Range(0, _shape.Monitors)],
            osds = [.. Enumerable.Range(0, _shape.MaxOsds)];
        random.Shuffle(monitors);
        random.Shuffle(osds);
        int boldness = random.Next(3);
        List<Fault> plan = [];
        foreach (FoundFault found in _faults)
        {
            double at = _seconds[found.Start],
                length = _seconds[found.End] - at;
            if (boldness > 0)
            {
                at += Spread();
                length *= Math.Pow(2, Spread());
            }

            (Simulated kind, int[] targets) = Translate(found, Place(found.Subject), Place(found.Peer), random);
            plan.Add(new Fault(TimeSpan.FromSeconds(at), kind, targets, TimeSpan.FromSeconds(length)));
            if (boldness == 2)
            {
                Simulated[] mishaps = [Simulated.SlowLink, Simulated.SlowNetwork, Simulated.BreakConnections];
                plan.Add(
                    new Fault(
                        TimeSpan.FromSeconds(at + (random.Next(2) * length) + Spread() - 0.5),
                        mishaps[random.Next(mishaps.Length)],
                        [Any(random), Any(random), Any(random), Any(random)],
                        TimeSpan.FromSeconds(2)
                    )
                );
            }
        }

        return new FaultPlan([.. plan.OrderBy(fault => fault.At)]);

        double Spread() => (random.NextDouble() * 2) - 1;

        // In the simulator's list of daemons the monitors come before the OSDs.
        int Place(string name) =>
            _monitors.TryGetValue(name, out int monitor) ? monitors[monitor]
            : _osds.TryGetValue(name, out int osd) ? _shape.Monitors + osds[osd]
            : -1;
    }

    private static int Any(Random random) => random.Next(1 << 20);

    // FaultDriver says what each kind makes of its targets. A place of -1 is a gateway's or a pool's.
    private (Simulated, int[]) Translate(FoundFault found, int place, int peer, Random random)
    {
        const int PlacesInPartition = 20;
        int osd = place - _shape.Monitors,
            any = Any(random);

        // The records cannot tell a kill from a power cut, so a third of the crashes lose power.
        return found.Kind switch
        {
            FoundKind.PoolSize => (Simulated.PoolSize, [0, 0, 0, 0]),
            FoundKind.PoolMinSize => (Simulated.PoolMinSize, [0, 0, 0, 0]),
            FoundKind.PoolSplit => (Simulated.PoolSplit, [any, 0, 0, 0]),
            FoundKind.Pause when place < 0 => (Simulated.Pause, [any, 0, 0, 0]),
            FoundKind.Pause => (Simulated.Pause, [0, place, 1, 0]),
            _ when place < 0 => (Simulated.CrashClient, [any, 1, 0, 0]),
            FoundKind.Isolation when place < PlacesInPartition => (Simulated.Partition, [1 << place, 0, 0, 0]),
            _ when osd < 0 => (Simulated.CrashMonitor, [place, any, 0, 0]),
            FoundKind.Silence when peer >= 0 => (Simulated.OneWayPartition, [place, peer, 0, 0]),
            FoundKind.Silence or FoundKind.Isolation => (Simulated.MarkDown, [osd, 0, any, 0]),
            FoundKind.MarkDown => (Simulated.MarkDown, [osd, 1, 0, 0]),
            FoundKind.Stop => (Simulated.RestartOsd, [osd, 0, 0, 0]),
            FoundKind.DiskFailure => (Simulated.WriteError, [osd, 0, 0, 0]),
            FoundKind.Out => (Simulated.OsdOut, [osd, 0, 0, 0]),
            FoundKind.Reweight => (Simulated.Reweight, [osd, any, 0, 0]),
            FoundKind.SlowDisk => (Simulated.SlowDisk, [osd, any, 0, 0]),
            FoundKind.FullDisk => (Simulated.FullDisk, [osd, any, 0, 0]),
            FoundKind.Damage => (Simulated.FlipBit, [osd, any, 0, 0]),
            _ => (Simulated.CrashOsd, [osd, any, 0, 0]),
        };
    }
}
