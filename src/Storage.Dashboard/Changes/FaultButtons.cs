using System.Globalization;
using Storage.Coding;
using Storage.Faults;
using Storage.Faults.Results;
using Storage.Faults.Running;
using Storage.Faults.Scenarios;
using Storage.Nodes.Processes;
using Storage.Rpc.Admin;
using Storage.Simulation.Running;
using Scenario = Storage.Faults.Scenarios.Scenario;

namespace Storage.Dashboard;

/// <summary>The buttons of a monitor that was started with <c>--fault-injection</c>.</summary>
internal static class FaultButtons
{
    private const int SimulationStackBytes = 16 << 20;

    public static IReadOnlyList<Button> All { get; } =
    [
        new("daemon kill", Privilege.Admin, "!{daemon}", KillAsync),
        new("daemon start", Privilege.Admin, "{daemon}", StartAsync),
        ClusterButtons.Of("fault pause", Privilege.Admin, "!{daemon} --for=30s", (admin, run) =>
            InjectAsync(admin, run, FaultKind.Pause)
        ),
        ClusterButtons.Of("fault cut", Privilege.Admin, "!{daemon} --from-all --for=30s", (admin, run) =>
            InjectAsync(admin, run, FaultKind.Cut)
        ),
        new("fault heal", Privilege.Admin, "", HealAsync),
        ClusterButtons.Of("fault run", Privilege.Admin, "!{%scenario}", RunScenarioAsync) with
        {
            Kind = WorkKind.Experiment,
        },
        new("simulate", Privilege.Admin, "--seed={seed}", SimulateAsync) { Kind = WorkKind.Experiment },
    ];

    private static async Task<string> KillAsync(ChangeRun run)
    {
        await new DaemonControl(run.Cluster).KillAsync(run.Change.Values, default);
        return $"{run.Subject} was killed";
    }

    private static async Task<string> StartAsync(ChangeRun run)
    {
        await new DaemonControl(run.Cluster).StartAsync(run.Change.Values, run.Print, default);
        return $"{run.Subject} was started";
    }

    private static async Task<string> InjectAsync(AdminClient admin, ChangeRun run, FaultKind kind)
    {
        string time = run.Change.Option("for");
        var request = new FaultRequest
        {
            Kind = kind,
            Targets = run.Change.Values,
            Duration = Durations.Parse(time, warn: run.Caller.Warn),
        };
        InjectedFault fault = await new FaultControl(run.Cluster).InjectAsync(request, admin, new Random(), default);
        return $"{fault.What}: {fault.Id}, heals in {Durations.Words(request.Duration)}";
    }

    private static async Task<string> HealAsync(ChangeRun run) =>
        string.Join(
            '\n',
            (await new FaultControl(run.Cluster).HealAsync("", default)).DefaultIfEmpty("nothing to heal")
        );

    private static async Task<string> RunScenarioAsync(AdminClient admin, ChangeRun run)
    {
        Scenario scenario = ScenarioCatalog.Find(run.Subject);
        if (scenario.MayStopMonitor(run.View.Context.Name))
        {
            throw new OperatorException(
                $"this scenario may stop {run.View.Context.Name}, which would run it. "
                    + $"Run it in a terminal: {run.Change}"
            );
        }

        int seed = Random.Shared.Next(1_000_000);
        run.Print($"scenario {scenario.Name}, seed {seed}: {scenario.Description}");
        RunReport report = await new FaultRun(run.Cluster, admin, scenario, seed, run.Print).RunAsync(default);
        string text = string.Join(
            '\n',
            [
                $"verdict: {report.Verdict}",
                $"checked: {report.Operations} operations on {report.Registers} blocks and keys",
                $"longest wait: reads {report.LongestRead?.Ms ?? 0} ms, writes {report.LongestWrite?.Ms ?? 0} ms",
                .. report.Unreadable.Select(line => $"unreadable: {line}"),
                .. report.Unexpected.Select(line => $"unexpected: {line}"),
                $"history: {report.History} ('storage fault check' reads it)",
            ]
        );
        return report.Ok ? text : throw new OperatorException(text);
    }

    // The simulator keeps its state per thread. So a thread of its own keeps that state from the monitor's threads, and
    // frees it at the end. The task takes whatever the simulator throws.
    private static async Task<string> SimulateAsync(ChangeRun run)
    {
        if (!ulong.TryParse(run.Change.Option("seed"), NumberStyles.None, CultureInfo.InvariantCulture, out ulong seed))
        {
            throw new OperatorException($"the seed is a number from 0 to {ulong.MaxValue}.");
        }

        var request = new SimulationRequest
        {
            FirstSeed = seed,
            LastSeed = seed,
            Scenario = Simulation.Running.Scenario.Load("default"),
        };
        using var output = new StringWriter(CultureInfo.InvariantCulture);
        var simulation = new Task<int>(
            () => SimulationRunner.Run(request, output),
            TaskCreationOptions.RunContinuationsAsynchronously
        );
        new Thread(() => simulation.RunSynchronously(TaskScheduler.Default), SimulationStackBytes)
        {
            IsBackground = true,
            Name = "simulation",
        }.Start();
        return await simulation == 0 ? output.ToString() : throw new OperatorException(output.ToString());
    }
}
