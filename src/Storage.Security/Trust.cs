using System.Formats.Asn1;
using System.Globalization;
using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Storage.Cluster;

namespace Storage.Security;

/// <summary>The authorities that a process believes: one, or two while a cluster's authority is being replaced. It also
/// makes the settings for .NET's own TLS, which the admin API uses. Immutable.</summary>
public sealed class Trust
{
    private const string StepLine = "# step ";

    private readonly X509Certificate2[] _roots;
    private readonly string[] _names;

    /// <summary>Reads the authorities' certificates.</summary>
    /// <param name="roots">One or more certificates in DER, one after the other.</param>
    /// <param name="step">See <see cref="Step"/>.</param>
    /// <exception cref="CryptographicException">They do not parse.</exception>
    public Trust(byte[] roots, uint step = 0)
    {
        _roots = [.. Split(roots).Select(root => X509CertificateLoader.LoadCertificate(root))];
        _names = [.. _roots.Select(root => root.Subject)];
        Roots = roots;
        Step = step;
    }

    /// <summary>The authorities' certificates in DER, one after the other.</summary>
    public byte[] Roots { get; }

    /// <summary>The <see cref="AuthorityReplacement.Step"/> at which the cluster trusted these.</summary>
    public uint Step { get; }

    /// <summary>The authorities' certificates, each in DER.</summary>
    public IEnumerable<byte[]> Certificates => _roots.Select(root => root.RawData);

    /// <summary>The authorities as the map calls them.</summary>
    public IEnumerable<string> Fingerprints => Certificates.Select(root => Entity.FingerprintOf(root));

    /// <summary>Reads what <see cref="ToPem"/> wrote.</summary>
    /// <exception cref="CryptographicException">The text holds no certificate.</exception>
    public static Trust FromPem(string pem)
    {
        var roots = new X509Certificate2Collection();
        roots.ImportFromPem(pem);
        uint step =
            pem.StartsWith(StepLine, StringComparison.Ordinal)
            && uint.TryParse(pem[StepLine.Length..].Split('\n')[0], CultureInfo.InvariantCulture, out uint written)
                ? written
                : 0;
        return new Trust([.. roots.SelectMany(root => root.RawData)], step);
    }

    /// <summary>The text of <c>ca-cert.pem</c>. The step stands before the certificates, where other programs pass over
    /// it (RFC 7468 §2), so that both are replaced together.</summary>
    public string ToPem() =>
        (Step > 0 ? $"{StepLine}{Step}\n" : "") + string.Concat(Certificates.Select(root => Credentials.ToPem(root)));

    /// <summary>Whether a certificate names one of these as its issuer. Checks no signature.</summary>
    public bool HasIssuerOf(PeerCertificate certificate) => Array.IndexOf(_names, certificate.Issuer) >= 0;

    /// <summary>Finds the authority that a certificate names as its issuer. Checks no signature.</summary>
    /// <returns>Its fingerprint; null if it is none of these.</returns>
    public string? FindIssuer(PeerCertificate certificate) =>
        _roots.FirstOrDefault(root => root.Subject == certificate.Issuer) is { } issuer
            ? Entity.FingerprintOf(issuer.RawDataMemory.Span)
            : null;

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
            {
                // A client may live longer than the authority with which it began.
                Trust now = own?.Invoke()?.Trust ?? this;
                bool isSigned =
                    now == this
                        ? (errors & ~SslPolicyErrors.RemoteCertificateNameMismatch) == 0
                        : now.HasSignedServer(certificate);
                return now.JudgeMonitor(certificate, isSigned) is { } wrong
                    ? throw new AuthenticationException(wrong)
                    : true;
            },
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

    /// <summary>Cuts certificates apart that stand one after the other; there is at least one.</summary>
    internal static List<byte[]> Split(ReadOnlySpan<byte> roots)
    {
        List<byte[]> each = [];
        do
        {
            try
            {
                AsnDecoder.ReadEncodedValue(roots, AsnEncodingRules.DER, out _, out _, out int length);
                each.Add(roots[..length].ToArray());
                roots = roots[length..];
            }
            catch (AsnContentException e)
            {
                throw new CryptographicException("this is no certificate of an authority", e);
            }
        } while (!roots.IsEmpty);
        return each;
    }

    private bool HasSignedServer(X509Certificate? certificate)
    {
        using var chain = new X509Chain { ChainPolicy = Policy(Authority.ServerUse) };
        return certificate is X509Certificate2 shown && chain.Build(shown);
    }

    private string? JudgeMonitor(X509Certificate? certificate, bool isSigned)
    {
        if (certificate is not X509Certificate2 shown || !isSigned)
        {
            return $"its certificate is of '{certificate?.Issuer}', and only this cluster's is trusted "
                + $"('{string.Join("', '", _names)}'). If the cluster's authority was replaced, "
                + "this identity or token has missed that: see docs/operate/authority.md";
        }

        var peer = PeerCertificate.Of(shown);
        return peer.Principal.Role == EntityRole.Monitor
            ? peer.JudgeTime(DateTimeOffset.UtcNow)
            : $"{peer.Principal.Name} may not run a monitor";
    }

    private X509ChainPolicy Policy(string use)
    {
        var policy = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            ApplicationPolicy = { new Oid(use) },
            DisableCertificateDownloads = true,
            RevocationMode = X509RevocationMode.NoCheck, // the map says who is withdrawn
            VerificationFlags = X509VerificationFlags.IgnoreNotTimeValid, // judged apart, with a reason
        };
        policy.CustomTrustStore.AddRange(_roots);
        return policy;
    }
}
