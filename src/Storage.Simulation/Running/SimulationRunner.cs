using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Storage.Coding;

namespace Storage.Simulation.Running;

/// <summary>What <c>storage simulate</c> was asked for.</summary>
public sealed record SimulationRequest
{
    /// <summary>First seed.</summary>
    public ulong FirstSeed { get; init; } = 1;

    /// <summary>Last seed.</summary>
    public ulong LastSeed { get; init; } = 1;

    /// <summary>Seeds that run beside each other.</summary>
    public int Jobs { get; init; } = 1;

    /// <summary>The scenario.</summary>
    public Scenario Scenario { get; init; } = new();

    /// <summary>The options that name the scenario in the command that repeats a seed; null for its name.</summary>
    public string? ReplayOptions { get; init; }

    /// <summary>JSON, one document, instead of text.</summary>
    public bool Json { get; init; }

    /// <summary>Prints every event of the run as it happens; for a single seed.</summary>
    public bool Follow { get; init; }

    /// <summary>With <see cref="Follow"/>: a PG, or a PG and an object in it (<c>1.3/name</c>), whose copies are
    /// printed whenever they changed; null for none.</summary>
    public string? Watch { get; init; }

    /// <summary>Redraws a line of progress; for terminals.</summary>
    public bool ShowProgress { get; init; }

    /// <summary>Gets a line for each seed as soon as it has ended; null for nobody.</summary>
    public TextWriter? SeedLog { get; init; }

    /// <summary>Goes on after a seed that failed.</summary>
    public bool KeepGoing { get; init; }

    /// <summary>Paths that have to be reached by these seeds together; null for none.</summary>
    public IReadOnlyList<string>? RequiredCoverage { get; init; }

    /// <summary>How long to look for a smaller scenario that makes the first seed that failed fail alike; zero to print
    /// it as it is.</summary>
    public TimeSpan ShrinkFor { get; init; }

    /// <summary>Reads <c>A..B</c>, or a single seed.</summary>
    /// <param name="text">The text.</param>
    /// <param name="first">First seed.</param>
    /// <param name="last">Last seed.</param>
    /// <returns>Whether the text has that form and the range is not empty.</returns>
    public static bool TryParseSeeds(string text, out ulong first, out ulong last)
    {
        ArgumentNullException.ThrowIfNull(text);
        int dots = text.IndexOf("..", StringComparison.Ordinal);
        last = 0;
        return ulong.TryParse(
                dots < 0 ? text : text[..dots],
                NumberStyles.None,
                CultureInfo.InvariantCulture,
                out first
            )
            && ulong.TryParse(
                dots < 0 ? text : text[(dots + 2)..],
                NumberStyles.None,
                CultureInfo.InvariantCulture,
                out last
            )
            && last >= first;
    }
}

/// <summary>Runs seeds and prints what came of them: <c>storage simulate</c>.</summary>
public static class SimulationRunner
{
    /// <summary>The options of <c>storage simulate</c> that choose a scenario, quoted for a shell.</summary>
    /// <param name="scenario">The name of a mix, or the path of a file.</param>
    /// <param name="redundancy">An erasure code such as 4+2, or null for the scenario's own.</param>
    public static string ScenarioOptions(string scenario, string? redundancy) =>
        $"--scenario {ShellWord.Quote(scenario)}" + (redundancy is null ? "" : $" --redundancy {redundancy}");

    /// <summary>Runs the seeds; blocks until done.</summary>
    /// <param name="request">What to run.</param>
    /// <param name="output">Where results go.</param>
    /// <param name="cancellation">Stops after the seeds under way.</param>
    /// <returns>Exit code: 0 if all seeds passed, 1 if one failed.</returns>
    public static int Run(SimulationRequest request, TextWriter output, CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(request);
        return RunEach([request], output, cancellation);
    }

    /// <summary>Runs one request after the other, each under a heading if there are several. They share the compiled
    /// code, which costs a new process as much as dozens of seeds.</summary>
    /// <param name="requests">What to run; the paths that they require may be reached by any of them.</param>
    /// <param name="output">Where results go.</param>
    /// <param name="cancellation">Stops after the seeds under way.</param>
    /// <returns>Exit code: 0 if all seeds passed and all required paths were reached, otherwise 1.</returns>
    public static int RunEach(
        IReadOnlyList<SimulationRequest> requests,
        TextWriter output,
        CancellationToken cancellation = default
    )
    {
        ArgumentNullException.ThrowIfNull(requests);
        ArgumentNullException.ThrowIfNull(output);
        var coverage = new Tracing.Coverage();
        int exit = 0;
        foreach (SimulationRequest request in requests)
        {
            if (requests.Count > 1)
            {
                string code = request.Scenario.Layout is { } layout ? $" on {layout}" : "";
                output.WriteLine($"{request.Scenario.Name}{code}: seeds {request.FirstSeed} to {request.LastSeed}");
            }

            exit = Math.Max(exit, new Batch(request, output, coverage, cancellation).Run());
            if (exit != 0 && !request.KeepGoing)
            {
                return exit;
            }

            if (cancellation.IsCancellationRequested)
            {
                break;
            }
        }

        string[] required = [.. requests.SelectMany(request => request.RequiredCoverage ?? []).Distinct()];
        if (StandardRuns.Missing(required, coverage.Counts) is { Count: > 0 } missing)
        {
            output.WriteLine($"never reached: {string.Join(", ", missing)}");
            return 1;
        }

        return exit;
    }

