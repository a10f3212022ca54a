using Storage.Block;
using Storage.Client;
using Storage.Cluster;

namespace Storage.Tests.Kit.Block;

/// <summary>Stands in for the monitors of a cluster in memory, which has neither snapshots nor anybody to
/// fence.</summary>
internal sealed class MemoryAuthority(IObjectClient client) : IVolumeAuthority
{
    public ValueTask<ulong> CreateAsync(long pool, ulong request, CancellationToken cancellation) =>
        throw new NotSupportedException();

    public ValueTask<Epoch> PublishAsync(long pool, CancellationToken cancellation) => new(client.Map!.Epoch);

    public ValueTask RemoveAsync(long pool, ulong snapshot, CancellationToken cancellation) =>
        throw new NotSupportedException();

    public ValueTask<Epoch> FenceAsync(ulong lockOwner, CancellationToken cancellation) => new(client.Map!.Epoch);
}
