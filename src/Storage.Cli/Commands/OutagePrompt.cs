using Google.Protobuf;
using Storage.Machine;
using Storage.Nodes.Administration;
using Storage.Nodes.Processes;
using Storage.Services;

namespace Storage.Cli.Commands;

/// <summary>Warns on standard error before a command stops clients, and asks if a person has typed it. So scripts
/// keep their output and their exit codes.</summary>
/// <param name="run">The command.</param>
internal sealed class OutagePrompt(Invocation run)
{
    private readonly HashSet<string> _said = new(StringComparer.Ordinal);

    /// <summary>Finds out whom a change would stop.</summary>
    public OutageCheck Check =>
        field ??= new OutageCheck(
            () => run.Admin,
            (map, cancellation) => ConnectedDaemons.ListSessionsAsync(run.Cluster, map, cancellation),
            (call, cancellation) => run.CallAsync((services, _) => call(services), cancellation),
            TimeProvider.System
        );

    /// <summary>Returns when a request of the admin API may be sent.</summary>
    /// <exception cref="OperatorException">The operator has said no.</exception>
    public Task BeforeRequestAsync(string method, IMessage request, CancellationToken cancellation) =>
        OutageCheck.Judged.Contains(method) ? JudgeAsync(method, request, cancellation) : Task.CompletedTask;

    /// <summary>Only warns of a request that the command will not send without a confirmation.</summary>
    public async Task WarnOfAsync(string method, IMessage request, CancellationToken cancellation) =>
        Warn(await Check.OfRequestAsync(method, request, cancellation));

    /// <summary>Returns when daemons of the command's folder may be stopped.</summary>
    /// <param name="names">The daemons; null for all.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="OperatorException">The operator has said no.</exception>
    public async Task BeforeStopAsync(string[]? names, CancellationToken cancellation)
    {
        // Daemons also have to be stopped at once, and when the monitors do not answer.
        if (run.IsConfirmed)
        {
            return;
        }

        ClusterFile cluster = run.Cluster;
        Dictionary<string, string> running = new DaemonControl(cluster)
            .List()
            .Where(daemon => daemon.Running && names?.Contains(daemon.Name) != false)
            .ToDictionary(daemon => daemon.Name, daemon => daemon.Address);
        string host = NodeFile.TryRead(cluster.Folder)?.Name ?? Environment.MachineName;
        await AnnounceAsync(await Check.OfStopAsync(running, host, cancellation), cancellation);
    }

    /// <summary>Returns when a host's daemons may be stopped, although some may not start again.</summary>
    /// <exception cref="OperatorException">The operator has said no.</exception>
    public async Task BeforeRestartAsync(string host, CancellationToken cancellation)
    {
        Cluster.HostDaemons daemons = await NodeSurvey.FindDaemonsAsync(run.Admin, host, cancellation);
        await AnnounceAsync(await Check.OfRestartAsync(daemons.Names.Contains, cancellation), cancellation);
    }

    /// <summary>Finds out whom the stop of a host's daemons would stop.</summary>
    /// <param name="host">The host.</param>
    /// <param name="onlyGateways">Its OSDs and its monitor will not be needed by then.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task<Outage> OfHostAsync(string host, bool onlyGateways, CancellationToken cancellation)
    {
        Cluster.HostDaemons daemons = await NodeSurvey.FindDaemonsAsync(run.Admin, host, cancellation);
        return await Check.OfStopAsync(
            onlyGateways ? daemons with { Osds = [], Monitors = [] } : daemons,
            cancellation
        );
    }

    /// <summary>Returns when a change may be made whose effect is certain.</summary>
    /// <param name="effect">As in <see cref="Outage.Effects"/>.</param>
    /// <param name="further">What else was found.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="OperatorException">The operator has said no.</exception>
    public Task AnnounceAsync(string effect, Outage further, CancellationToken cancellation) =>
        AnnounceAsync(further with { Effects = [effect, .. further.Effects] }, cancellation);

    /// <summary>The same if nothing else was looked for.</summary>
    public Task AnnounceAsync(string effect, CancellationToken cancellation) =>
        AnnounceAsync(effect, Outage.None, cancellation);

    /// <summary>Warns of what the command has not warned of yet, and asks.</summary>
    /// <exception cref="OperatorException">The operator has said no.</exception>
    public async Task AnnounceAsync(Outage outage, CancellationToken cancellation)
    {
        if (!Warn(outage) || outage.Effects.Count == 0 || run.IsConfirmed || !HasPerson())
        {
            return;
        }

        // The option of confirmation would overrule the guards of data too, so it is not advised.
        ServiceCalls.Warn("to skip this question, end the command with </dev/null");
        if (!await AskAsync(cancellation))
        {
            throw new OperatorException("the change was not made.");
        }
    }

    /// <summary>Asks the person at the terminal whether the command shall go on.</summary>
    public static async Task<bool> AskAsync(CancellationToken cancellation)
    {
        string answer = await Task.Run(() => Terminal.Ask("Go on? [y/N] ", echoes: true), cancellation)
            .WaitAsync(cancellation);
        return answer.Trim().ToUpperInvariant() is "Y" or "YES";
    }

    /// <summary>Whether a person has typed the command, and can answer.</summary>
    public static bool HasPerson() =>
        !Console.IsInputRedirected
        && !Console.IsOutputRedirected
        && !Console.IsErrorRedirected
        && JobControl.WasTyped();

    private async Task JudgeAsync(string method, IMessage request, CancellationToken cancellation) =>
        await AnnounceAsync(await Check.OfRequestAsync(method, request, cancellation), cancellation);

    private bool Warn(Outage outage)
    {
        lock (_said)
        {
            string[] lines = [.. outage.Lines.Where(_said.Add)];
            Array.ForEach(lines, ServiceCalls.Warn);
            return lines.Length > 0;
        }
    }
}
