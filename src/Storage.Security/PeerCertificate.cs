using System.Buffers.Binary;
using System.Security.Cryptography.X509Certificates;
using Storage.Cluster;

namespace Storage.Security;

/// <summary>What a certificate of the cluster's authority says. Its common name is the entity's, its organizational
/// unit the role; its serial number is 1, the epoch (u32, big-endian) and 12 random bytes.</summary>
/// <param name="Principal">Whose it is.</param>
/// <param name="Begins">From when it is valid.</param>
/// <param name="Ends">Until when.</param>
public sealed record PeerCertificate(Principal Principal, DateTimeOffset Begins, DateTimeOffset Ends)
{
    private const string UnitName = "2.5.4.11";

    /// <summary>For how long it was made.</summary>
    public TimeSpan Lifetime => Ends - Begins - Authority.Backdating;

    /// <summary>The name of the authority that has signed it. No two authorities of a cluster have the same.</summary>
    public string Issuer { get; init; } = "";

    /// <summary>Reads a certificate.</summary>
    /// <param name="certificate">One whose signature was checked.</param>
    /// <returns>What it says.</returns>
    public static PeerCertificate Of(X509Certificate2 certificate)
    {
        _ = BinaryPrimitives.TryReadUInt32BigEndian(certificate.SerialNumberBytes.Span[1..], out uint since);
        var principal = new Principal(
            certificate.GetNameInfo(X509NameType.SimpleName, forIssuer: false),
            Entity.FingerprintOf(certificate.PublicKey.ExportSubjectPublicKeyInfo()),
            Enum.TryParse(UnitOf(certificate), out EntityRole role) ? role : EntityRole.Client,
            new Epoch(since)
        );
        return new PeerCertificate(
            principal,
            certificate.NotBefore.ToUniversalTime(),
            certificate.NotAfter.ToUniversalTime()
        )
        {
            Issuer = certificate.Issuer,
        };
    }

    /// <summary>Checks its times.</summary>
    /// <param name="now">This machine's time.</param>
    /// <returns>Why it is not valid, and what to do; null if it is.</returns>
    public string? JudgeTime(DateTimeOffset now) =>
        now > Ends
            ? $"the certificate of {Principal.Name} ended at {Ends:u}, and it is {now:u}: "
                + "check the clocks, and run 'storage auth renew' where it is used"
        : now < Begins ? $"the certificate of {Principal.Name} begins at {Begins:u}, and it is {now:u}: set the clocks"
        : null;

    internal static string? UnitOf(X509Certificate2 certificate) =>
        certificate
            .SubjectName.EnumerateRelativeDistinguishedNames()
            .FirstOrDefault(part => !part.HasMultipleElements && part.GetSingleElementType().Value == UnitName)
            ?.GetSingleElementValue();
}
