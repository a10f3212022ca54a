using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Monitor;
using Storage.Monitor.Admin;
using Storage.Services;

namespace Storage.Daemons.Monitors;

/// <summary>Asks <see cref="DependentService"/> before the admin API removes or renames a pool.</summary>
/// <param name="view">Gives the monitor's client of its own cluster.</param>
internal sealed class DependentsGuard(ClusterObserver view) : IPoolGuard
{
    /// <inheritdoc/>
    public async Task<ReadOnlyMemory<byte>> ChangeAsync(
        string pool,
        string? newName,
        bool now,
        Principal who,
        Func<PoolTies, Task<ReadOnlyMemory<byte>>> change,
        CancellationToken cancellation
    )
    {
        // The client would wait for a map that never comes. Without a leader, the request is refused anyway.
        if (!view.HasLeader)
        {
            throw new RefusedException(RefusalReason.Unavailable, $"no quorum: {view.Context.Name} has no leader");
        }

        var caller = new Caller(who) { Warn = text => view.Context.Log.LogWarning("{Warning}", text) };
        try
        {
            MonitorDataClient client = await view.OpenClientAsync(cancellation);
            return await client.CallAsync(services =>
                newName is null
                    ? services.Dependents.RemovePoolAsync(
                        pool,
                        Waiver.None,
                        now,
                        (_, ties) => change(ties),
                        caller,
                        cancellation
                    )
                    : services.Dependents.RenamePoolAsync(
                        pool,
                        newName,
                        () => change(PoolTies.None),
                        caller,
                        cancellation
                    )
            );
        }
        catch (IOException e)
        {
            throw new RefusedException(RefusalReason.NotAllowedNow, Failures.Describe(e) ?? e.Message);
        }
    }
}
