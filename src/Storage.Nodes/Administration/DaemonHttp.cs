using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using Storage.Cluster;
using Storage.Hosting.Configuration;
using Storage.Security;

namespace Storage.Nodes.Administration;

/// <summary>A client of daemons' web servers, under a command's identity.</summary>
public sealed class DaemonHttp : IDisposable
{
    /// <summary>Makes the client.</summary>
    /// <param name="cluster">Has the identity, if the cluster is secure.</param>
    /// <param name="patience">The time limit of each request.</param>
    public DaemonHttp(ClusterFile cluster, TimeSpan patience)
    {
        // The certificate is not renewed first, as for other commands: that would need a quorum.
        IdentityFolder? identity = cluster.HasIdentity ? new IdentityFolder(cluster.Folder) : null;
        var handler = new SocketsHttpHandler
        {
            UseProxy = false,
            AllowAutoRedirect = false,
            ConnectTimeout = patience / 2,
        };
        if (identity?.Current is { } own)
        {
            handler.SslOptions = own.Trust.ToMonitors(() => own);
            handler.SslOptions.RemoteCertificateValidationCallback = (_, shown, _, errors) => IsDaemon(shown, errors);
        }

        Client = new HttpClient(handler) { Timeout = patience, MaxResponseContentBufferSize = 64 << 10 };
        Schemes =
            identity?.Current is null ? ["http"]
            : identity.AllowsPlain ? ["https", "http"]
            : ["https"];
    }

    /// <summary>Sends the requests.</summary>
    public HttpClient Client { get; }

    /// <summary>The schemes to try, in order. There are two while a cluster is being secured.</summary>
    public IReadOnlyList<string> Schemes { get; }

    /// <inheritdoc/>
    public void Dispose() => Client.Dispose();

    // As for monitors, the cluster's authority vouches for a daemon, whatever address it was reached at.
    private static bool IsDaemon(X509Certificate? shown, SslPolicyErrors errors) =>
        shown is X509Certificate2 certificate
        && (errors & ~SslPolicyErrors.RemoteCertificateNameMismatch) == 0
        && PeerCertificate.Of(certificate) is { Principal.Role: not EntityRole.Client } peer
        && peer.JudgeTime(DateTimeOffset.UtcNow) is null;
}
