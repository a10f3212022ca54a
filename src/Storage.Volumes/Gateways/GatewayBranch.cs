using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>
/// Ties a further loop of a gateway to the first one, so that the cluster sees one gateway with one life. The first
/// loop shows the signs of life and takes the requests for all.
/// </summary>
/// <param name="trunk">The gateway on the first loop.</param>
/// <param name="trunkCalls">Reaches the first loop.</param>
/// <param name="calls">Reaches the branch's loop.</param>
internal sealed class GatewayBranch(VolumeGateway trunk, LoopCalls trunkCalls, LoopCalls calls)
{
    private readonly Dictionary<long, int> _volumes = []; // by pool; used on the first loop

    /// <summary>The gateway on the branch's loop.</summary>
    public VolumeGateway Gateway { get; set; } = null!;

    /// <summary>As <see cref="GatewayPresence.BeginAsync"/>; called on the branch's loop.</summary>
    public Task BeginAsync(long pool) =>
        trunkCalls.RunAsync(() =>
        {
            _volumes[pool] = _volumes.GetValueOrDefault(pool) + 1;
            return trunk.BeginFor(this, pool);
        });

    /// <summary>As <see cref="GatewayPresence.End"/>; called on the branch's loop.</summary>
    public Task EndAsync(long pool) =>
        trunkCalls.RunAsync(() =>
        {
            _volumes[pool]--;
            trunk.End(pool);
            return Task.CompletedTask;
        });

    /// <summary>Passes a sign of life on, if the branch has volumes in the pool; called on the first loop.</summary>
    public Task OnBeatenAsync(long pool) =>
        _volumes.GetValueOrDefault(pool) == 0 ? Task.CompletedTask : calls.RunAsync(() => Gateway.OnBeatenAsync(pool));

    /// <summary>Passes a request on; called on the first loop.</summary>
    public Task OnAskedAsync(GatewayRequest request, string volume) =>
        calls.RunAsync(() => Gateway.OnAskedAsync(request, volume));
}
