using System.Text.RegularExpressions;
using Xunit;

namespace Storage.Block.Tests;

public sealed partial class PublicTypesTests
{
    [Fact]
    public void EveryTypeOfEarlierReleasesCanBeLoadedFromTheAssemblyThatHadIt()
    {
        using var list = new StreamReader(
            typeof(PublicTypesTests).Assembly.GetManifestResourceStream("Volumes.Shipped")!
        );
        string[] types = [.. list.ReadToEnd().Split('\n').Where(line => TypeName().IsMatch(line))];

        Assert.Contains("Storage.Block.VolumeStore", types);
        Assert.All(types, name => Assert.True(Type.GetType($"{name}, Storage.Block")?.IsPublic, name));
    }

    [GeneratedRegex(@"^[\w.]+$")]
    private static partial Regex TypeName();
}
