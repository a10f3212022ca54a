using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Services;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Jobs;

/// <summary>Starts the commands of a <see cref="JobWorkload"/>, and keeps its gateways running. They are killed or
/// paused after steps that the seed draws, until <see cref="IsCalm"/>.</summary>
internal sealed class JobProcesses(SimulatedCluster cluster, IObjectClient client, TimeProvider time, Random draws)
{
    private readonly JobProcess[] _gateways = new JobProcess[cluster.Scenario.JobGateways];
    private Task[] _running = [];
    private bool _isOver;
    private string? _bug;

    /// <summary>Processes that start from now on are left alone.</summary>
    public bool IsCalm { get; set; }

    /// <summary>The user's own process, which nothing disturbs.</summary>
    public ClusterServices Steady => field ??= Start("user", int.MaxValue).Services;

    /// <summary>Whether a request may end like this although nothing is wrong.</summary>
    public static bool IsExpected(Exception failure) =>
        ServiceException.CodeOf(failure) is not (ErrorCode.Internal or ErrorCode.Damaged or ErrorCode.Invalid);

    /// <summary>Whether a line of a log has a stack trace, as only that of a bug does.</summary>
    public static bool TellsOfBug(string line) => line.Contains("   at ", StringComparison.Ordinal);

    /// <summary>One of the gateways; it may be dead.</summary>
    public ClusterServices AnyGateway() => _gateways[draws.Next(_gateways.Length)].Services;

    /// <summary>Lets all gateways stand still for a while, so that the user is faster than the takeover.</summary>
    public void HoldGateways() => Array.ForEach(_gateways, gateway => gateway.PauseAfter(0, TimeSpan.FromSeconds(1.5)));

    /// <summary>Starts a command.</summary>
    public ClusterServices NewCommand() => StartDisturbed("command", draws.Next(2) == 0 ? 70 : 160).Services;

    /// <summary>Starts a process that dates its work wrongly, as one of release 1.5 with a wrong clock did.</summary>
    public ClusterServices NewMisled(TimeSpan ahead)
    {
        TimeProvider right = Steady.Context.Time;
        var wrong = new ClusterClock(time, () => new TimeReading(TimeState.Agreed, right.GetUtcNow() + ahead));
        return new JobProcess(new DyingCommand(cluster, client, int.MaxValue), "misled", wrong, draws).Services;
    }

    /// <summary>Starts the gateways.</summary>
    /// <returns>A task that ends with <see cref="EndAsync"/>, or when one of them has met a bug.</returns>
    public Task StartGateways()
    {
        _running = [.. Enumerable.Range(0, _gateways.Length).Select(RunGatewayAsync)];
        return Task.WhenAny(_running).Unwrap();
    }

    /// <summary>Stops the gateways.</summary>
    public Task EndAsync()
    {
        _isOver = true;
        return Task.WhenAll(_running);
    }

    /// <summary>Repeats a call of the user's own process until it has worked.</summary>
    public async Task<T> InsistAsync<T>(Func<VolumeStore, ValueTask<T>> call)
    {
        for (int tries = 1; ; tries++)
        {
            try
            {
                return await call(Steady.Context.Store);
            }
            catch (Exception e) when (IsExpected(e) && tries < 200)
            {
                cluster.Coverage.Excuse("job", e);
                await Task.Delay(TimeSpan.FromMilliseconds(100), time);
            }
        }
    }

    private JobProcess Start(string name, int steps) =>
        new(new DyingCommand(cluster, client, steps), name, time, draws);

    /// <summary>Starts a process that may be killed or paused within some steps.</summary>
    public JobProcess StartDisturbed(string name, int within)
    {
        int fate = IsCalm ? 0 : draws.Next(4);
        JobProcess process = Start(name, fate >= 2 ? draws.Next(within) : int.MaxValue);
        if (fate == 1)
        {
            process.PauseAfter(draws.Next(within), TimeSpan.FromSeconds(0.2 + (draws.NextDouble() * 1.3)));
        }

        return process;
    }

    // Half of the lives come back under their old name. Now and then one is stopped in good order.
    private async Task RunGatewayAsync(int number)
    {
        for (int life = 0; !_isOver; life += draws.Next(2))
        {
            JobProcess gateway = _gateways[number] = StartDisturbed($"gateway {number}.{life}", 150);
            using var stop = new CancellationTokenSource();
            Task running = gateway.Services.Runner.RunAsync(Note, stop.Token);
            do
            {
                await Task.Delay(TimeSpan.FromMilliseconds(100), time);
            } while (!_isOver && !gateway.IsDead && (IsCalm || draws.Next(20) > 0));

            cluster.Coverage.Count(gateway.IsDead ? "job.gateway_died" : "job.gateway_stopped");
            stop.Cancel();
            await running;
            if (_bug is not null)
            {
                throw new SimulationFailedException($"a gateway has logged: {_bug}");
            }
        }
    }

    private void Note(string line)
    {
        _bug ??= TellsOfBug(line) ? line : null;
        if (line.StartsWith("taking over", StringComparison.Ordinal))
        {
            cluster.Coverage.Count("job.taken_over");
        }
    }
}
