using Storage.Simulation.Running;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>Runs as many seeds of a scenario as the <see cref="Effort"/> asks for.</summary>
internal static class SeedSweep
{
    /// <summary>Fails if a seed does, with the command that repeats it.</summary>
    /// <param name="scenario">What to run.</param>
    /// <param name="sample">How many seeds a short run tries.</param>
    /// <param name="full">How many a full run tries.</param>
    /// <param name="rarePaths">What the fixed seeds of a full run have to reach together.</param>
    public static void Run(Scenario scenario, int sample, int full, IReadOnlyList<string>? rarePaths = null)
    {
        int count = Effort.IsFull ? full : sample;
        RunFrom(1, Effort.IsFull ? rarePaths : null);
        if (Effort.FreshSeed is { } fresh)
        {
            RunFrom(fresh, null);
        }

        void RunFrom(int first, IReadOnlyList<string>? required)
        {
            using var output = new StringWriter();
            var request = new SimulationRequest
            {
                FirstSeed = (ulong)first,
                LastSeed = (ulong)(first + count - 1),
                Jobs = 2,
                Scenario = scenario,
                RequiredCoverage = required,
            };
            Assert.True(SimulationRunner.Run(request, output) == 0, output.ToString());
        }
    }
}
