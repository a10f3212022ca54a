namespace Storage.Csi;

/// <summary>How the driver calls the cluster's services; usable on any thread.</summary>
internal interface ICsiCluster
{
    /// <summary>Runs a function on the services' loop, and returns only when it has ended.</summary>
    /// <param name="call">The function. Its token is cancelled on the loop.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="RpcException">UNAVAILABLE: no monitor has answered yet.</exception>
    Task<T> CallAsync<T>(Func<ClusterServices, CancellationToken, Task<T>> call, CancellationToken cancellation);
}
