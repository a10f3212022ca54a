using System.Security.Cryptography;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Security.Nvme;
using Storage.Security.Tls;
using Storage.Volumes;

namespace Storage.Nvme;

/// <summary>TLS 1.3 with pre-shared keys for one server, on the port that also takes plain connections. Used on the
/// loop.</summary>
/// <param name="loop">The server's loop.</param>
/// <param name="directory">Where the hosts' keys are found.</param>
/// <param name="streams">The options of the server's sockets.</param>
public sealed class NvmeTls(ReactorLoop loop, ITargetDirectory directory, StreamOptions streams) : IDisposable
{
    // A host can have another key for each of its targets, and discovery takes any of them.
    private const int MostDiscoveryKeys = 16;

    // Linux's NVMe host cannot read a KeyUpdate message, but connects again by itself. After this much data, the chance
    // of telling AES-GCM from random bytes is still below 2^-46.
    private const long BytesPerConnection = 16L << 40;

    private TlsContext? _context;

    /// <summary>Tells the first bytes of TLS from those of an ICReq.</summary>
    /// <param name="first">The start of a connection; not empty.</param>
    public static bool Begins(BufferSegment first) => first.Span[0] == ClientHello.RecordType;

    /// <summary>Judges a Connect by the connection that it came on.</summary>
    /// <param name="stream">The connection.</param>
    /// <param name="request">The command.</param>
    /// <param name="host">The allowed host; null for discovery.</param>
    /// <returns>Why the host is refused; null if it is not.</returns>
    public static string? Refusal(IByteStream stream, ConnectRequest request, TargetHost? host)
    {
        if (stream is not TlsStream tls)
        {
            return host?.TlsKey is null ? null : $"host {host.Name} has a TLS key, so it must connect with TLS";
        }

        PreSharedKey used = tls.SharedKey!;
        PskIdentity identity = PskIdentity.TryParse(used.Identity)!;
        if (identity.HostNqn != request.HostName || identity.SubsystemNqn != request.SubsystemName)
        {
            return $"host {request.HostName} connects to {request.SubsystemName} with the TLS key of other names";
        }

        return
            host is null
            || Derive(host.TlsKey, identity)
                .Any(key => CryptographicOperations.FixedTimeEquals(key.Secret, used.Secret))
            ? null
            : $"the TLS key of host {host.Name} has changed since its handshake";
    }

    /// <summary>Takes a connection over, from within <see cref="IStreamHandler.OnReceived"/>.</summary>
    /// <param name="socket">The connection.</param>
    /// <param name="handler">Gets <see cref="IStreamHandler.OnConnected"/> with a <see cref="TlsStream"/> after the
    /// handshake, or <see cref="IStreamHandler.OnClosed"/>.</param>
    /// <param name="first">The bytes for which <see cref="Begins"/> was true.</param>
    /// <param name="refused">Told why, if the host has no key that fits. The connection is closed then.</param>
    /// <returns>The bytes consumed.</returns>
    public int Start(StreamSocket socket, IStreamHandler handler, BufferSegment first, Action<string> refused)
    {
        _context ??= TlsContext.ForSharedKeys();
        IStreamHandler acceptor = new SharedKeyAcceptor(
            new TlsLayer(loop, _context, streams) { BytesWithoutKeyUpdate = BytesPerConnection },
            FindKeysAsync,
            handler,
            refused
        );
        socket.HandTo(acceptor);
        return acceptor.OnReceived(socket, first);
    }

    /// <summary>Connections that have finished their handshake go on.</summary>
    public void Dispose() => _context?.Dispose();

    // One identity can stand for two keys, because hosts differ in how they derive them.
    private static IEnumerable<PreSharedKey> Derive(string? configured, PskIdentity identity) =>
        configured is null
            ? []
            : Enum.GetValues<LabelEncoding>()
                .Select(encoding => NvmeTlsKey.Parse(configured).Derive(identity, encoding))
                .OfType<PreSharedKey>();

    private async Task<IEnumerable<PreSharedKey>> FindKeysAsync(string name, CancellationToken cancellation)
    {
        if (PskIdentity.TryParse(name) is not { } identity)
        {
            return [];
        }

        IEnumerable<Target?> targets =
            identity.SubsystemNqn == ConnectRequest.DiscoveryName
                ? await directory.DiscoverAsync(TargetProtocol.Nvme, identity.HostNqn, cancellation)
                : (IEnumerable<Target?>)
                    [await directory.FindAsync(TargetProtocol.Nvme, identity.SubsystemNqn, cancellation)];
        return targets
            .Select(target => target?.FindHost(identity.HostNqn)?.TlsKey)
            .OfType<string>()
            .Distinct()
            .Take(MostDiscoveryKeys)
            .SelectMany(configured => Derive(configured, identity))
            .SelectMany(WithEachHash);
    }

    // Debian 13's tlshd uses every key with SHA-256, also one whose identity names SHA-384. Linux's target takes that.
    private static PreSharedKey[] WithEachHash(PreSharedKey key) =>
        key.Hash == HashAlgorithmName.SHA256 ? [key] : [key, key with { Hash = HashAlgorithmName.SHA256 }];
}
