using Storage.Coding;
using Storage.Faults.Results;
using Storage.Hosting.Configuration;
using Storage.Hosting.Faults;
using Storage.Rpc.Admin;

namespace Storage.Faults;

/// <summary>What operators do with single faults: inject one, heal it, and list those in force.</summary>
public sealed class FaultControl(ClusterFile cluster)
{
    private readonly FaultInjector _injector = new(cluster);

    /// <summary>Gets the daemons that a fault is about to kill, pause or restart. It prevents that by throwing.
    /// </summary>
    public Func<string[], CancellationToken, Task>? BeforeStop { get; init; }

    /// <summary>Injects a fault, which heals by itself when its time is up.</summary>
    /// <param name="request">The fault. Its targets and peers are selectors: <see cref="FaultTargets.Syntax"/>.</param>
    /// <param name="admin">Is asked who leads, if a selector needs that.</param>
    /// <param name="random">Chooses where a selector leaves a choice.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="OperatorException">The fault cannot be injected; the message says why.</exception>
    public async Task<InjectedFault> InjectAsync(
        FaultRequest request,
        AdminClient admin,
        Random random,
        CancellationToken cancellation
    )
    {
        request.Validate();
        var finder = new FaultTargets(cluster, admin, random);
        List<string> targets = await ResolveAsync(finder, request.Targets, [], cancellation);
        List<string> peers = await ResolveAsync(finder, request.Peers, targets, cancellation);
        if (request.Peers.Count > 0 && peers.Count == 0)
        {
            throw new OperatorException(
                $"{string.Join(", ", request.Targets)} and {string.Join(", ", request.Peers)} are the same."
            );
        }

        if (
            request.Kind
                is FaultKind.DiskFull
                    or FaultKind.BitFlip
                    or FaultKind.SlowDisk
                    or FaultKind.HungDisk
                    or FaultKind.DiskError
                    or FaultKind.LostWrites
                    or FaultKind.MisdirectedWrites
                    or FaultKind.OldState
            && targets.Find(name =>
                !name.StartsWith("osd.", StringComparison.Ordinal) && !FitsMonitor(request.Kind, name)
            )
                is { } wrong
        )
        {
            throw new OperatorException($"{wrong} has no disk that holds objects; name an OSD.");
        }

        if (BeforeStop is not null && request.Kind is FaultKind.Kill or FaultKind.Pause or FaultKind.Restart)
        {
            await BeforeStop([.. targets], cancellation);
        }

        request = request with { Targets = targets, Peers = peers };
        ActiveFault? fault = await _injector.InjectAsync(request, grace: TimeSpan.Zero, cancellation);
        return new InjectedFault
        {
            Id = fault?.Id,
            Fault = FaultRequest.NameOf(request.Kind),
            What = request.Describe(),
            Targets = { targets },
            ForMs = (long)request.Duration.TotalMilliseconds,
        };
    }

    /// <summary>Heals one fault, or all if the id is empty. An unknown id is no error, because the process that heals
    /// a fault on time may come after an operator.</summary>
    /// <returns>A line for each thing that was undone.</returns>
    public async Task<IReadOnlyList<string>> HealAsync(string id, CancellationToken cancellation)
    {
        if (id.Length == 0)
        {
            return await _injector.HealAllAsync(cancellation);
        }

        if (_injector.Active.FirstOrDefault(active => active.Id == id) is not { } fault)
        {
            return [];
        }

        await _injector.HealAsync(fault, cancellation);
        return [$"healed: {fault.What}"];
    }

    /// <summary>Lists the faults in force. A fault within a daemon ends there by itself, so its note in the cluster's
    /// folder counts only while its time lasts, or while the daemon still plays it.</summary>
    public async Task<FaultStatus> ListAsync(CancellationToken cancellation)
    {
        long now = TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds();
        IReadOnlyList<ActiveFault> noted = _injector.Active;
        IReadOnlyList<(string Daemon, FaultInForce Fault)> within = await _injector.InForceAsync(cancellation);
        IEnumerable<ListedFault> active =
            from fault in noted
            where
                fault.UntilUnixMs > now
                || fault.Healer != 0
                || within.Any(one => one.Fault.Name.StartsWith(fault.Id, StringComparison.Ordinal))
            select new ListedFault
            {
                Id = fault.Id,
                Fault = FaultRequest.NameOf(fault.Kind),
                What = fault.What,
                Targets = { fault.Targets },
                StartedUnixMs = fault.StartedUnixMs,
                RemainingMs = Math.Max(0, fault.UntilUnixMs - now),
            };
        return new FaultStatus
        {
            Faults = { active },
            WithinDaemons =
            {
                within.Select(one => new DaemonFault
                {
                    Daemon = one.Daemon,
                    Name = one.Fault.Name,
                    What = one.Fault.What,
                    RemainingMs = one.Fault.RemainingMs,
                }),
            },
        };
    }

    private static bool FitsMonitor(FaultKind kind, string name) =>
        name.StartsWith("mon.", StringComparison.Ordinal)
        && kind is FaultKind.DiskFull or FaultKind.SlowDisk or FaultKind.HungDisk or FaultKind.OldState;

    // Returns each name once, and none of those in `taken`.
    private static async Task<List<string>> ResolveAsync(
        FaultTargets finder,
        IEnumerable<string> selectors,
        List<string> taken,
        CancellationToken cancellation
    )
    {
        var names = new List<string>();
        foreach (string selector in selectors)
        {
            string[] except = [.. taken, .. names];
            names.AddRange((await finder.ResolveAsync(selector, except, cancellation)).Except(except));
        }

        return names;
    }
}
