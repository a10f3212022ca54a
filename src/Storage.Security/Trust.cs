using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Storage.Cluster;

namespace Storage.Security;

/// <summary>Believes certificates of one cluster's authority and no others, where .NET's own TLS is used: the admin
/// API.</summary>
/// <param name="authority">Its certificate, DER.</param>
public sealed class Trust(byte[] authority)
{
    private readonly X509Certificate2 _root = X509CertificateLoader.LoadCertificate(authority);

    /// <summary>The authority's certificate, DER.</summary>
    public byte[] Root => authority;

    /// <summary>How to call monitors. Any monitor is as good as another, so its role counts and not its
    /// address.</summary>
    /// <param name="own">Gives the caller's credentials at each connection; null for a node that joins.</param>
    /// <returns>The settings.</returns>
    public SslClientAuthenticationOptions ToMonitors(Func<Credentials?>? own) =>
        new()
        {
            EnabledSslProtocols = SslProtocols.Tls13,
            AllowTlsResume = false, // a session would outlive the certificate that it began with
            CertificateChainPolicy = Policy(Authority.ServerUse),
            LocalCertificateSelectionCallback = (_, _, _, _, _) => own?.Invoke()?.Certificate!,
            RemoteCertificateValidationCallback = (_, certificate, _, errors) =>
                JudgeMonitor(certificate, errors) is { } wrong ? throw new AuthenticationException(wrong) : true,
        };

    /// <summary>How a monitor takes callers: those without a certificate or with one that has ended get through, to be
    /// told apart by the caller.</summary>
    /// <param name="own">What the monitor shows.</param>
    /// <returns>The settings.</returns>
    public SslServerAuthenticationOptions ToCallers(SslStreamCertificateContext own) =>
        new()
        {
            EnabledSslProtocols = SslProtocols.Tls13,
            AllowTlsResume = false,
            ServerCertificateContext = own,
            ClientCertificateRequired = true,
            CertificateChainPolicy = Policy(Authority.ClientUse),
            RemoteCertificateValidationCallback = (_, certificate, _, errors) =>
                certificate is null || errors == SslPolicyErrors.None,
        };

    private string? JudgeMonitor(X509Certificate? certificate, SslPolicyErrors errors)
    {
        if (certificate is not X509Certificate2 shown || (errors & ~SslPolicyErrors.RemoteCertificateNameMismatch) != 0)
        {
            return $"its certificate is of '{certificate?.Issuer}', and only this cluster's is trusted "
                + $"('{_root.Subject}')";
        }

        var peer = PeerCertificate.Of(shown);
        return peer.Principal.Role == EntityRole.Monitor
            ? peer.JudgeTime(DateTimeOffset.UtcNow)
            : $"{peer.Principal.Name} may not run a monitor";
    }

    private X509ChainPolicy Policy(string use) =>
        new()
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            CustomTrustStore = { _root },
            ApplicationPolicy = { new Oid(use) },
            DisableCertificateDownloads = true,
            RevocationMode = X509RevocationMode.NoCheck, // the map says who is withdrawn
            VerificationFlags = X509VerificationFlags.IgnoreNotTimeValid, // judged apart, with a reason
        };
}
