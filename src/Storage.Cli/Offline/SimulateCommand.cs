using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Coding;
using Storage.Faults.Incidents;
using Storage.Simulation.Running;

namespace Storage.Cli.Offline;

/// <summary><c>simulate</c>: whole clusters in one thread on virtual time, under faults drawn from a seed.</summary>
internal static class SimulateCommand
{
    private const ulong IncidentSeeds = 200;

    public static Verb Build()
    {
        var verb = new Verb(
            "simulate",
            "Runs whole clusters on virtual time under faults and checks that nothing acknowledged is lost.",
            "storage simulate --seed 42",
            "storage simulate --seeds 1..200 --jobs 2",
            "storage simulate --seeds 1..50 --scenario power",
            "storage simulate --seeds 1..50 --scenario disks --redundancy 4+2",
            "storage simulate --incident outage.incident --jobs 2"
        );
        var seed = verb.Option<ulong?>(
            "--seed",
            "Run this one seed and print its trace hash; the same seed gives the same hash."
        );
        var seeds = verb.Option<string?>("--seeds", "Run these seeds, FIRST..LAST.");
        var jobs = verb.Option<int>("--jobs", "Seeds that run at once.", byDefault: _ => 1);
        var scenario = verb.Option<string[]>(
            "--scenario",
            $"A fault mix: {string.Join(", ", Scenario.Named.Select(named => named.Name))}, or a file. "
                + "Repeat it to run the seeds of several.",
            byDefault: _ => ["default"]
        );
        var redundancy = verb.Option<string[]>(
            "--redundancy",
            "Run the scenario on a pool with this erasure code, such as 4+2, instead of copies. "
                + "Repeat it for several codes."
        );
        var incident = verb.Option<string?>(
            "--incident",
            "Take the cluster's shape from a file of 'incident save', and search around its faults. Default "
                + $"seeds: 1..{IncidentSeeds}.",
            "FILE"
        );
        var keepGoing = verb.Option<bool>("--keep-going", "Go on after a seed failed.");
        var logSeeds = verb.Option<bool>(
            "--log-seeds",
            "Print a line for each seed to standard error, as soon as the seed has ended."
        );
        var follow = verb.Option<bool>("--follow", "Print every event as it happens.");
        var watch = verb.Option<string?>(
            "--watch",
            "Print every event and where the copies of a PG stand whenever that changes; of an object too, as in "
                + "1.3/name."
        );
        var standard = verb.Option<bool>(
            "--standard",
            "Run the standard set of seeds of every scenario; fails if a named rare path is never reached."
        );
        var requireCoverage = verb.Option<bool>(
            "--require-coverage",
            "Fail if these seeds never reach a named rare path."
        );
        var shrink = verb.Option<int>(
            "--shrink",
            "Seconds to look for a smaller scenario that fails alike; 0 for none.",
            byDefault: _ => 60
        );
        return verb.Does(
            (run, cancellation) =>
            {
                ulong first = run.Get(seed) ?? 1;
                ulong last = run.Has(incident) && !run.Has(seed) ? IncidentSeeds : first;
                if (run.Get(seeds) is { } range && !SimulationRequest.TryParseSeeds(range, out first, out last))
                {
                    throw new OperatorException($"'{range}' is no range of seeds: write FIRST..LAST, as in 1..200.");
                }

                if (run.Get(jobs) is < 1 or > 256)
                {
                    throw new OperatorException("--jobs takes 1 to 256.");
                }

                if (run.Get(standard) && run.Has(redundancy))
                {
                    throw new OperatorException("--standard chooses its own codes: leave --redundancy out.");
                }

                if (run.Has(incident) && (run.Has(scenario) || run.Has(redundancy) || run.Has(standard)))
                {
                    throw new OperatorException(
                        "--incident chooses the scenario: leave --scenario, --redundancy and --standard out."
                    );
                }

                var request = new SimulationRequest
                {
                    FirstSeed = first,
                    LastSeed = last,
                    Jobs = run.Get(jobs),
                    Json = run.Json,
                    ShowProgress = !run.Json && !run.Get(logSeeds) && !Console.IsOutputRedirected,
                    SeedLog = run.Get(logSeeds) ? Console.Error : null,
                    KeepGoing = run.Get(keepGoing),
                    Follow = run.Get(follow) || run.Get(watch) is not null,
                    Watch = run.Get(watch),
                    RequiredCoverage = run.Get(requireCoverage) ? StandardRuns.Required : null,
                    ShrinkFor = TimeSpan.FromSeconds(Math.Clamp(run.Get(shrink), 0, 86_400)),
                };
                SimulationRequest[] parts = run.Get(incident) is { } file
                    ? [ForIncident(request, file)]
                    : [.. ForScenarios(request, run.Get(scenario) ?? [], run.Get(redundancy) ?? [])];
                if (run.Json && parts.Length > 1)
                {
                    throw new OperatorException("--json describes one run: give --scenario and --redundancy once.");
                }

                return Task.FromResult(
                    run.Get(standard)
                        ? SimulationRunner.RunStandard(request, Console.Out, cancellation)
                        : SimulationRunner.RunEach(parts, Console.Out, cancellation)
                );
            }
        );
    }

    private static SimulationRequest ForIncident(SimulationRequest request, string file) =>
        request with
        {
            Scenario = IncidentScenario.Of(IncidentFile.Load(file), Console.Error.WriteLine),
            ReplayOptions = $"--incident {ShellWord.Quote(file)}",
        };

    private static IEnumerable<SimulationRequest> ForScenarios(
        SimulationRequest request,
        string[] names,
        string[] codes
    ) =>
        from name in names
        let scenario = Scenario.Load(name)
        from code in codes.DefaultIfEmpty()
        select request with
        {
            Scenario = code is null ? scenario : ErasureScenarios.WithRedundancy(scenario, code),
            ReplayOptions = SimulationRunner.ScenarioOptions(name, code),
        };
}
