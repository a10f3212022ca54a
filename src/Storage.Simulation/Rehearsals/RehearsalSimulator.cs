using Storage.Contracts;
using Storage.Services;
using Storage.Simulation.Running;

namespace Storage.Simulation.Rehearsals;

/// <summary>Runs a rehearsed change in the simulator under further faults, with one seed after the other.</summary>
public static class RehearsalSimulator
{
    /// <summary>Runs some seeds on the calling thread, which must not be that of an event loop.</summary>
    /// <param name="forecast">The change.</param>
    /// <param name="firstSeed">The other seeds follow it.</param>
    /// <param name="runs">At least 1.</param>
    /// <param name="cancellation">Gives up between two runs.</param>
    /// <exception cref="ServiceException">The cluster has no PGs, or a simulated daemon has met a bug.</exception>
    public static SimulatedRuns Run(Forecast forecast, ulong firstSeed, int runs, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(forecast);
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(runs);
        if (forecast.Groups.Count == 0)
        {
            throw new ServiceException(ErrorCode.Refused, "the cluster has no pool, so there is nothing to simulate");
        }

        var result = new SimulatedRuns { Runs = runs, WorstWaitSeconds = -1 };
        for (int i = 0; i < runs; i++)
        {
            cancellation.ThrowIfCancellationRequested();
            var run = new RehearsedRun(forecast, unchecked(firstSeed + (ulong)i));
            try
            {
                run.Execute();
            }
            catch (SimulationFailedException e)
            {
                throw new ServiceException(
                    ErrorCode.Internal,
                    $"the simulation of seed {run.Seed} failed: {e.Message}",
                    e
                );
            }

            result.RunsUnavailable += run.LongestWait > RehearsedRun.Outage ? 1 : 0;
            result.RunsNotRecovered += run.HasRecovered ? 0 : 1;
            if (run.LongestWait.TotalSeconds > result.WorstWaitSeconds)
            {
                (result.WorstSeed, result.WorstWaitSeconds) = (run.Seed, run.LongestWait.TotalSeconds);
                result.WorstStory.Clear();
                result.WorstStory.Add(run.Story);
            }
        }

        return result;
    }
}
