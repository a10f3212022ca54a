using Storage.Simulation.Running;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>Several scenarios in one call, as the soaks run them.</summary>
public sealed class SimulationRunnerTests
{
    private static readonly SimulationRequest s_copies = new()
    {
        Scenario = Scenario.Load("calm") with { Duration = TimeSpan.FromSeconds(1) },
    };

    private static readonly SimulationRequest s_coded = s_copies with
    {
        Scenario = ErasureScenarios.WithRedundancy(s_copies.Scenario, "2+1"),
    };

    // No client can end its calls in no time.
    private static readonly SimulationRequest s_failing = new()
    {
        Scenario = s_copies.Scenario with { Name = "hasty", ConvergenceBound = TimeSpan.FromTicks(1) },
    };

    [Fact]
    public void ASeedTakesTheSameCourseAfterOtherScenariosAsAlone()
    {
        (int exit, string[] lines) = Run(s_copies, s_coded);

        Assert.Equal(0, exit);
        Assert.Equal(["calm: seeds 1 to 1", "calm on 2+1: seeds 1 to 1"], With(": seeds ", lines));
        Assert.Equal(Assert.Single(With("trace hash", Run(s_coded).Lines)), With("trace hash", lines)[1]);
    }

    [Theory]
    [InlineData(false, 1)]
    [InlineData(true, 2)]
    public void AFailureDecidesTheExitCodeWhateverFollows(bool keepGoing, int scenariosRun)
    {
        (int exit, string[] lines) = Run(s_failing with { KeepGoing = keepGoing }, s_copies);

        Assert.Equal(1, exit);
        Assert.Single(With("FAILED seed=1 scenario=hasty", lines));
        Assert.Equal(scenariosRun, With(": seeds ", lines).Length);
    }

    [Fact]
    public void AnyScenarioMayReachARequiredPath()
    {
        (int exit, string[] lines) = Run(s_copies with { RequiredCoverage = ["code.2+1", "code.4+2"] }, s_coded);

        Assert.Equal(1, exit);
        Assert.Equal(["never reached: code.4+2"], With("never reached", lines));
    }

    private static (int Exit, string[] Lines) Run(params SimulationRequest[] requests)
    {
        using var output = new StringWriter();
        return (SimulationRunner.RunEach(requests, output), output.ToString().Split('\n'));
    }

    private static string[] With(string text, string[] lines) =>
        Array.FindAll(lines, line => line.Contains(text, StringComparison.Ordinal));
}
