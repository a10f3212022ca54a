using System.Globalization;
using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor;
using Storage.Rpc.Admin;
using Storage.Simulation.Clusters;
using Storage.Simulation.Faults;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Tiers;

/// <summary>An operator who changes the tiers of the pool at any moment. The monitors refuse what does not fit the
/// tiers as they are by then, so a refusal is counted and is no failure.</summary>
/// <param name="cluster">A cluster whose scenario has tiers.</param>
internal sealed class TierOperator(SimulatedCluster cluster)
{
    private const int MostGroups = 5;

    // An hour takes 3.6 seconds.
    private const string TimeScale = "0.001";

    private static readonly string[] s_classes = ["ssd", "hdd"];

    private static readonly TimeSpan s_deafness = TimeSpan.FromSeconds(7);

    private int _added;

    private PoolTiering? Tiering => cluster.NewestMap?.FindPool(cluster.Pool)?.Tiering;

    /// <summary>The device class of an OSD or a tier with a number; empty if the scenario has no classes.</summary>
    public static string ClassOf(Scenario scenario, int number) =>
        scenario.DeviceClasses == 1 ? "" : s_classes[number % 2];

    /// <summary>Gives the new pool its first tiers; runs the loop meanwhile.</summary>
    public void Begin()
    {
        var scale = new ConfigSetRequest
        {
            Section = "global",
            Key = TierTime.Setting,
            Value = TimeScale,
        };
        cluster.Command("ConfigSet", scale, ChangeReply.Parser);
        Random draws = cluster.NextRandom();
        for (int i = 0; i < cluster.Scenario.TiersAtStart; i++)
        {
            cluster.Command("PoolTierAdd", NextTier(draws.Next()), PoolTierReply.Parser);
        }
    }

    /// <summary>Carries out a fault that concerns tiers.</summary>
    /// <param name="fault">The fault.</param>
    /// <param name="after">Schedules its end.</param>
    /// <param name="failed">Told if a command fails in another way than by a refusal.</param>
    /// <returns>False if the pool is in no state for it.</returns>
    public bool Inject(Fault fault, Action<TimeSpan, Action> after, Action<Exception> failed)
    {
        if (cluster.Groups.TiersIn(cluster.NewestMap) is not [_, ..] tiers)
        {
            return false;
        }

        int index = fault.Targets[0] % tiers.Length;
        string? name = Tiering?.Tiers[index].Name;
        if (fault.Kind == FaultKind.PoolConvert && cluster.Scenario.Duration > s_deafness)
        {
            DeafenClient(fault.Targets[2], after);
        }

        switch (fault.Kind)
        {
            case FaultKind.TierAdd when tiers.Length < 3:
                Give("PoolTierAdd", NextTier(fault.Targets[1]), failed);
                return true;
            case FaultKind.TierDrain or FaultKind.PoolConvert when tiers.Length > 1:
                var drain = new PoolTierDrainRequest
                {
                    Pool = SimulatedCluster.PoolName,
                    Tier = name,
                    Confirmed = true,
                };
                Give("PoolTierDrain", drain, failed);
                if (fault.Kind == FaultKind.TierDrain && fault.Targets[1] % 2 == 0)
                {
                    after(fault.Duration * 3, () =>
                        Give("PoolTierDrain", new PoolTierDrainRequest(drain) { Cancel = true }, failed)
                    );
                }

                return true;
            case FaultKind.PoolConvert:
                Give("PoolSet", Setting(null, "redundancy", NextShape().ToString()), failed);
                return true;
            case FaultKind.TierPause when tiers.Length > 1:
                Give("PoolTierPause", Pausing(true), failed);
                after(fault.Duration, () => Give("PoolTierPause", Pausing(false), failed));
                return true;
            case FaultKind.PoolSplit when tiers[index].PgCount < MostGroups:
                string count = (tiers[index].PgCount + 1 + (fault.Targets[1] % 2)).ToString(
                    CultureInfo.InvariantCulture
                );
                Give("PoolSet", Setting(name, "pg_num", count), failed);
                Give("PoolSet", Setting(name, "pgp_num", count), failed);
                return true;
            case FaultKind.FullTier:
                OsdId[] members =
                [
                    .. cluster
                        .Groups.In(cluster.NewestMap)
                        .Where(id => id.Pool == tiers[index].Id)
                        .SelectMany(id => cluster.NewestMap!.Locate(id).Up)
                        .Distinct(),
                ];
                foreach (OsdNode osd in members.Select(member => cluster.Osds[member.Value]))
                {
                    osd.LimitSpace(fault.Targets[1] % 12);
                    after(fault.Duration * 3, () => osd.LimitSpace(null));
                }

                return true;
            default:
                return false;
        }
    }

