using System.Security.Cryptography;
using System.Text;
using Storage.Block;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Nbd;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Security.Tls;
using Storage.Volumes;

namespace Storage.MappedVolumes.Shares;

/// <summary>The gateways to which a relay can take the clients of its share. Used on the relay's loop.</summary>
internal interface IShareGateways
{
    /// <summary>The gateways that are worth a try, the best one first.</summary>
    Task<IReadOnlyList<GatewayRecord>> ListAsync();

    /// <summary>Gives a handler a new stream to a gateway.</summary>
    /// <exception cref="IOException">The gateway refuses, or does not answer.</exception>
    Task ConnectAsync(GatewayRecord gateway, IStreamHandler handler);
}

/// <summary>Finds the gateways in the cluster map, and prefers the one that has the share's lock.</summary>
/// <param name="loop">The loop.</param>
/// <param name="store">The cluster's volumes; its client has a map.</param>
/// <param name="request">The share, and what this machine may do with it.</param>
/// <param name="identity">Gives this machine's present identity; null for plain text.</param>
internal sealed class ShareGateways(
    ReactorLoop loop,
    VolumeStore store,
    RelayRequest request,
    Func<TlsContext?> identity
) : IShareGateways
{
    private static readonly TimeSpan s_untilHolderKnown = TimeSpan.FromMilliseconds(500);

    private Task _lookUp = Task.CompletedTask;
    private string? _holder;

    /// <summary>Orders a map's gateways. While nobody has the lock, all machines choose the same gateway for a share,
    /// and different shares spread over the gateways.</summary>
    public static IReadOnlyList<GatewayRecord> Rank(IEnumerable<GatewayRecord> all, Guid share, string? holder)
    {
        // The monitors may be away or mistaken, so a map without a gateway that is up does not stop the relay.
        GatewayRecord[] serving = [.. all.Where(gateway => gateway.PortalId != 0)];
        bool isAnyUp = serving.Any(gateway => gateway.State == GatewayState.Up);
        return
        [
            .. serving
                .Where(gateway => gateway.State == GatewayState.Up || !isAnyUp)
                .OrderByDescending(gateway => gateway.Portals?.OpenerName == holder)
                .ThenBy(gateway =>
                    BitConverter.ToUInt64(SHA256.HashData(Encoding.UTF8.GetBytes($"{share} {gateway.Name}")))
                ),
        ];
    }

    // Every gateway passes a client on to the holder, so the lock is not worth a long wait.
    public async Task<IReadOnlyList<GatewayRecord>> ListAsync()
    {
        _lookUp = _lookUp.IsCompletedSuccessfully ? FindHolderAsync() : _lookUp;
        await await Task.WhenAny(_lookUp, Task.Delay(s_untilHolderKnown, loop.TimeProvider));
        return Rank(GatewayRecord.AllOf(store.Client.Map!), request.Share, _holder);
    }

    public Task ConnectAsync(GatewayRecord gateway, IStreamHandler handler) =>
        NbdShareCall.ConnectAsync(loop, gateway, request, identity(), handler);

    private async Task FindHolderAsync()
    {
        try
        {
            _holder = await store.Lookup.FindAsync(request.Share, default) is { IsInTrash: false } found
                ? (await store.GetLockAsync(found.Info.Name))?.Holder
                : null;
        }
        catch (Exception e) when (e is IOException || ClusterFailure.Is(e))
        {
            _holder = null; // the gateway that is asked instead reports what is wrong with the share
        }
    }
}
