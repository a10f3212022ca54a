using System.Text;
using Storage.Wire;
using Xunit;

namespace Storage.Messaging.Tests;

public sealed class WireWriterTests
{
    [Theory]
    [InlineData("")]
    [InlineData("data.0123456789abcdef.0000000000000001")]
    [InlineData("a long name that is ASCII until its last lettér")]
    [InlineData("\u0080 and 🙂")]
    public void ATextIsItsLengthAndItsUtf8WhereverTheBufferEnds(string text)
    {
        byte[] utf8 = Encoding.UTF8.GetBytes(text);
        for (int capacity = 0; capacity < 64; capacity++)
        {
            var writer = new WireWriter(capacity);
            writer.WriteByte(7);
            writer.WriteString(text);
            Assert.Equal([7, (byte)utf8.Length, 0, 0, 0, .. utf8], writer.ToArray());
        }
    }

    [Fact]
    public void ACharacterBeyondAsciiIsNoticedAtEveryPlaceOfEveryLength()
    {
        string letters = string.Concat(Enumerable.Range('0', 50).Select(letter => (char)letter));
        for (int length = 0; length <= letters.Length; length++)
        {
            for (int at = 0; at <= length; at++)
            {
                foreach (string other in (string[])["", "\u0080", "\u0100"])
                {
                    string text = letters[..length].Insert(at, other);
                    var writer = new WireWriter();
                    writer.WriteString(text);
                    Assert.Equal(text, new WireReader(writer.WrittenSpan).ReadString());
                }
            }
        }
    }

    [Fact]
    public void ANegativeReservationIsRefused() =>
        Assert.Throws<ArgumentOutOfRangeException>(() => new WireWriter().Reserve(-1));
}