    /// <summary>Lets the drains end that are under way, and then pauses all moves.</summary>
    public void Finish(RunClock clock, LostData lost)
    {
        if (Tiering is { IsPaused: true })
        {
            cluster.Command("PoolTierPause", Pausing(false), PoolTierReply.Parser);
        }

        lost.Await(
            () => cluster.IsClean() && Tiering?.Tiers.Any(tier => tier.IsDraining) != true,
            TimeSpan.FromSeconds(60),
            "a drain has not ended",
            () =>
                $"{string.Join(", ", Tiering!.Tiers)}: "
                + string.Join(
                    " | ",
                    StoredStays.Read(cluster).Take(6).Select(one => $"{one.Key} {StoredStays.Describe(one.Value)}")
                )
        );
        if (Tiering is { HasSeveral: true })
        {
            var paused = new Epoch(cluster.Command("PoolTierPause", Pausing(true), PoolTierReply.Parser).Epoch);
            clock.Await(
                () => cluster.Osds.All(osd => osd.Map?.Epoch >= paused),
                cluster.Loop.Now + TimeSpan.FromSeconds(30),
                "OSDs have not learned of the pause"
            );
        }

        if (Tiering is { } tiering && tiering.Directory != cluster.Pool)
        {
            cluster.Coverage.Count("tier.directory_handed_over");
        }
    }

    // Its writes arrive, and their answers are lost until the drained tier has gone.
    private void DeafenClient(int pick, Action<TimeSpan, Action> after)
    {
        string[] clients =
        [
            .. cluster.ObjectClients.Keys.OfType<ClientNode>().Select(node => node.Host).Order(StringComparer.Ordinal),
        ];
        if (clients.Length > 1)
        {
            string client = clients[pick % (clients.Length - 1)]; // the last one goes on writing
            cluster.Disturb(s_deafness);
            foreach (OsdNode osd in cluster.Osds)
            {
                cluster.Network.Block(osd.Host, client);
                after(s_deafness, () => cluster.Network.Unblock(osd.Host, client));
            }
        }
    }

    private static PoolTierPauseRequest Pausing(bool isPaused) =>
        new() { Pool = SimulatedCluster.PoolName, Paused = isPaused };

    private static PoolSetRequest Setting(string? tier, string key, string value) =>
        new()
        {
            Name = tier is null ? SimulatedCluster.PoolName : $"{SimulatedCluster.PoolName}:{tier}",
            Key = key,
            Value = value,
            Confirmed = true,
        };

    // The pool's first redundancy has its turn too, so that conversions lead back.
    private TierShape NextShape() =>
        (_added++ % (cluster.Scenario.Tiers.Count + 1)) is var turn && turn < cluster.Scenario.Tiers.Count
            ? cluster.Scenario.Tiers[turn]
            : new TierShape(cluster.Scenario.Size, cluster.Scenario.Layout);

    private string ClassOfTier(int number) =>
        ClassOf(cluster.Scenario, number) is { Length: > 0 } named ? named : "any";

    private PoolTierAddRequest NextTier(int pick)
    {
        TierShape shape = NextShape();
        var request = new PoolTierAddRequest
        {
            Pool = SimulatedCluster.PoolName,
            Confirmed = true,
            Tier = new PoolTierSpec
            {
                DeviceClass = ClassOfTier(_added),
                Redundancy = shape.ToString(),
                PgNum = (uint)(1 + (pick % 2)),
                FailureDomain = "host",
                StripeUnit = (uint)(shape.Layout?.UnitBytes ?? 0),
            },
        };

        // In this way the directory is sometimes the fastest tier, and sometimes not.
        string neighbour = Tiering?.Tiers[^1].Name ?? ClassOfTier(0);
        (request.Above, request.Below) = (pick >> 1) % 3 == 0 ? (neighbour, "") : ("", neighbour);
        return request;
    }

    private void Give(string method, IMessage request, Action<Exception> failed)
    {
        cluster.Trace.Add(TraceKind.Fault, "-", cluster.Loop.Now, $"{method} {request}");
        Task reply =
            method == "PoolSet"
                ? cluster.CommandAsync(method, request, ChangeReply.Parser)
                : cluster.CommandAsync(method, request, PoolTierReply.Parser);
        Workload.Watch(reply, error =>
        {
            if (error is RefusedException)
            {
                cluster.Trace.Add(TraceKind.Fault, "-", cluster.Loop.Now, $"{method} is refused: {error.Message}");
                cluster.Coverage.Count($"tier.refused.{method}");
            }
            else
            {
                failed(error);
            }
        });
    }
}
