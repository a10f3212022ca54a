using System.Security.Cryptography;
using Google.Protobuf;
using Grpc.Core;
using Storage.Cluster;
using Storage.Nodes.Processes;
using Storage.Rpc.Admin;
using Storage.Security;
using Xunit;

namespace Storage.Nodes.Tests;

/// <summary>What a node writes into the folder of a daemon, which it cannot trust.</summary>
public sealed class DaemonIdentityFileTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("storage-daemon-");
    private readonly Authority _authority = Authority.Create(Guid.NewGuid());
    private readonly IdentityFolder _node;
    private readonly string _osd;

    public DaemonIdentityFileTests()
    {
        _node = new IdentityFolder(_folder.FullName);
        using ECDsa key = _node.NextKey();
        byte[] certificate = Issue("node.a", "monitor", key.ExportSubjectPublicKeyInfo());
        _node.Install(key, certificate, new Trust(_authority.Certificate), isMixed: false);
        _osd = _folder.CreateSubdirectory("osd.3").FullName;
    }

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public void ItsKeyStaysUnlessItsFileIsDamaged()
    {
        string first = Certify();
        Assert.Equal(first, Certify());
        File.WriteAllText(Path.Combine(_osd, "identity.pem"), "damaged");
        Assert.NotEqual(first, Certify());
    }

    [Fact]
    public async Task NoCertificateIsAskedForThatTheFolderCannotTake()
    {
        Certify();
        await using var keeper = new Client.IdentityKeeper(
            new IdentityFolder(_osd),
            () => throw new InvalidOperationException("the monitors were asked"),
            null
        );
        await Assert.ThrowsAsync<InvalidOperationException>(() => keeper.RenewAsync([], default));

        Directory.Delete(_osd, recursive: true);
        await Assert.ThrowsAnyAsync<IOException>(() => keeper.RenewAsync([], default));
    }

    [Fact]
    public void AStartWithoutAQuorumIsToldOnlyOfADaemonWhoseIdentityDoesNotWork()
    {
        Assert.True(IsTold(StatusCode.Unavailable));
        Certify();
        Assert.False(IsTold(StatusCode.Unavailable));
        Assert.True(IsTold(StatusCode.PermissionDenied));
        File.WriteAllText(Path.Combine(_osd, "identity.pem"), "damaged");
        Assert.True(IsTold(StatusCode.DeadlineExceeded));

        bool IsTold(StatusCode code) =>
            DaemonConfinement.IsWorthTelling(
                new RpcException(new Status(code, "")),
                DaemonIdentity.IsCurrent(_node.Current!, _osd)
            );
    }

    [Fact]
    public void LinksDoNotBringItTheNodesKey()
    {
        string before = File.ReadAllText(Path.Combine(_node.Folder, "identity.pem"));
        File.CreateSymbolicLink(Path.Combine(_osd, "identity.pem"), "../identity.pem");
        File.CreateSymbolicLink(Path.Combine(_osd, "next-key.pem"), "../identity.pem");
        File.CreateSymbolicLink(Path.Combine(_osd, "ca-cert.pem"), "../ca-cert.pem");
        Assert.NotEqual(_node.Current!.Own.Principal.Key, Certify());
        Assert.Equal(before, File.ReadAllText(Path.Combine(_node.Folder, "identity.pem")));
    }

    // These monitors take any key that the daemon holds.
    private string Certify()
    {
        DaemonIdentity.Certify(_node.Current!, _osd, new DaemonCertifyRequest { Role = "osd", Osd = 3 }, request =>
        {
            ByteString key = request.HeldKey.IsEmpty ? request.PublicKey : request.HeldKey;
            return new CertificateReply
            {
                PublicKey = key,
                Certificate = ByteString.CopyFrom(Issue("osd.3", "osd", key.ToByteArray())),
            };
        });
        return new IdentityFolder(_osd).Current!.Own.Principal.Key;
    }

    private byte[] Issue(string name, string allow, byte[] key)
    {
        var entity = new Entity(name, Capabilities.Parse(allow), [Entity.FingerprintOf(key)])
        {
            Expires = DateTimeOffset.UtcNow.AddDays(7).ToUnixTimeMilliseconds(),
        };
        return _authority.Issue(entity, key, new Epoch(2));
    }
}
