using System.Text;
using Storage.Tests.Kit.Security;
using Xunit;

namespace Storage.Security.Tests;

public sealed class IdentityFileTests : IDisposable
{
    private readonly TestAuthority _cluster = new();

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void ATokenSurvivesAMailAndNoOtherChange()
    {
        string token = new JoinToken([1, 2, 3], _cluster.Authority.Certificate, ["[fd00::1]:10810"]).ToString();
        Assert.Equal(
            token,
            JoinToken.Parse(string.Join("\r\n ", token.Chunk(72).Select(line => new string(line)))).ToString()
        );
        for (int at = 0; at < token.Length - 1; at++)
        {
            Assert.Throws<FormatException>(() => JoinToken.Parse(token[..at]));
            Assert.Throws<FormatException>(() =>
                JoinToken.Parse(token[..at] + (token[at] == 'x' ? 'y' : 'x') + token[(at + 1)..])
            );
        }
    }

    [Fact]
    public void AnIdentityIsItsOwnersAloneAndIsReadAsWindowsSavesIt()
    {
        IdentityFolder identity = _cluster.Issue("x", "admin");
        var file = new FileInfo(Path.Combine(identity.Folder, IdentityFolder.IdentityName));
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, file.UnixFileMode);
        File.WriteAllText(file.FullName, File.ReadAllText(file.FullName).ReplaceLineEndings("\r\n"), Encoding.Unicode);
        Assert.Equal(identity.Current!.Own, new IdentityFolder(identity.Folder).Current!.Own);
    }

    [Fact]
    public void LosingTheFileDoesNotOpenTheDoor()
    {
        IdentityFolder identity = _cluster.Issue("x", "admin");
        File.Delete(Path.Combine(identity.Folder, IdentityFolder.IdentityName));
        Assert.ThrowsAny<IOException>(identity.Reload);
        Assert.False(identity.AllowsPlain);
    }

    [Fact]
    public void ARenewalThatComesAfterARotationIsDropped()
    {
        IdentityFolder slow = _cluster.Issue("node.a", "monitor");
        byte[] renewed = _cluster.Authority.Extend(slow.Current!);
        PeerCertificate rotated = _cluster.Issue("node.a", "monitor").Current!.Own;
        slow.Renew(renewed);
        Assert.Equal(rotated, new IdentityFolder(slow.Folder).Current!.Own);
    }
}
