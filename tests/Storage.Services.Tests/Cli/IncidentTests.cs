using Google.Protobuf;
using Storage.Coding;
using Storage.Faults.Incidents;
using Storage.Hosting.Flight;
using Storage.Hosting.Incidents;
using Storage.Simulation.Faults;
using Storage.Simulation.Running;
using Xunit;

namespace Storage.Cli.Tests;

public sealed class IncidentTests
{
    private const long Second = 1_000_000;
    private const long Saved = 100;

    [Fact]
    public void AKilledOsdIsOneCrashThoughItsPeersAndAllMonitorsTellOfIt()
    {
        IncidentStory story = StoryTeller.Tell(Killed(), isComplete: false);
        Assert.Equal(["crash osd.1 10 8"], Faults(story));
        Assert.Equal(
            ["vanished", "peer_reported", "osd_down", "started", "osd_up"],
            story.Events.Select(one => one.Kind)
        );
    }

    [Fact]
    public void APowerCutOfAllHostsIsOneFaultForEachAndOneForAnOsdThatStaysAway()
    {
        // The monitor is back first. It marks the OSDs down while they mount, and the first that is up misses the rest.
        Incident incident = Of(
            On(
                "a",
                Daemon("mon.a", [.. Cut(20, 50), Change(55, FlightKind.OsdDown, 1), Change(80, FlightKind.OsdUp, 1)])
            ),
            On("a", Daemon("osd.0", [.. Cut(5, 51), At(70, FlightKind.PeerReported, 1, 0, 6000)])),
            On("b", Daemon("osd.1", Cut(18, 52))),
            On("b", new DaemonEvidence(Daemon("osd.2", At(19, FlightKind.Alive))) { Answered = false })
        );

        IncidentStory story = StoryTeller.Tell(incident, isComplete: false);
        Assert.Equal(["power_cut b 19 33", "crash osd.2 19 81", "power_cut a 20 30"], Faults(story));
        Assert.Equal([false, true, false], story.Faults.Select(fault => fault.Lasts));
        Assert.Equal(["osd.1", "osd.2"], story.Faults[0].Daemons);
        Assert.DoesNotContain(story.Events, one => one.Kind == "vanished");
        Assert.Equal(4, FaultFinder.Find(incident).Count(fault => fault.Kind == FoundKind.Crash)); // for the simulator
    }

    [Fact]
    public void DaemonsThatDieWhileAnotherOfTheirHostRunsHaveCrashed()
    {
        Incident incident = Of(
            On("a", Daemon("osd.0", Cut(10, 20))),
            On("a", Daemon("osd.1", Cut(11, 20))),
            On("a", Daemon("osd.2", At(1, FlightKind.Alive)))
        );
        Assert.Equal(["crash osd.0 10 10", "crash osd.1 11 9"], Faults(StoryTeller.Tell(incident, false)));
    }

    [Theory]
    [InlineData("b", "power_cut b 31 69")]
    [InlineData("c", "crash osd.1 30 70|crash osd.2 31 69")]
    public void OsdsWithoutRecordsAreAwayUntilTheMapHasThemUp(string secondHost, string expected)
    {
        Incident incident = Of(
            On("a", Daemon("mon.a", Change(30, FlightKind.OsdDown, 1), Change(31, FlightKind.OsdDown, 2))),
            new DaemonEvidence { Name = "osd.1", Problems = { "its flight records cannot be read" } }
        );
        incident.Header.Map = new MapOutline
        {
            Osds =
            {
                new OsdOutline { Id = 1, Host = "b" },
                new OsdOutline { Id = 2, Host = secondHost },
            },
        };

        IncidentStory story = StoryTeller.Tell(incident, false);
        Assert.Equal(expected.Split('|'), Faults(story));
        Assert.Equal(["mon.a"], story.Daemons);
    }

    [Theory]
    [InlineData("192.0.2.2:80", "power_cut b 30 70")]
    [InlineData("192.0.2.3:80", "crash osd.1 30 70")]
    public void AHostWithOneOsdHasLostPowerIfItsGatewayIsSilentToo(string gateway, string expected)
    {
        Incident incident = Of(On("a", Daemon("mon.a", Change(30, FlightKind.OsdDown, 1))));
        incident.Header.Map = new MapOutline();
        incident.Header.Map.Osds.Add(new OsdOutline { Id = 1, Host = "b" });
        incident.Header.Absent.Add(new KnownDaemon { Name = "osd.1", Web = "192.0.2.2:81" });
        incident.Header.Absent.Add(new KnownDaemon { Name = "s3.x", Web = gateway });
        Assert.Equal([expected], Faults(StoryTeller.Tell(incident, false)));
    }

