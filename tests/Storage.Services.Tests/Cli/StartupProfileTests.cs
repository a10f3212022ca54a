using Storage.Cli.Commands;
using Storage.Reactor.Files;
using Xunit;

namespace Storage.Cli.Tests;

public sealed class StartupProfileTests : IDisposable
{
    private const string Name = "volume.ls";
    private static readonly byte[] s_profile = [.. Enumerable.Range(1, 40).Select(number => (byte)number)];

    private readonly string _home = Directory.CreateTempSubdirectory().FullName;

    private string Root => Path.Combine(_home, ".cache");

    private string Kept => Path.Combine(Root, "storage", Name);

    private uint User => FileStatus.Of(_home)!.User;

    private ProfileCache Cache => new(Root, User);

    [Theory]
    [InlineData("volume ls fast --json", Name)]
    [InlineData("--data here --json volume --data=there ls", Name)]
    [InlineData("status --watch five", "status")]
    [InlineData("volume ../ls", "volume")]
    [InlineData("osd run --data here", null)]
    [InlineData("--version", null)]
    public void AProfileIsNamedByTheFirstWordsOfItsCommand(string line, string? name) =>
        Assert.Equal(name, StartupProfile.NameOf(line.Split(' ')));

    [Fact]
    public void OnlyAWholeProfileIsRead()
    {
        Assert.True(Cache.Read(Name).IsEmpty);
        Assert.True(Cache.TryWrite(Name, s_profile));
        Assert.Equal(s_profile, Cache.Read(Name).ToArray());

        byte[] whole = File.ReadAllBytes(Kept);
        for (int i = 0; i < whole.Length; i++)
        {
            File.WriteAllBytes(Kept, whole[..i]);
            Assert.True(Cache.Read(Name).IsEmpty);
            File.WriteAllBytes(Kept, [.. whole[..i], (byte)(whole[i] ^ 1), .. whole[(i + 1)..]]);
            Assert.True(Cache.Read(Name).IsEmpty);
        }
    }

    [Fact]
    public void AnotherUsersCacheIsNeitherMadeNorReadNorWritten()
    {
        var stranger = new ProfileCache(Root, User + 1);
        Assert.False(stranger.TryWrite(Name, s_profile));
        Assert.False(Directory.Exists(Root));
        Assert.True(Cache.TryWrite(Name, s_profile));
        Assert.True(stranger.Read(Name).IsEmpty);
        Assert.False(stranger.TryWrite(Name, s_profile));
    }

    [Theory]
    [InlineData("", UnixFileMode.OtherWrite)]
    [InlineData("storage", UnixFileMode.GroupWrite)]
    public void AFolderThatOthersCanChangeIsNotUsed(string below, UnixFileMode right)
    {
        Assert.True(Cache.TryWrite(Name, s_profile));
        string folder = Path.Combine(Root, below);
        File.SetUnixFileMode(folder, File.GetUnixFileMode(folder) | right);
        Assert.True(Cache.Read(Name).IsEmpty);
        Assert.False(Cache.TryWrite(Name, s_profile));
    }

    [Fact]
    public void ACacheThatCannotBeWrittenIsNoError()
    {
        File.WriteAllText(Root, "a file in the folder's place");
        Assert.False(Cache.TryWrite(Name, s_profile));
        Assert.True(Cache.Read(Name).IsEmpty);
    }

    public void Dispose() => Directory.Delete(_home, recursive: true);
}
