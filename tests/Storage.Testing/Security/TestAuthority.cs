using System.Security.Cryptography;
using Storage.Cluster;
using Storage.Security;

namespace Storage.Tests.Kit.Security;

/// <summary>An authority that puts identities into temporary folders.</summary>
internal sealed class TestAuthority : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("storage-identities-");

    public Authority Authority { get; } = Authority.Create(Guid.NewGuid());

    /// <summary>All that were issued.</summary>
    public ClusterSecurity Security { get; private set; } = new() { Mode = NetworkMode.Secure };

    public IdentityFolder Issue(
        string name,
        string allow,
        int daysLeft = 7,
        bool isMixed = false,
        byte[]? trusts = null,
        uint since = 2
    )
    {
        var identity = new IdentityFolder(Path.Combine(_folder.FullName, name));
        using ECDsa key = identity.NextKey();
        byte[] publicKey = key.ExportSubjectPublicKeyInfo();
        var entity = new Entity(name, Capabilities.Parse(allow), [Entity.FingerprintOf(publicKey)])
        {
            Expires = DateTimeOffset.UtcNow.AddDays(daysLeft).ToUnixTimeMilliseconds(),
        };
        identity.Install(
            key,
            Authority.Issue(entity, publicKey, new Epoch(since)),
            new Trust(trusts ?? Authority.Certificate),
            isMixed
        );
        Security = Security.With(entity);
        return identity;
    }

    public void Dispose() => _folder.Delete(recursive: true);
}
