using System.Security.Cryptography;
using Storage.Coding;
using Storage.Daemons.Monitors;
using Storage.Hosting.Configuration;
using Storage.Nodes.Administration;
using Storage.Rpc.Admin;
using Storage.Services;

namespace Storage.Dashboard;

/// <summary>A change that a user has asked for, and what it has printed. Safe for concurrent use.</summary>
/// <param name="View">The monitor that carries it out.</param>
/// <param name="User">Who has asked. Nobody else sees the run, because it may print a secret.</param>
/// <param name="Change">What was asked for.</param>
/// <param name="Back">The page that shows it.</param>
internal sealed record ChangeRun(ClusterObserver View, Visitor User, Change Change, string Back)
{
    private const int LongestOutput = 16 << 10;

    private readonly Lock _lock = new();

    public string Id { get; } = RandomNumberGenerator.GetHexString(16, lowercase: true);

    /// <summary>Whether it succeeded. The task never fails.</summary>
    public Task<bool> Ended { get; set; } = Task.FromResult(false);

    /// <summary>Its last lines.</summary>
    public string Output { get; private set; } = "";

    /// <summary>The share that is done, from 0 to 1; 0 if the work does not tell.</summary>
    public double Progress { get; private set; }

    /// <summary>The user, as the services see a caller.</summary>
    public Caller Caller =>
        new(User.Principal)
        {
            Warn = text => Print($"storage: {text}"),
            Progress = done => Progress = done,
            Announce = AnnounceAsync,
        };

    /// <summary>Announces each request of the admin API that would stop clients.</summary>
    public BeforeCalls Guard =>
        new(
            async (method, request, cancellation) =>
                await AnnounceAsync(await Outages.OfRequestAsync(method, request, cancellation))
        );

    /// <summary>Finds out whom a change would stop.</summary>
    public OutageCheck Outages =>
        new(
            () => View.Admin,
            (map, cancellation) => ConnectedDaemons.ListSessionsAsync(Cluster, map, cancellation),
            (call, _) => CallAsync(call),
            TimeProvider.System
        );

    /// <summary>The first argument of the change.</summary>
    public string Subject => Change.Values[0];

    /// <summary>This machine's daemons, if it has a list of them.</summary>
    public ClusterFile Cluster => ClusterFile.TryRead(View.Context.Home.Folder) ?? View.Cluster;

    /// <summary>Runs a function with the services, on their loop.</summary>
    public async Task<T> CallAsync<T>(Func<ClusterServices, Task<T>> call) =>
        await (await ConnectAsync()).CallAsync(call);

    /// <summary>Gives the monitor's client of its cluster. The wait is limited, so that no change begins long after
    /// its user has given up.</summary>
    public async Task<MonitorDataClient> ConnectAsync()
    {
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(30));
        try
        {
            return await View.OpenClientAsync(patience.Token);
        }
        catch (OperationCanceledException e)
        {
            throw new TimeoutException("no monitor sent a cluster map within 30 s, so nothing was changed.", e);
        }
    }

    /// <summary>Prints whom the next step would stop.</summary>
    /// <exception cref="OperatorException">It would stop somebody, and the user has not insisted.</exception>
    public Task AnnounceAsync(Outage outage)
    {
        outage.Lines.ToList().ForEach(line => Print($"storage: {line}"));
        return outage.Effects.Count == 0 || Change.Insists
            ? Task.CompletedTask
            : throw new OperatorException($"the change was not made; add {Change.Insist} to make it.");
    }

    public void Print(string line)
    {
        lock (_lock)
        {
            string all = $"{Output}{line.TrimEnd()}\n";
            Output = all[Math.Max(0, all.Length - LongestOutput)..];
        }
    }
}
