using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Cluster;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Rpc.Admin;

namespace Storage.Csi.Hosting;

/// <summary>The driver's one client of the cluster. It looks for monitors in the background, so the driver starts while
/// they are away, and it renews the certificate.</summary>
internal sealed class ClusterSession : ICsiCluster, IAsyncDisposable
{
    private static readonly TimeSpan s_firstMap = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_probe = TimeSpan.FromSeconds(3);

    private readonly ILogger _log;
    private readonly TaskCompletionSource<string> _lost = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly CancellationTokenSource _ending = new();
    private Task<int> _auditing = null!;
    private ClientSession _session = null!;
    private MapAdmin _admin = null!;
    private ClusterServices _services = null!;
    private volatile string? _refusal;

    private ClusterSession(ILogger log) => _log = log;

    /// <summary>Completes with the reason when the client can never work again, so that the process has to end.
    /// </summary>
    public Task<string> Lost => _lost.Task;

    /// <summary>Takes the entries for the cluster's audit log.</summary>
    public AuditSpool Audit { get; } = new(TimeProvider.System);

    /// <summary>Starts the client, and does not wait for a monitor.</summary>
    /// <exception cref="OperatorException">The folder describes no cluster.</exception>
    public static async Task<ClusterSession> OpenAsync(CsiOptions options, ILogger log)
    {
        var cluster = ClusterFile.Find(options.ClusterFolder);
        var self = new ClusterSession(log);
        self._session = await ClientSession.OpenAsync(
            cluster,
            failure => self._lost.TrySetResult($"the event loop has ended: {failure}"),
            self.NoteRefusal
        );
        self._admin = self._session.NewAdmin();
        self._services = self._session.NewServices(
            $"{options.DriverName} at {options.NodeName}",
            () => self._admin.Client,
            waiting => log.LogInformation("{Waiting}", waiting)
        );
        self._auditing = self.Audit.RunAsync(report => self._session.ReportAsync(report, s_probe), self._ending.Token);
        return self;
    }

    public async Task<T> CallAsync<T>(
        Func<ClusterServices, CancellationToken, Task<T>> call,
        CancellationToken cancellation
    )
    {
        try
        {
            await AwaitMapAsync(cancellation);
            return await RunOnLoopAsync(call, cancellation);
        }
        catch (Exception e) when (Failures.NameRights(e, _session.Principal, _session.Inner.Map) is [_, ..] rights)
        {
            throw CsiErrors.Of(StatusCode.PermissionDenied, Failures.Describe(e) + rights);
        }
        finally
        {
            if (_session.Inner.IsFenced)
            {
                _lost.TrySetResult("the cluster has fenced this client; a new process gets a new one");
            }
        }
    }

    /// <summary>Whether a monitor serves requests now.</summary>
    /// <exception cref="RpcException">FAILED_PRECONDITION: the cluster does not accept the driver's identity.
    /// </exception>
    public async Task<bool> IsReadyAsync(CancellationToken cancellation)
    {
        if (_session.Inner.Map is not { } map)
        {
            return _refusal is { } refusal ? throw CsiErrors.Precondition(refusal) : false;
        }

        if (_session.Principal is { } own && map.Security.IsEnforced && own.RightsIn(map) is null)
        {
            throw CsiErrors.Precondition($"the identity {own.Name} was withdrawn, or has another key now");
        }

        try
        {
            await _admin.Client.ReadyAsync(
                new ReadyRequest(),
                deadline: DateTime.UtcNow + s_probe,
                cancellationToken: cancellation
            );
            return true;
        }
        catch (RpcException e) when (e.StatusCode is StatusCode.Unavailable or StatusCode.DeadlineExceeded)
        {
            return false;
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync();
        if (!Lost.IsCompleted && await _auditing is > 0 and var left)
        {
            _log.LogWarning("the monitors have not taken the last {Count} entries for the audit log", left);
        }

        _ending.Dispose();
        _admin.Dispose();
        await _session.DisposeAsync();
    }

    private void NoteRefusal(string reason)
    {
        if (reason != _refusal)
        {
            _refusal = reason;
            _log.LogWarning("{Refusal}", reason);
        }
    }

    private async Task AwaitMapAsync(CancellationToken cancellation)
    {
        if (_session.Inner.Map is not null)
        {
            return;
        }

        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(s_firstMap);
        try
        {
            await _session.Client.WaitForMapAsync(Epoch.None, patience.Token);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw CsiErrors.Of(
                StatusCode.Unavailable,
                _refusal ?? "no monitor has answered yet. Is the cluster running, and can this machine reach it?"
            );
        }
    }

    // A token runs its callbacks on the thread that cancels it, and the services are single-threaded.
    private async Task<T> RunOnLoopAsync<T>(
        Func<ClusterServices, CancellationToken, Task<T>> call,
        CancellationToken callerLeft
    )
    {
        using var onLoop = new CancellationTokenSource();
        Task<T> running = _session.Thread.InvokeAsync(() => call(_services, onLoop.Token));
        await ((Task)running).WaitAsync(callerLeft).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!running.IsCompleted)
        {
            await _session.Thread.InvokeAsync(onLoop.Cancel);
        }

        return await running;
    }
}
