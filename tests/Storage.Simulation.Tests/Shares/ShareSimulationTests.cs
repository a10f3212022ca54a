using System.Globalization;
using Storage.Simulation.Faults;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;
using Xunit;

namespace Storage.Shares.Tests;

public sealed class ShareSimulationTests
{
    [Fact]
    [Trait("Length", "long")]
    public void ClientsCountAndKeepTheirFilesWhileGatewaysFailAndASeedRepeatsItself()
    {
        SimulationResult Run(int seed) => new SimulationRun((ulong)seed, Scenario.Load("shares")).Execute();
        SimulationResult[] results = [.. Enumerable.Range(1, 8).Select(Run)];

        Assert.All(results, result => Assert.True(result.Failure is null, $"seed {result.Seed}: {result.Failure}"));
        Assert.All(
            ["share.relayed", "share.lock_expired", "share.evicted", "share.snapshot_checked", "volume.owner_fenced"],
            path => Assert.Contains(results, result => result.Coverage.ContainsKey(path))
        );
        Assert.Equal(results[0].TraceHash, Run(1).TraceHash);
    }

    [Fact]
    [Trait("Length", "long")]
    public void AClientWhoseReclaimWaitsForAPgUntilGraceWouldEndKeepsItsFile() =>
        Assert.Null(new SimulationRun(302294, Scenario.Load("shares")).Execute().Failure);

    [Fact]
    [Trait("Length", "long")]
    public void ARemovedFileIsGoneIfItsServerDiesJustAfterTheLastClose()
    {
        Scenario calm = Scenario.Load("shares") with { Plan = new FaultPlan([]), Duration = TimeSpan.FromSeconds(4) };

        // A run is the same until its first fault. A relay dies with the answer to a close, and the other gateways die
        // when the server has freed the file, before the client asks again.
        IEnumerable<SimulationResult> results =
            from seed in Enumerable.Range(1, 40).Select(number => (ulong)number)
            from close in LastClosesOf(calm, seed).Take(1)
            from relay in Enumerable.Range(0, calm.BlockGateways)
            from microseconds in (int[])[400, 800, 1600]
            let deaths = Enumerable
                .Range(0, calm.BlockGateways)
                .Select(gateway => new Fault(
                    close + TimeSpan.FromMicroseconds(gateway == relay ? microseconds : 250_000),
                    FaultKind.CrashClient,
                    [gateway, 1, 0, 0],
                    TimeSpan.FromSeconds(1)
                ))
            select new SimulationRun(
                seed,
                calm with
                {
                    Plan = new FaultPlan([.. deaths.OrderBy(one => one.At)]),
                }
            ).Execute();

        Assert.Contains(results, result =>
        {
            Assert.Null(result.Failure);
            return result.Coverage.ContainsKey("share.last_close_repeated")
                && result.Coverage.ContainsKey(Coverage.NameOf(Exemption.RepeatedAtNextServer));
        });
    }

    // Counted from the start of the faults, which is that of the gateways.
    private static IEnumerable<TimeSpan> LastClosesOf(Scenario calm, ulong seed)
    {
        var events = new List<string>();
        Assert.Null(new SimulationRun(seed, calm, events.Add).Execute().Failure);
        TimeSpan start = TimesOf("block.1   *** starts").First();
        return TimesOf("closes a removed file")
            .Select(close => close - start)
            .Where(close => close < calm.Duration / 2);

        IEnumerable<TimeSpan> TimesOf(string text) =>
            from line in events
            where line.Contains(text, StringComparison.Ordinal)
            select TimeSpan.FromSeconds(double.Parse(line.TrimStart().Split(' ')[0], CultureInfo.InvariantCulture));
    }
}
