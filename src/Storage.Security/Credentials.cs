using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Storage.Security;

/// <summary>What a process proves who it is with, and whom it believes. Immutable; a renewal makes new ones.</summary>
public sealed class Credentials
{
    /// <summary>Reads them.</summary>
    /// <param name="pem">Certificate and private key.</param>
    /// <param name="trust">The authorities.</param>
    /// <exception cref="CryptographicException">They do not parse, or do not belong together.</exception>
    public Credentials(string pem, Trust trust)
    {
        Certificate = X509Certificate2.CreateFromPem(pem, pem);
        Own = PeerCertificate.Of(Certificate);
        Trust = trust;
        Issuer = trust.FindIssuer(Own);
    }

    /// <summary>The certificate, with its private key.</summary>
    public X509Certificate2 Certificate { get; }

    /// <summary>What it says.</summary>
    public PeerCertificate Own { get; }

    /// <summary>The authorities that it believes.</summary>
    public Trust Trust { get; }

    /// <summary>The fingerprint of the authority that has signed the certificate; null if that one is not
    /// believed any more.</summary>
    public string? Issuer { get; }

    /// <summary>The certificate as .NET's servers take it.</summary>
    public SslStreamCertificateContext ForServers =>
        field ??= SslStreamCertificateContext.Create(Certificate, null, offline: true);

    /// <summary>Writes a certificate and its private key.</summary>
    /// <param name="certificate">DER.</param>
    /// <param name="key">The key.</param>
    /// <returns>PEM.</returns>
    public static string ToPem(byte[] certificate, ECDsa key) =>
        ToPem(certificate) + key.ExportPkcs8PrivateKeyPem() + "\n";

    /// <summary>The private key.</summary>
    /// <returns>To be disposed of.</returns>
    /// <exception cref="CryptographicException">It is of another kind than the authority certifies.</exception>
    public ECDsa OpenKey() =>
        Certificate.GetECDsaPrivateKey() ?? throw new CryptographicException("the identity's key is no ECDSA key");

    internal static string ToPem(byte[] certificate) => PemEncoding.WriteString("CERTIFICATE", certificate) + "\n";
}
