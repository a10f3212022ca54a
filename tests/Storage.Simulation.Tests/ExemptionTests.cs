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

    // ShareSimulationTests force the repetition at the next server.
    public static TheoryData<Exemption> All { get; } =
    [.. Enum.GetValues<Exemption>().Except([Exemption.RepeatedAtNextServer])];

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
            Exemption.CopyTakenByUndoneRemoval => Fixed(
                "calm",
                3,
                [.. Enumerable.Range(0, 3).SelectMany(UndoRemoval)]
            ) with
            {
                Duration = TimeSpan.FromSeconds(30),
                PgCount = 1,
                LogEntries = 500,
                Clients = 1,
                Concurrency = 1,
                Volumes = 0,
                Objects = 1,
                ThinkTime = TimeSpan.FromMilliseconds(50),
            },

            // Others take the place of osd.0 while it is away. It returns as a stray when a backfill finds no room.
            Exemption.StrayOfFullGroup => Fixed(
                "calm",
                5,
                [
                    At(1, FaultKind.CrashOsd, [0, 1, 0, 0], 13),
                    At(1.5, FaultKind.OsdOut, [0, 0, 0, 0], 30),
                    .. Enumerable.Range(1, 4).Select(osd => At(8, FaultKind.FullDisk, [osd, 0, 0, 0], 22)),
                    At(10, FaultKind.OsdOut, [2, 0, 0, 0], 20),
                ]
            ) with
            {
                Duration = TimeSpan.FromSeconds(30),
                LogEntries = 5,
                ThinkTime = TimeSpan.FromMilliseconds(100),
            },

            // One of two copies is damaged, and the disk of the other one fails its reads for a while.
            Exemption.UnreadableBesideDamage => Fixed(
                "clones",
                2,
                [
                    .. Enumerable.Range(0, 20).Select(pick => At(8, FaultKind.FlipBit, [0, pick, 0, 0], 1)),
                    At(8, FaultKind.FailingReads, [1, 0, 0, 0], 5),
                ]
            ) with
            {
                Duration = TimeSpan.FromSeconds(20),
                Size = 2,
            },

            // Two operators stand still by turns. On slow disks their commands hold the lock for much of the time.
            Exemption.SlowCommandFenced => Fixed(
                "guests",
                3,
                [.. Enumerable.Range(0, 11).Select(i => At(2 + (5 * i), FaultKind.Pause, [1 + (i % 2), 0, 0, 0], 4))]
            ) with
            {
                Duration = TimeSpan.FromSeconds(60),
                CommitLatency = TimeSpan.FromMilliseconds(20),
                Volumes = 0,
                ThinkTime = TimeSpan.FromMilliseconds(30),
            },
            _ => throw new ArgumentOutOfRangeException(nameof(exemption), exemption, "no faults are chosen for it"),
        };

    // While osd.2 is away, a removal reaches only the disk of the primary, osd.1. That dies together with the client,
    // and the other two go on without the removal. The flag norecover keeps osd.2 from getting the object.
    private static Fault[] UndoRemoval(int round)
    {
        const int NoRecover = 4,
            FirstOsd = 3; // among the daemons, after the monitors
        double start = 10 * round;
        return
        [
            At(start + 1, FaultKind.Flag, [NoRecover, 0, 0, 0], 8),
            At(start + 2, FaultKind.CrashOsd, [2, 1, 0, 0], 3),
            At(start + 4, FaultKind.OneWayPartition, [FirstOsd + 1, FirstOsd, 0, 0], 3),
            At(start + 4.4, FaultKind.CrashOsd, [1, 0, 0, 0], 5),
            At(start + 4.4, FaultKind.CrashClient, [0, 1, 0, 0], 5),
        ];
    }

    // The seed draws no sizes, and adds nothing to the mix.
    private static Scenario Fixed(string mix, int osds, Fault[] faults) =>
        Plan(mix, faults) with
        {
            MinOsds = osds,
            MaxOsds = osds,
            Varies = false,
            SnapshotShare = 0,
            LockShare = 0,
            UpgradeShare = 0,
        };

    private static Scenario Plan(string mix, params Fault[] faults) =>
        Scenario.Load(mix) with
        {
            Plan = new FaultPlan(faults),
        };

    private static Fault At(double seconds, FaultKind kind, int[] targets, double lasting) =>
        new(TimeSpan.FromSeconds(seconds), kind, [.. targets], TimeSpan.FromSeconds(lasting));
}