    /// <summary>Runs the standard set of seeds of every scenario; fails also if a named path is never
    /// reached.</summary>
    /// <param name="request">How to run; its seeds and scenario do not count.</param>
    /// <param name="output">Where results go.</param>
    /// <param name="cancellation">Stops after the seeds under way.</param>
    /// <returns>Exit code: 0 if all seeds passed and all paths were reached.</returns>
    public static int RunStandard(
        SimulationRequest request,
        TextWriter output,
        CancellationToken cancellation = default
    )
    {
        ArgumentNullException.ThrowIfNull(request);
        IEnumerable<SimulationRequest> parts = StandardRuns.Sets.Select(set =>
            request with
            {
                Scenario = Scenario.Load(set.Scenario),
                FirstSeed = set.First,
                LastSeed = set.Last,
                RequiredCoverage = StandardRuns.Required,
            }
        );
        return RunEach([.. parts], output, cancellation);
    }

    private sealed class Batch(
        SimulationRequest request,
        TextWriter output,
        Tracing.Coverage total,
        CancellationToken cancellation
    )
    {
        private readonly Lock _lock = new();
        private readonly Tracing.Coverage _coverage = new();
        private readonly List<SimulationResult> _failed = [];
        private readonly Stopwatch _clock = Stopwatch.StartNew();
        private readonly SortedDictionary<ulong, ulong> _hashes = [];
        private SimulationResult? _only;
        private ulong _next = request.FirstSeed;
        private bool _exhausted;
        private long _done;
        private long _events;
        private TimeSpan _virtual;

        public int Run()
        {
            int jobs = Math.Clamp(request.Jobs, 1, Environment.ProcessorCount * 4);
            var threads = new Thread[jobs - 1];
            for (int i = 0; i < threads.Length; i++)
            {
                threads[i] = new Thread(Work, 16 << 20) { Name = $"seeds {i + 2}" };
                threads[i].Start();
            }

            Work();
            foreach (Thread thread in threads)
            {
                thread.Join();
            }

            total.Add(_coverage.Counts);
            if (request.Json)
            {
                output.WriteLine(ToJson().ToJsonString(new JsonSerializerOptions { WriteIndented = true }));
            }
            else
            {
                Print();
            }

            return _failed.Count == 0 ? 0 : 1;
        }

        private void Work()
        {
            while (TryTake(out ulong seed))
            {
                SimulationResult result = new SimulationRun(
                    seed,
                    request.Scenario,
                    request.Follow ? output.WriteLine : null,
                    request.Watch
                ).Execute();
                lock (_lock)
                {
                    Record(result);
                }
            }
        }

        private bool TryTake(out ulong seed)
        {
            lock (_lock)
            {
                seed = _next;
                if (_exhausted || cancellation.IsCancellationRequested || (_failed.Count > 0 && !request.KeepGoing))
                {
                    return false;
                }

                _exhausted = _next == request.LastSeed;
                _next++;
                return true;
            }
        }

        private void Record(SimulationResult result)
        {
            _done++;
            _events += result.Events;
            _virtual += result.VirtualTime;
            _only = result;
            _hashes[result.Seed] = result.TraceHash;
            _coverage.Add(result.Coverage);
            if (result.Failure is not null)
            {
                _failed.Add(result);
            }

            request.SeedLog?.WriteLine(Summarize(result));
            if (request.ShowProgress && !request.Json)
            {
                ulong total = request.LastSeed - request.FirstSeed + 1;
                int filled = (int)(30 * (ulong)_done / total);
                output.Write(
                    string.Create(
                        CultureInfo.InvariantCulture,
                        $"\r[{new string('#', filled)}{new string('.', 30 - filled)}] {_done}/{total} seeds, "
                            + $"{_failed.Count} failed, {_virtual.TotalHours:F2} virtual hours "
                    )
                );
            }
        }

        private static string Summarize(SimulationResult result)
        {
            IEnumerable<string> drawn = result.Coverage.Keys.Where(path => path.Split('.')[0] is "code" or "mix");
            return string.Create(
                CultureInfo.InvariantCulture,
                $"seed {result.Seed} [{string.Join(' ', drawn)}] {result.VirtualTime.TotalSeconds:F1} virtual s, "
                    + $"{result.Events} events, {Environment.CpuUsage.TotalTime.TotalSeconds:F2} processor s so far: "
                    + $"{result.Failure?.Split('\n')[0] ?? "passed"}"
            );
        }

        private void Print()
        {
            if (request.ShowProgress)
            {
                output.WriteLine();
            }

            foreach (SimulationResult result in _failed.OrderBy(r => r.Seed))
            {
                output.WriteLine(
                    string.Create(
                        CultureInfo.InvariantCulture,
                        $"FAILED seed={result.Seed} scenario={result.Scenario} at "
                            + $"{result.VirtualTime.TotalSeconds:F6} s, event {result.Events}"
                    )
                );
                output.WriteLine("faults:");
                foreach (Faults.Fault fault in result.Plan.Faults)
                {
                    output.WriteLine("  " + fault);
                }

                output.WriteLine("last events:");
                foreach (string line in result.Timeline)
                {
                    output.WriteLine("  " + line);
                }

                output.WriteLine(result.Failure);
                output.WriteLine(string.Create(CultureInfo.InvariantCulture, $"trace hash: {result.TraceHash:x16}"));
                string options = request.ReplayOptions
                    ?? ScenarioOptions(result.Scenario, request.Scenario.Layout?.ToString());
                output.WriteLine(
                    string.Create(
                        CultureInfo.InvariantCulture,
                        $"replay: storage simulate --seed {result.Seed} {options}"
                    )
                );
                if (request.ShrinkFor > TimeSpan.Zero && result == _failed.MinBy(r => r.Seed))
                {
                    var shrinker = new ScenarioShrinker(result, request.Scenario, request.ShrinkFor);
                    Scenario smallest = shrinker.Shrink();
                    output.WriteLine(
                        string.Create(
                            CultureInfo.InvariantCulture,
                            $"shrunk in {shrinker.Runs} runs from {result.Plan.Faults.Count} to "
                                + $"{smallest.Plan!.Faults.Count} faults; save as FILE and replay: storage simulate "
                                + $"--seed {result.Seed} --scenario FILE"
                        )
                    );
                    output.WriteLine(ScenarioFile.Write(smallest));
                }
            }

            if (_done == 1 && _failed.Count == 0 && _only is { } only)
            {
                output.WriteLine(
                    string.Create(
                        CultureInfo.InvariantCulture,
                        $"seed {only.Seed}: {only.Calls} calls ({only.UnknownCalls} of unknown outcome), "
                            + $"{only.Plan.Faults.Count} faults, {only.Events} events"
                    )
                );
                output.WriteLine(string.Create(CultureInfo.InvariantCulture, $"trace hash: {only.TraceHash:x16}"));
            }

            output.WriteLine("coverage:");
            foreach ((string path, long times) in _coverage.Counts)
            {
                output.WriteLine(string.Create(CultureInfo.InvariantCulture, $"  {path, -36} {times}"));
            }

            double seconds = _clock.Elapsed.TotalSeconds;
            output.WriteLine(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"{_done} seeds, {_failed.Count} failed; {_virtual.TotalHours:F2} virtual hours and {_events} "
                        + $"events in {seconds:F1} s ({_virtual.TotalSeconds / seconds:F0} times real time)"
                )
            );
        }

