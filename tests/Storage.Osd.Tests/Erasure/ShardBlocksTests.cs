using Storage.Invariants;
using Storage.Reactor;
using Xunit;

namespace Storage.Osd.Tests;

public sealed class ShardBlocksTests
{
    [Fact]
    public void ABitThatFlipsInMemoryGetsNoValidChecksum()
    {
        (BufferSegment input, BufferSegment copy) = (ShardBlocks.Rent(8192), ShardBlocks.Rent(8192));
        new Random(1).NextBytes(input.Span);
        input.ComputeChecksum();
        ShardBlocks.Verify(input);

        input.Span[5000] ^= 4;
        Assert.Throws<InvariantException>(() => ShardBlocks.Verify(input));
        Assert.Throws<InvariantException>(() => ShardBlocks.Copy(input, copy));
        input.Buffer!.Release();
        copy.Buffer!.Release();
    }
}
