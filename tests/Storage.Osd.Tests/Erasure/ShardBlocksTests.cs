using Storage.Reactor;
using Storage.Tests.Kit.Tools;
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
        Bugs.AssertBreaksInvariant(() => ShardBlocks.Verify(input));
        Bugs.AssertBreaksInvariant(() => ShardBlocks.Copy(input, copy));
        input.Buffer!.Release();
        copy.Buffer!.Release();
    }
}