    [Fact]
    public void ASilenceIsPutDownToThePauseThatExplainsIt()
    {
        Incident incident = Of(
            Daemon("osd.0", At(14, FlightKind.PeerReported, 1, 0, 4000), At(20, FlightKind.PeerHeard, 1)),
            Daemon("osd.1", At(20, FlightKind.Stalled, 10_000))
        );
        Assert.Equal(["pause osd.1 10 10"], Faults(StoryTeller.Tell(incident, false)));
    }

    [Theory]
    [InlineData(1, "silence osd.1 10 10")]
    [InlineData(0, "isolation osd.1 10 10")]
    public void ASilentOsdThatRunsWasCutOff(int hasMonitor, string expected)
    {
        Incident incident = Of(
            Daemon("osd.0", At(14, FlightKind.PeerReported, 1, 0, 4000), At(20, FlightKind.PeerHeard, 1)),
            Daemon("osd.1", At(12, FlightKind.MonitorLink, hasMonitor))
        );
        Assert.Equal([expected], Faults(StoryTeller.Tell(incident, false)));
    }

    [Fact]
    public void ADiskIsSlowOnlyIfItStaysSoForMoreThanASecond()
    {
        FlightRecord[] slow = [.. ((int[])[5, 20, 21, 22]).Select(second => At(second, FlightKind.Load, c: 80_000))];
        Assert.Equal(["slow_disk osd.0 19 3"], Faults(StoryTeller.Tell(Of(Daemon("osd.0", slow)), false)));
    }

    [Fact]
    public void TheStoryCorrectsAClockThatIsAhead()
    {
        DaemonEvidence ahead = Daemon("osd.0", At(65, FlightKind.Damage, 1));
        ahead.ClockAheadUs = 60 * Second;
        IncidentStory story = StoryTeller.Tell(Of(Daemon("osd.1", At(6, FlightKind.Damage, 1)), ahead), false);
        Assert.Equal(
            [("osd.0", 5 * Second), ("osd.1", 6 * Second)],
            story.Events.Select(one => (one.Daemon, one.UnixUs))
        );
    }

    [Theory]
    [InlineData("3", 5, 3, 5)]
    [InlineData("4+2", 10_000, 6, 8)]
    public void TheSimulatedClusterHasTheShapeAndTheFaultsOfTheIncident(string redundancy, int osds, int size, int used)
    {
        Scenario scenario = IncidentScenario.Of(Killed(redundancy, osds), _ => { });
        Assert.Equal((3, size, used), (scenario.Monitors, scenario.Size, scenario.MaxOsds));
        Fault[] crashes =
        [
            .. Enumerable
                .Range(0, 60)
                .Select(seed => scenario.DrawPlan!(new Random(seed)))
                .Select(plan => Assert.Single(plan.Faults, fault => fault.Kind == FaultKind.CrashOsd)),
        ];
        Assert.Equal(Enumerable.Range(0, used), crashes.Select(crash => crash.Targets[0]).Distinct().Order());
        Assert.Contains(crashes, crash => crash.Duration == TimeSpan.FromSeconds(4));
        Assert.Contains(crashes, crash => crash.Duration != TimeSpan.FromSeconds(4));
    }

    [Fact]
    [Trait("Length", "long")]
    public void ASeedPlaysTheIncidentsFault()
    {
        SimulationResult result = new SimulationRun(1, IncidentScenario.Of(Killed(), _ => { })).Execute();
        Assert.Null(result.Failure);
        Assert.Equal(1, result.Coverage["fault.CrashOsd"]);
    }

    [Fact]
    public void AnIncidentWithoutFaultsIsRefusedWithAdvice() =>
        Assert.Contains(
            "--since",
            Assert.Throws<OperatorException>(() => IncidentScenario.Of(Of(Daemon("osd.0")), _ => { })).Message,
            StringComparison.Ordinal
        );

    [Fact]
    public void ACutFileGivesTheDaemonsThatAreWholeAndNamesTheOthers()
    {
        Incident whole = Killed();
        Incident read = IncidentFile.Decode(IncidentFile.Encode(whole).AsSpan(..^1), "file");
        Assert.Equal(whole.Daemons.SkipLast(1), read.Daemons);
        Assert.StartsWith("osd.1: ", Assert.Single(read.Header.Missing), StringComparison.Ordinal);
    }

    [Fact]
    public void APartThatUnpacksToMoreThanItsLimitIsLeftOut()
    {
        DaemonEvidence large = Daemon("osd.0");
        large.Build = new string('x', IncidentFile.LongestPart);
        Incident read = IncidentFile.Decode(IncidentFile.Encode(Of(large, Daemon("osd.1"))), "file");
        Assert.Equal("osd.1", Assert.Single(read.Daemons).Name);
    }

