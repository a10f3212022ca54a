using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Storage.Coding;

namespace Storage.Security;

/// <summary>The certificate that clients see over HTTPS, from PEM files. Files that are replaced count from the next
/// connection on; as long as the new ones do not fit together, the old certificate stays.</summary>
public sealed class ServerCertificate
{
    private readonly string _certificate;
    private readonly string _key;
    private volatile Loaded _loaded;

    /// <summary>Reads the files.</summary>
    /// <param name="certificate">The certificate, and those between it and its root.</param>
    /// <param name="key">Its private key, not encrypted.</param>
    /// <exception cref="CryptographicException">They do not parse, or do not belong together.</exception>
    /// <exception cref="IOException">One cannot be read.</exception>
    public ServerCertificate(string certificate, string key)
    {
        _certificate = certificate;
        _key = key;
        _loaded = Load(WrittenAt());
    }

    private sealed record Loaded(SslStreamCertificateContext Context, (DateTime, DateTime) WrittenAt);

    /// <summary>For a new connection.</summary>
    /// <returns>The newest certificate that fits its key.</returns>
    public SslStreamCertificateContext Current()
    {
        (DateTime, DateTime) written = WrittenAt();
        if (written != _loaded.WrittenAt)
        {
            try
            {
                _loaded = Load(written);
            }
            catch (Exception error)
                when (error is CryptographicException or IOException or ArgumentException or UnauthorizedAccessException
                )
            {
                // Half of them is replaced, or not readable yet; the next connection looks again.
            }
        }

        return _loaded.Context;
    }

    private (DateTime, DateTime) WrittenAt() =>
        (File.GetLastWriteTimeUtc(_certificate), File.GetLastWriteTimeUtc(_key));

    private Loaded Load((DateTime, DateTime) writtenAt)
    {
        var chain = new X509Certificate2Collection();
        string pem = UserText.ReadText(_certificate);
        chain.ImportFromPem(pem);
        string key = UserText.ReadText(_key);
        string? fault =
            chain.Count == 0
                ? $"{_certificate} {(string.IsNullOrWhiteSpace(pem) ? "is empty" : "holds no certificate as PEM")}"
            : key.Contains("ENCRYPTED", StringComparison.Ordinal)
                ? $"the key in {_key} is encrypted; 'openssl pkey' writes it without its passphrase"
            : !key.Contains("PRIVATE KEY", StringComparison.Ordinal)
                ? $"{_key} {(string.IsNullOrWhiteSpace(key) ? "is empty" : "holds no private key as PEM")}"
            : null;
        X509Certificate2 certificate = fault is null
            ? X509Certificate2.CreateFromPem(pem, key)
            : throw new CryptographicException(fault);
        return new Loaded(SslStreamCertificateContext.Create(certificate, chain, offline: true), writtenAt);
    }
}
