using System.Text;
using Xunit;

namespace Storage.Coding.Tests;

public sealed class SavedSecretTests : IDisposable
{
    private readonly string _file = Path.GetTempFileName();

    public static TheoryData<string, string> Savings =>
        new()
        {
            { "horse battery", "utf-8" },
            { "horse battery\n", "utf-8" },
            { "horse battery\r\n", "utf-8" },
            { "horse battery \n\n", "utf-8" },
            { "\ufeffhorse battery\r\n", "utf-8" },
            { "\ufeffhorse battery\r\n", "utf-16" },
            { "\ufeffhorse battery", "utf-16BE" },
            { "horse battery", "utf-16" },
        };

    public void Dispose() => File.Delete(_file);

    [Theory]
    [MemberData(nameof(Savings))]
    public void ASecretIsTheSameHoweverItWasSaved(string text, string encoding)
    {
        File.WriteAllBytes(_file, Encoding.GetEncoding(encoding).GetBytes(text));

        Assert.Equal("horse battery", UserText.ReadSecret(_file, 100));
    }

    [Theory]
    [InlineData("", "is empty")]
    [InlineData("\ufeff \r\n", "is empty")]
    [InlineData("ann\nhush\n", "has several lines")]
    [InlineData("hush\u0001", "holds no text")]
    public void AFileThatHoldsNoSecretIsRefusedWithTheCause(string text, string cause)
    {
        File.WriteAllBytes(_file, Encoding.UTF8.GetBytes(text));

        string message = Assert.Throws<IOException>(() => UserText.ReadSecret(_file, 100)).Message;

        Assert.StartsWith($"{_file} {cause}", message, StringComparison.Ordinal);
    }

    [Theory]
    [MemberData(nameof(Savings))]
    public void APassphraseOpensWhatItOrItsWordHasLocked(string text, string encoding)
    {
        byte[] saved = Encoding.GetEncoding(encoding).GetBytes(text),
            word = [.. "horse battery"u8];

        Assert.True(Opens(saved, saved) && Opens(saved, word) && Opens(saved, [.. word, (byte)'\n']));
        Assert.Equal(Opens(word, saved), PassphraseForms.OpensByWord(saved));
        Assert.Equal(saved.SequenceEqual(word), PassphraseForms.AdditionOf(saved) is null);
        Assert.False(Opens(saved, [.. "horse"u8]));
    }

    [Theory]
    [InlineData("word\r\n", "a line end")]
    [InlineData("word \n", "a blank")]
    [InlineData("\ufeffword", "a byte-order mark")]
    public void AnAdditionIsNamed(string text, string name) =>
        Assert.StartsWith(name, PassphraseForms.AdditionOf(Encoding.UTF8.GetBytes(text)), StringComparison.Ordinal);

    [Fact]
    public void RandomBytesAreTriedOnlyAsTheyAre()
    {
        byte[] key = [0x81, 0x07, 0xc0, (byte)'\n'];

        Assert.False(Opens(key, key[..^1]));
        Assert.Null(PassphraseForms.AdditionOf(key));
    }

    private static bool Opens(byte[] given, byte[] set) =>
        PassphraseForms.Try(given, form => form.SequenceEqual(set) ? "open" : null) is not null;
}
