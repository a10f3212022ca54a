using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Simulation.Clusters;
using Storage.Simulation.Faults;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;
using Storage.Simulation.Workloads;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>Faults bring the exemptions of the checks about. A seed takes another course in another
/// build, so the first seeds are tried until one does.</summary>
public sealed class ExemptionTests
{
    private const ulong MostSeeds = 40;

    // ShareSimulationTests force the repetition at the next server. No plan of faults is known to bring the others
    // about, and long searches count them.
    private static readonly Exemption[] s_rare =
    [
        Exemption.CopyTakenByUndoneRemoval,
        Exemption.RepeatedAtNextServer,
        Exemption.SlowCommandFenced,
        Exemption.StrayOfFullGroup,
        Exemption.UnreadableBesideDamage,
    ];

    public static TheoryData<Exemption> All { get; } = [.. Enum.GetValues<Exemption>().Except(s_rare)];

    [Theory]
    [Trait("Length", "long")]
    [MemberData(nameof(All))]
    public void FaultsBringItAbout(Exemption exemption)
    {
        long count = 0;
        for (ulong seed = 1; seed <= MostSeeds && count == 0; seed++)
        {
            SimulationResult result = new SimulationRun(seed, Force(exemption)).Execute();
            Assert.True(result.Failure is null, result.Failure);
            count = result.Coverage.GetValueOrDefault(Coverage.NameOf(exemption));
        }

        Assert.True(count > 0, $"no seed up to {MostSeeds} has needed {exemption}");
    }

    [Fact]
    public void ARunWithoutFaultsNeedsNone()
    {
        Scenario calm = Scenario.Load("calm") with { Plan = new FaultPlan([]), Duration = TimeSpan.FromSeconds(3) };
        SimulationResult result = new SimulationRun(1, calm).Execute();

        Assert.True(result.Failure is null, result.Failure);
        Assert.DoesNotContain(result.Coverage.Keys, path => path.StartsWith("exempt.", StringComparison.Ordinal));
    }

    [Fact]
    public void AFencedCommandIsExcusedOnlyIfItWasSlow()
    {
        var coverage = new Coverage();
        var cluster = new SimulatedCluster(Scenario.Load("groups"), new Random(1), new EventTrace(), coverage);
        var command = new DyingCommand(cluster, null!, steps: 1);
        var times = new VolumeLockTimes { Patience = TimeSpan.FromSeconds(2) };
        var fenced = new ObjectOperationException(ResultCode.Blocklisted, "roll back");

        Assert.False(command.WasFencedAsSlow(fenced, times));
        cluster.Loop.RunFor(times.Patience);
        Assert.True(command.WasFencedAsSlow(fenced, times));
        Assert.Equal(1, coverage.Counts[Coverage.NameOf(Exemption.SlowCommandFenced)]);
    }

    private static Scenario Force(Exemption exemption) =>
        exemption switch
        {
            Exemption.CommittedForgotten => Plan("amnesia") with { OldDisksShare = 1 },

            // Both old disks of a code know of their loss while the monitors remember, and one shard is too few.
            Exemption.WaitForForgetfulDisk or Exemption.CopyDestroyed or Exemption.DataGivenUp => Plan(
                "shard-amnesia"
            ) with
            {
                OldDisksShare = 1,
            },

            // Without a monitor the restarted member cannot boot, and its idle primary stays in the interval.
            Exemption.MemberWentBack => Plan(
                "shard-amnesia",
                At(2, FaultKind.LostWrites, [0, 0, 0, 0], 0.1),
                At(2.0001, FaultKind.CrashLeader, [0, 0, 0, 0], 4)
            ) with
            {
                OldDisksShare = 0,
                Volumes = 0,
                ThinkTime = TimeSpan.FromSeconds(3),
            },
            Exemption.MemberReplaced or Exemption.ReceiptOfReplacedDisk => Scenario.Load("disks"),
            Exemption.WriteLeftInDoubt => Scenario.Load("late"),
            Exemption.HeadersOfDeadCommand => Plan("clones"),
            Exemption.SickBeforeMarks => Plan("sick", At(1, FaultKind.HungDisk, [0, 0, 0, 0], 40)) with
            {
                UpgradeShare = 1,
                Duration = TimeSpan.FromSeconds(70),
            },
            _ => throw new ArgumentOutOfRangeException(nameof(exemption), exemption, "no faults are chosen for it"),
        };

    private static Scenario Plan(string mix, params Fault[] faults) =>
        Scenario.Load(mix) with
        {
            Plan = new FaultPlan(faults),
        };

    private static Fault At(double seconds, FaultKind kind, int[] targets, double lasting) =>
        new(TimeSpan.FromSeconds(seconds), kind, [.. targets], TimeSpan.FromSeconds(lasting));
}