        private JsonObject ToJson()
        {
            var coverage = new JsonObject();
            foreach ((string path, long times) in _coverage.Counts)
            {
                coverage[path] = times;
            }

            return new JsonObject
            {
                ["scenario"] = request.Scenario.Name,
                ["redundancy"] = request.Scenario.Layout?.ToString(),
                ["seeds"] = _done,
                ["failed"] = new JsonArray([
                    .. _failed
                        .OrderBy(r => r.Seed)
                        .Select(r =>
                            (JsonNode)
                                new JsonObject
                                {
                                    ["seed"] = r.Seed,
                                    ["failure"] = r.Failure,
                                    ["trace_hash"] = r.TraceHash.ToString("x16", CultureInfo.InvariantCulture),
                                    ["faults"] = new JsonArray([.. r.Plan.Faults.Select(f => (JsonNode)f.ToString())]),
                                    ["timeline"] = new JsonArray([.. r.Timeline.Select(line => (JsonNode)line)]),
                                }
                        ),
                ]),
                ["trace_hash"] = _done == 1 ? _only!.TraceHash.ToString("x16", CultureInfo.InvariantCulture) : null,
                ["trace_hashes"] = new JsonObject(
                    _hashes.Select(h =>
                        KeyValuePair.Create(
                            h.Key.ToString(CultureInfo.InvariantCulture),
                            (JsonNode?)h.Value.ToString("x16", CultureInfo.InvariantCulture)
                        )
                    )
                ),
                ["virtual_seconds"] = _virtual.TotalSeconds,
                ["events"] = _events,
                ["elapsed_seconds"] = _clock.Elapsed.TotalSeconds,
                ["coverage"] = coverage,
            };
        }
    }
}
