using Microsoft.Extensions.Logging;

namespace Storage.Csi.Controllers;

/// <summary>Takes the calls of the controller's three services to the cluster's loop.</summary>
internal sealed class ControllerRunner(ICsiCluster cluster, CsiOptions options, ILogger log)
{
    private readonly CallGuard _guard = new();

    /// <summary>Runs a call that only reads.</summary>
    public Task<T> ReadAsync<T>(ServerCallContext context, Func<ControllerCall, Task<T>> work) =>
        cluster.CallAsync(
            (services, cancellation) => work(new ControllerCall(services, options, log, cancellation)),
            context.CancellationToken
        );

    /// <summary>Runs a call that changes something, unless another one works on the same subject.</summary>
    /// <param name="context">The call.</param>
    /// <param name="kind">What it changes, as in <c>volume</c>.</param>
    /// <param name="id">The caller's name or id for that.</param>
    /// <param name="work">What it does.</param>
    public async Task<T> ChangeAsync<T>(
        ServerCallContext context,
        string kind,
        string id,
        Func<ControllerCall, Task<T>> work
    )
    {
        using IDisposable claim = _guard.Enter($"{kind} {CsiErrors.Quote(id)}");
        return await ReadAsync(context, work);
    }
}