    [Fact]
    public void ADamagedFileIsReadInPartOrRefused()
    {
        Incident whole = Killed();
        int refused = 0;
        for (int seed = 0; seed < 100; seed++)
        {
            var random = new Random(seed);
            byte[] file = IncidentFile.Encode(whole);
            file[random.Next(file.Length)] ^= (byte)random.Next(1, 256);
            try
            {
                Incident read = IncidentFile.Decode(file, "file");
                Assert.All(read.Daemons, daemon => Assert.Contains(daemon, whole.Daemons));
                Assert.NotEmpty(read.Header.Missing);
            }
            catch (OperatorException)
            {
                refused++;
            }
        }

        Assert.InRange(refused, 1, 99);
    }

    [Fact]
    public void RecordsWithRightChecksumsAndExtremeValuesMakeAStoryAndAPlan()
    {
        long[] values = [0, 1, 2, -1, 4000, int.MaxValue, long.MaxValue, long.MinValue];
        long[] times = [0, 1, 5 * Second, 9 * Second, 50 * Second, 200 * Second, (1L << 53) - 1];
        for (int seed = 0; seed < 300; seed++)
        {
            var random = new Random(seed);
            long Value() => values[random.Next(values.Length)];
            FlightRecord Draw(int _) =>
                new(
                    times[random.Next(times.Length)],
                    (FlightKind)random.Next(32),
                    (uint)Value(),
                    Value(),
                    Value(),
                    Value()
                );
            Incident incident = Of([
                .. ((string[])["mon.a", "mon.", "osd.0", "osd.1", "osd.x", "s3.0"]).Select(name =>
                    On($"host{name.Length % 2}", Daemon(name, [.. Enumerable.Range(0, 30).Select(Draw)]))
                ),
            ]);
            Assert.NotEmpty(StoryTeller.Tell(incident, isComplete: seed % 2 == 0).Events);
            Scenario scenario = IncidentScenario.Of(incident, _ => { });
            Assert.InRange(scenario.Duration.TotalSeconds, 1, 500);
            Assert.All(scenario.DrawPlan!(random).Faults, fault =>
                Assert.True(
                    fault.At >= TimeSpan.Zero && fault.Duration >= TimeSpan.Zero && fault.Targets.Min() >= 0,
                    $"seed {seed}: {fault}"
                )
            );
        }
    }

    private static Incident Killed(string redundancy = "3", int osds = 3)
    {
        FlightRecord[] changes =
        [
            At(11.5, FlightKind.OsdDown, 1) with
            {
                Epoch = 8,
            },
            At(19, FlightKind.OsdUp, 1) with
            {
                Epoch = 9,
            },
        ];
        Incident incident = Of(
            Daemon("mon.a", changes),
            Daemon("mon.b", changes),
            Daemon("osd.0", At(11, FlightKind.PeerReported, 1, 1)),
            Daemon("osd.1", At(10, FlightKind.Alive), At(18, FlightKind.Started))
        );
        incident.Header.Map = new MapOutline
        {
            Monitors = { "mon.a", "mon.b", "mon.c" },
            Osds = { Enumerable.Range(0, osds).Select(id => new OsdOutline { Id = id }) },
            Pools =
            {
                new PoolOutline { Redundancy = redundancy, MinSize = 2 },
            },
        };
        return incident;
    }

    private static Incident Of(params DaemonEvidence[] daemons) =>
        new(
            new IncidentHeader { SavedUnixUs = Saved * Second, Daemons = { daemons.Select(one => one.Name) } },
            daemons
        );

    private static DaemonEvidence Daemon(string name, params FlightRecord[] records) =>
        new()
        {
            Name = name,
            Answered = true,
            Records = ByteString.CopyFrom(FlightFile.Encode(records)),
        };

    private static DaemonEvidence On(string host, DaemonEvidence daemon) => new(daemon) { Host = host };

    private static FlightRecord[] Cut(double last, double back) =>
        [At(last, FlightKind.Alive), At(back, FlightKind.Started)];

    private static FlightRecord Change(double second, FlightKind kind, long osd) =>
        At(second, kind, osd) with
        {
            Epoch = (uint)second,
        };

    private static FlightRecord At(double second, FlightKind kind, long a = 0, long b = 0, long c = 0) =>
        new((long)(second * Second), kind, 0, a, b, c);

    private static IEnumerable<string> Faults(IncidentStory story) =>
        story.Faults.Select(fault => $"{fault.Kind} {fault.Subject} {fault.UnixUs / Second} {fault.Seconds}");
}
