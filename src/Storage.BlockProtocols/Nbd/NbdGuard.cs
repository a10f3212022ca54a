using Storage.Cluster;
using Storage.Security;
using Storage.Security.Tls;

namespace Storage.Nbd;

/// <summary>Decides whether clients need TLS, and recognizes their identities. Used on the server's loop.</summary>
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

    internal bool HasMap => map() is not null;

    /// <summary>Makes a guard with the same rules, for another loop.</summary>
    public NbdGuard Copy() => new(identity, map) { AllowsPlain = AllowsPlain, SharedKeys = SharedKeys };

    /// <summary>No more clients are taken.</summary>
    public void Dispose() => _context?.Dispose();

    /// <summary>Who is at the other end of a stream whose handshake is done.</summary>
    internal Principal Recognize(TlsStream stream) =>
        stream.Peer?.Principal
        ?? (
            stream.SharedKeyName is { } name && map()?.Security.Entities.GetValueOrDefault(name) is { } entity
                ? new Principal(name, entity.Keys[0])
                : Principal.Stranger
        );
}
