using Microsoft.Extensions.Logging;
using Storage.Reactor;
using Storage.Reactor.Metrics;

namespace Storage.Csi.Failover;

/// <summary>Follows the nodes of Kubernetes, and starts the failover of those that seem dead. While all nodes live, it
/// costs one watch of the nodes.</summary>
internal sealed class FailoverWatcher : IAsyncDisposable
{
    private const int MostNodesAtOnce = 32;
    private static readonly TimeSpan s_shortestRound = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_retry = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_recheck = TimeSpan.FromSeconds(30);

    private readonly KubernetesConnection _connection;
    private readonly KubernetesApi _api;
    private readonly NodeTable _nodes;
    private readonly FailoverRecorder _recorder;
    private readonly NodeFailover _failover;
    private readonly ChoreRunner _chores;
    private readonly TimeProvider _time;
    private readonly long _began;
    private readonly CancellationTokenSource _stop = new();

    // The last attempt for each node that needs work. Its result is the time of the next one.
    private readonly Dictionary<(ObjectReference Node, string? Outage, NodeVerdict), Task<TimeSpan>> _attempts = [];
    private readonly Task _running;

    // Where the next round goes on with the changes of the nodes; null to list them all.
    private string? _version;
    private bool _hasFailed;

    /// <summary>Starts to watch, until it is disposed of.</summary>
    /// <exception cref="OperatorException">The credentials cannot be read.</exception>
    public FailoverWatcher(FailoverOptions options, string driver, IVolumeFence fence, TimeProvider time, ILogger log)
    {
        _connection = new KubernetesConnection(options);
        _api = new KubernetesApi(_connection, driver);
        _nodes = new NodeTable(options.After);
        _recorder = new FailoverRecorder(_api, time, log);
        _failover = new NodeFailover(_api, fence, _recorder, time);
        (_time, _began) = (time, time.GetTimestamp());
        _chores = new ChoreRunner(time, (line, _) => log.LogWarning("{Line}", line))
        {
            Describe = _recorder.CountFailure,
        };
        _running = Task.Run(() =>
            _chores.RepeatAsync(
                "the watch of the nodes",
                () => _hasFailed ? s_retry : TimeSpan.Zero,
                () => FollowAsync(_stop.Token),
                _stop.Token,
                beginsAtOnce: true
            )
        );
    }

    private TimeSpan Now => _time.GetElapsedTime(_began);

    /// <summary>Adds its figures to a page of metrics.</summary>
    public void WriteMetrics(MetricPage page)
    {
        page.Gauge("storage_csi_failover_unknown_nodes", "Nodes that do not report").Add(_nodes.UnknownCount);
        page.Gauge("storage_csi_failover_held", "No failover begins, as most nodes seem dead").Add(_nodes.IsHolding);
        _recorder.WriteMetrics(page);
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _running;
        await ((Task)Task.WhenAll(_attempts.Values)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _connection.Dispose();
        _stop.Dispose();
    }

    private async Task FollowAsync(CancellationToken stop)
    {
        Task pause = Task.Delay(s_shortestRound, _time, stop);
        (string? since, _version, _hasFailed) = (_version, null, true);
        NodeChanges changes = await _api.FollowNodesAsync(since, stop);
        _nodes.Apply(changes, Now);
        StartAttempts(stop);
        (_version, _hasFailed) = (changes.Version, false);
        await pause;
    }

    private void StartAttempts(CancellationToken stop)
    {
        foreach (
            var over in _attempts.Where(one => one.Value.IsCompletedSuccessfully && one.Value.Result <= Now).ToList()
        )
        {
            _attempts.Remove(over.Key);
        }

        HashSet<ObjectReference> busy = [.. _attempts.Where(one => !one.Value.IsCompleted).Select(one => one.Key.Node)];
        foreach ((KubernetesNode node, NodeVerdict verdict) in _nodes.JudgeAll(Now))
        {
            var key = (node.Id, node.UnknownSince, verdict);
            if (busy.Count < MostNodesAtOnce && !_attempts.ContainsKey(key) && busy.Add(node.Id))
            {
                _attempts[key] = AttemptAsync(node, verdict, stop);
            }
        }
    }

    private async Task<TimeSpan> AttemptAsync(KubernetesNode node, NodeVerdict verdict, CancellationToken stop)
    {
        bool isSettled = false;
        await _chores.TryAsync($"the failover of {node.Id}", stop, WorkAsync);
        return Now + (isSettled ? s_recheck : s_retry);

        async Task WorkAsync()
        {
            if (verdict == NodeVerdict.Hold)
            {
                await _recorder.SkippedAsync(node.Id, "more than half of all nodes seem dead", stop);
            }
            else
            {
                isSettled =
                    verdict == NodeVerdict.Examine
                        ? await _failover.FreeAsync(node, now => _nodes.MayFree(now, Now), stop)
                        : await _failover.RestartPodsAsync(node, stop);
            }
        }
    }
}
