using System.Buffers.Binary;
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Storage.Cluster;

namespace Storage.Security;

/// <summary>A cluster's certificate authority, with its private key. Safe for concurrent use.</summary>
public sealed class Authority
{
    /// <summary>Certificates begin so long before they are made, for machines whose clocks are behind.</summary>
    internal static readonly TimeSpan Backdating = TimeSpan.FromDays(2);

    internal const string ServerUse = "1.3.6.1.5.5.7.3.1";
    internal const string ClientUse = "1.3.6.1.5.5.7.3.2";
    private const string NamePrefix = "Storage cluster ";

    // RFC 5280's date for "never". An authority that ends would stop a cluster, and protects nothing by that.
    private static readonly DateTimeOffset s_never = new(9999, 12, 31, 23, 59, 59, TimeSpan.Zero);

    private readonly X509Certificate2 _certificate;

    private Authority(X509Certificate2 certificate) => _certificate = certificate;

    /// <summary>Its certificate, DER.</summary>
    public byte[] Certificate => _certificate.RawData;

    /// <summary>Makes a new one.</summary>
    /// <param name="fsid">Its cluster.</param>
    /// <returns>The authority.</returns>
    public static Authority Create(Guid fsid)
    {
        using ECDsa key = NewKey();
        var request = new CertificateRequest($"CN={NamePrefix}{fsid}", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority(0));
        request.CertificateExtensions.Add(new X509KeyUsageExtension(X509KeyUsageFlags.KeyCertSign, critical: true));
        request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, critical: false));
        return new Authority(request.CreateSelfSigned(DateTimeOffset.UtcNow.AddYears(-10), s_never));
    }

    /// <summary>Reads what <see cref="ToPem"/> wrote.</summary>
    /// <param name="pem">The text.</param>
    /// <returns>The authority.</returns>
    /// <exception cref="CryptographicException">The text holds none.</exception>
    public static Authority FromPem(string pem)
    {
        var authority = new Authority(X509Certificate2.CreateFromPem(pem, pem));
        _ = ClusterOf(authority.Certificate);
        return authority;
    }

    /// <summary>Makes a key of the kind that it certifies: ECDSA on P-256.</summary>
    /// <returns>The key.</returns>
    public static ECDsa NewKey() => ECDsa.Create(ECCurve.NamedCurves.nistP256);

    /// <summary>Tells whose authority a certificate is.</summary>
    /// <param name="certificate">DER.</param>
    /// <returns>The cluster's id.</returns>
    /// <exception cref="CryptographicException">It is no cluster's.</exception>
    public static Guid ClusterOf(ReadOnlySpan<byte> certificate)
    {
        using X509Certificate2 read = X509CertificateLoader.LoadCertificate(certificate);
        string name = read.GetNameInfo(X509NameType.SimpleName, forIssuer: false);
        return
            name.StartsWith(NamePrefix, StringComparison.Ordinal)
            && Guid.TryParse(name[NamePrefix.Length..], out Guid fsid)
            ? fsid
            : throw new CryptographicException($"'{name}' is no cluster's authority");
    }

    /// <summary>Certificate and private key.</summary>
    /// <returns>PEM.</returns>
    public string ToPem()
    {
        using ECDsa key = _certificate.GetECDsaPrivateKey()!;
        return Credentials.ToPem(Certificate, key);
    }

    /// <summary>Makes a certificate, which <see cref="PeerCertificate"/> reads.</summary>
    /// <param name="entity">Whose: its name, role, addresses and times.</param>
    /// <param name="publicKey">SubjectPublicKeyInfo.</param>
    /// <param name="since">An epoch whose map knows the entity with this key.</param>
    /// <returns>DER.</returns>
    public byte[] Issue(Entity entity, ReadOnlySpan<byte> publicKey, Epoch since)
    {
        var name = new X500DistinguishedNameBuilder();
        name.AddCommonName(entity.Name);
        name.AddOrganizationalUnitName(entity.Rights.Role.ToString());
        var request = new CertificateRequest(
            name.Build(),
            PublicKey.CreateFromSubjectPublicKeyInfo(publicKey, out _),
            HashAlgorithmName.SHA256
        );

        // No client can pass for a daemon, to whatever program.
        OidCollection uses =
            entity.Rights.Role == EntityRole.Client ? [new Oid(ClientUse)] : [new Oid(ClientUse), new Oid(ServerUse)];
        request.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension(uses, critical: false));
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForEndEntity(critical: true));
        request.CertificateExtensions.Add(
            new X509KeyUsageExtension(X509KeyUsageFlags.DigitalSignature, critical: false)
        );
        request.CertificateExtensions.Add(
            X509AuthorityKeyIdentifierExtension.CreateFromCertificate(_certificate, true, false)
        );
        if (entity.Addresses.Count > 0)
        {
            request.CertificateExtensions.Add(NamesOf(entity.Addresses));
        }

        byte[] serial = RandomNumberGenerator.GetBytes(17);
        serial[0] = 1;
        BinaryPrimitives.WriteUInt32BigEndian(serial.AsSpan(1), since.Value);
        var ends = DateTimeOffset.FromUnixTimeMilliseconds(entity.Expires);
        using ECDsa key = _certificate.GetECDsaPrivateKey()!;
        using X509Certificate2 made = request.Create(
            _certificate.SubjectName,
            X509SignatureGenerator.CreateForECDsa(key),
            ends - entity.Lifetime - Backdating,
            ends,
            serial
        );
        return made.RawData;
    }

    /// <summary>Makes a certificate like one that its holder has, beginning now: for a monitor's machine, which cannot
    /// ask a quorum without one.</summary>
    /// <param name="own">The holder's credentials.</param>
    /// <returns>DER.</returns>
    public byte[] Extend(Credentials own)
    {
        Principal who = own.Own.Principal;
        IEnumerable<X509SubjectAlternativeNameExtension> names =
            own.Certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>();
        var entity = new Entity(who.Name, Capabilities.Everything, [who.Key])
        {
            Lifetime = own.Own.Lifetime,
            Expires = (DateTimeOffset.UtcNow + own.Own.Lifetime).ToUnixTimeMilliseconds(),
            Addresses =
            [
                .. names.SelectMany(list =>
                    list.EnumerateIPAddresses().Select(ip => ip.ToString()).Concat(list.EnumerateDnsNames())
                ),
            ],
        };
        return Issue(entity, own.Certificate.PublicKey.ExportSubjectPublicKeyInfo(), who.Since);
    }

    private static X509Extension NamesOf(IEnumerable<string> addresses)
    {
        var names = new SubjectAlternativeNameBuilder();
        foreach (string address in addresses)
        {
            if (IPAddress.TryParse(address, out IPAddress? ip))
            {
                names.AddIpAddress(ip);
            }
            else
            {
                names.AddDnsName(address);
            }
        }

        return names.Build();
    }
}
