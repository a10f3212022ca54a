using Storage.Coding;
using Storage.Crush;
using Storage.Crush.Testing;
using Storage.Hosting.Configuration;
using Storage.Simulation.Running;
using Xunit;

namespace Storage.Cli.Tests;

/// <summary>A file that an editor has changed is read, or refused in words that name the cause.</summary>
public sealed class SavedFileTests : IDisposable
{
    private readonly string _path = Path.GetTempFileName();

    public void Dispose() => File.Delete(_path);

    [Theory]
    [InlineData("{\n\"user\": 5}", "line 2: the value of 'user'")]
    [InlineData("{\"usr\": \"a\"}", "unknown key 'usr'")]
    [InlineData("{\"user\": \"a\",\n}", "line 2: a comma")]
    [InlineData("// keys\n{}", "comments are not allowed")]
    [InlineData("{\"user\": \"a\"", "ends too early")]
    [InlineData("", "is empty")]
    public void AConfigurationFileIsRefusedInPlainWords(string json, string words)
    {
        File.WriteAllText(_path, json);
        string message = Assert
            .Throws<OperatorException>(() => JsonFile.TryRead(_path, ConfigurationJson.Default.S3Credentials))
            .Message;
        Assert.Contains(words, message, StringComparison.Ordinal);
        Assert.DoesNotMatch(@"Storage\.|System\.|\.NET|BytePosition", message);
    }

    [Fact]
    public void ACrushMapMayHaveCarriageReturnsAlone()
    {
        const string Map = "# devices\ndevice 0 osd.0\n# types\ntype 0 osd\n";
        string expected = CrushMap.CompileText(Map).DecompileText();
        File.WriteAllText(_path, Map.Replace('\n', '\r'));
        Assert.Equal(expected, CrushCommand.Load(_path).DecompileText());
        File.WriteAllText(_path, "\n");
        Assert.Throws<CrushFormatException>(() => CrushCommand.Load(_path));
    }

    [Fact]
    public void AScenariosUnknownKeyIsNamedWhateverItsValue() =>
        Assert.Contains(
            "unknown key 'note'",
            Assert.Throws<FormatException>(() => ScenarioFile.Parse("{\"note\": \"checked\"}", "s")).Message,
            StringComparison.Ordinal
        );
}
