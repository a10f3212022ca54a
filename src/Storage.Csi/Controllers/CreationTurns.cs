using Storage.Block;

namespace Storage.Csi.Controllers;

/// <summary>Lets few volumes at a time enter the namespaces of a pool; used on the services' loop. Each entry changes
/// its namespace's record, and all others that are under way then begin again, so their work would grow with the square
/// of their number.</summary>
internal sealed class CreationTurns
{
    private const int MostAtOnce = 3;

    private readonly Dictionary<string, SemaphoreSlim> _pools = [];

    /// <summary>Makes a volume in a pool that exists, when its turn has come.</summary>
    public async Task<T> RunAsync<T>(VolumeName volume, Func<Task<T>> make, CancellationToken cancellation)
    {
        if (volume.Namespace is null)
        {
            return await make();
        }

        if (!_pools.TryGetValue(volume.Pool, out SemaphoreSlim? turns))
        {
            _pools[volume.Pool] = turns = new SemaphoreSlim(MostAtOnce);
        }

        await turns.WaitAsync(cancellation);
        try
        {
            return await make();
        }
        finally
        {
            turns.Release();
        }
    }
}
