using System.Text;
using Storage.Coding;
using Storage.Tests.Kit.Text;
using Xunit;

namespace Storage.Coding.Tests;

public class UserTextTests
{
    [Theory]
    [MemberData(nameof(SavedText.Encodings), MemberType = typeof(SavedText))]
    public void Text_is_the_same_in_every_encoding_with_and_without_a_mark(string encoding, bool mark) =>
        Assert.Equal("# Süd\r\n\tdevice 0", UserText.Decode(SavedText.Encode("# Süd\r\n\tdevice 0", encoding, mark)));

    [Fact]
    public void Empty_and_short_files_and_invalid_bytes_are_left_as_they_are()
    {
        Assert.Equal("", UserText.Decode(Array.Empty<byte>()));
        Assert.Equal("a", UserText.Decode("a"u8.ToArray()));
        Assert.Equal("", UserText.Decode(Encoding.UTF8.GetPreamble()));
        Assert.Equal([0x61, 0xfc, 0x62], UserText.ToUtf8(new byte[] { 0x61, 0xfc, 0x62 }).ToArray());
    }

    [Fact]
    public void A_file_without_end_is_refused()
    {
        IOException e = Assert.Throws<IOException>(() => UserText.ReadFile("/dev/zero"));
        Assert.Contains("/dev/zero has more than 64 MiB", e.Message, StringComparison.Ordinal);
    }
}
