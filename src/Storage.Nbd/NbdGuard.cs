using Storage.Block;
using Storage.Cluster;
using Storage.Security;
using Storage.Security.Tls;

namespace Storage.Nbd;

/// <summary>Who clients are, and which volumes they may have. Used on the server's loop.</summary>
/// <param name="identity">Where the gateway's identity is, or will be; without one nobody is asked anything.</param>
/// <param name="map">Gives the newest map, or null.</param>
public sealed class NbdGuard(IdentityFolder identity, Func<ClusterMap?> map) : IDisposable
{
    private TlsContext? _context;

    /// <summary>Whether clients over TCP may have everything without TLS, as those at a Unix socket may.</summary>
    public bool AllowsPlain { get; init; }

    /// <summary>Finds an identity's pre-shared key by its name, or null. Throws nothing.</summary>
    public Func<string, byte[]?> SharedKeys { get; init; } = static _ => null;

    /// <summary>What the gateway shows; null as long as it has no identity.</summary>
    public TlsContext? Context
    {
        get
        {
            if (identity.Current is { } credentials && _context?.Credentials != credentials)
            {
                _context?.Dispose();
                _context = new TlsContext(credentials, SharedKeys);
            }

            return _context;
        }
    }

    internal ClusterMap? Map => map();

    /// <summary>No more clients are taken.</summary>
    public void Dispose() => _context?.Dispose();

    /// <summary>Who is at the other end of a stream whose handshake is done.</summary>
    internal Principal Recognize(TlsStream stream) =>
        stream.Peer?.Principal
        ?? (
            stream.SharedKeyName is { } name && Map?.Security.Entities.GetValueOrDefault(name) is { } entity
                ? new Principal(name, entity.Keys[0])
                : Principal.Stranger
        );

    /// <summary>What somebody may do with a volume of a name, whether there is one or not.</summary>
    internal Access AccessOf(Principal who, VolumeName volume) => AccessOf(who, Map?.FindPool(volume.Pool), volume);

    /// <summary>What somebody may do with a volume that was found: its pool may have another name by now.</summary>
    internal Access AccessOf(Principal who, VolumeInfo volume) =>
        AccessOf(who, Map?.FindPool(volume.PoolId), volume.Name);

    /// <summary>Whether a name may be looked up for somebody. That of a pool which was renamed leads to the volume
    /// still.</summary>
    internal bool MayAskFor(Principal who, VolumeName volume) =>
        Map is { } known
        && (
            known.FindPool(volume.Pool) is null ? who.RightsIn(known) is not null : AccessOf(who, volume) != Access.None
        );

    private Access AccessOf(Principal who, PoolInfo? pool, VolumeName volume) =>
        pool is null ? Access.None : who.RightsIn(Map!)?.OnVolumes(pool, volume.Namespace) ?? Access.None;
}
