using System.Buffers.Binary;
using System.Globalization;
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
    private const string NumberPrefix = "authority ";

    // RFC 5280's date for "never". An authority that ends would stop a cluster, and protects nothing by that.
    private static readonly DateTimeOffset s_never = new(9999, 12, 31, 23, 59, 59, TimeSpan.Zero);

    private readonly X509Certificate2 _certificate;

    private Authority(X509Certificate2 certificate) => _certificate = certificate;

    /// <summary>Its certificate, DER.</summary>
    public byte[] Certificate => _certificate.RawData;

    /// <summary>What the map calls it.</summary>
    public string Fingerprint => Entity.FingerprintOf(_certificate.RawDataMemory.Span);

    /// <summary>Which of its cluster's authorities it is; the first has the number 1.</summary>
    public uint Number =>
        PeerCertificate.UnitOf(_certificate) is { } unit
        && unit.StartsWith(NumberPrefix, StringComparison.Ordinal)
        && uint.TryParse(unit.AsSpan(NumberPrefix.Length), CultureInfo.InvariantCulture, out uint number)
            ? number
            : 1;

    /// <summary>Makes a new one.</summary>
    /// <param name="fsid">Its cluster.</param>
    /// <param name="number">Its <see cref="Number"/>. It becomes part of the name, because TLS libraries find a
    /// certificate's issuer by name.</param>
    /// <returns>The authority.</returns>
    public static Authority Create(Guid fsid, uint number = 1)
    {
        using ECDsa key = NewKey();
        string name = $"CN={NamePrefix}{fsid}" + (number > 1 ? $", OU={NumberPrefix}{number}" : "");
        var request = new CertificateRequest(name, key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority(0));
        request.CertificateExtensions.Add(new X509KeyUsageExtension(X509KeyUsageFlags.KeyCertSign, critical: true));
        request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, critical: false));
        return new Authority(request.CreateSelfSigned(DateTimeOffset.UtcNow.AddYears(-10), s_never));
    }

    /// <summary>Reads what <see cref="ToPem()"/> wrote.</summary>
    /// <param name="pem">The text.</param>
    /// <returns>The authority.</returns>
    /// <exception cref="CryptographicException">The text holds none.</exception>
    public static Authority FromPem(string pem)
    {
        var authority = new Authority(X509Certificate2.CreateFromPem(pem, pem));
        _ = ClusterOf(authority.Certificate);
        return authority;
    }

    /// <summary>Reads one or more authorities that stand one after the other.</summary>
    /// <param name="pem">The text.</param>
    /// <returns>At least one, in the text's order.</returns>
    /// <exception cref="CryptographicException">The text holds none, or a certificate without its key.</exception>
    public static Authority[] AllFromPem(string pem)
    {
        const string Beginning = "-----BEGIN CERTIFICATE-----";
        string[] parts = pem.Split(Beginning);
        return parts.Length > 2 ? [.. parts.Skip(1).Select(part => FromPem(Beginning + part))] : [FromPem(pem)];
    }

    /// <summary>Writes what <see cref="AllFromPem"/> reads.</summary>
    /// <param name="authorities">Authorities, with their private keys.</param>
    /// <returns>PEM.</returns>
    public static string ToPem(IEnumerable<Authority> authorities) =>
        string.Concat(authorities.Select(authority => authority.ToPem()));

    /// <summary>Makes a key of the kind that it certifies: ECDSA on P-256.</summary>
    /// <returns>The key.</returns>
    public static ECDsa NewKey() => ECDsa.Create(ECCurve.NamedCurves.nistP256);

    /// <summary>Tells whose authority a certificate is.</summary>
    /// <param name="certificate">DER; of several certificates, the first counts.</param>
    /// <returns>The cluster's id.</returns>
    /// <exception cref="CryptographicException">It is no cluster's.</exception>
    public static Guid ClusterOf(ReadOnlySpan<byte> certificate)
    {
        using X509Certificate2 read = X509CertificateLoader.LoadCertificate(Trust.Split(certificate)[0]);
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
