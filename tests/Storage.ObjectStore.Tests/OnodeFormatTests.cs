using Storage.Cluster;
using Storage.ObjectStore.Disk;
using Storage.Wire;
using Xunit;

namespace Storage.ObjectStore.Tests;

public sealed class OnodeFormatTests
{
    [Fact]
    public void AnObjectThatNamesAnAttributeTwiceIsMalformed()
    {
        static Onode Empty() => new(new DiskCollection(new CollectionId(new PgId(1, 0))), new ObjectId("o", 1));
        Onode stored = Empty();
        stored.Attributes.Set("a", [1]);
        stored.Attributes.Set("b", [2]);
        var writer = new WireWriter();
        OnodeFormat.Write(writer, stored);
        byte[] value = writer.ToArray();
        OnodeFormat.Read(value, Empty());
        value[Array.LastIndexOf(value, (byte)'b')] = (byte)'a';
        var error = Assert.Throws<MalformedDataException>(() => OnodeFormat.Read(value, Empty()));
        Assert.Contains("'a' twice", error.Message, StringComparison.Ordinal);
    }
}
