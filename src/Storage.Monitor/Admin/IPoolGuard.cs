using Storage.Cluster;

namespace Storage.Monitor.Admin;

/// <summary>Looks after what depends on a pool. The map does not show clones, schedules or buckets, so a monitor asks
/// the process around it, which can read the pools. Called on any thread.</summary>
public interface IPoolGuard
{
    /// <summary>Has a pool removed or renamed, unless something that depends on it stands against that.</summary>
    /// <param name="pool">The pool's name.</param>
    /// <param name="newName">Its new name; null if it is to be removed.</param>
    /// <param name="now">A removal skips the trash.</param>
    /// <param name="who">Who asks, and has the right to.</param>
    /// <param name="change">Hands the request to the leader, and gives its reply. For a removal it gets the pool's
    /// ties to others.</param>
    /// <param name="cancellation">The caller has left.</param>
    /// <exception cref="RefusedException">Something stands against it, or the leader has refused.</exception>
    Task<ReadOnlyMemory<byte>> ChangeAsync(
        string pool,
        string? newName,
        bool now,
        Principal who,
        Func<PoolTies, Task<ReadOnlyMemory<byte>>> change,
        CancellationToken cancellation
    );
}
