using Storage.Contracts;
using Xunit;

namespace Storage.Services.Tests;

public sealed class ProofTextTests
{
    [Theory]
    [InlineData(0, "8 of 8 pgs were equal on 3 copies")]
    [InlineData(8, "8 of 8 erasure-coded pgs had all shards, and these fit their parity")]
    [InlineData(
        2,
        "6 of 6 pgs were equal on 3 copies",
        "2 of 2 erasure-coded pgs had all shards, and these fit their parity"
    )]
    public void ShardsAreNeverCalledEqual(ulong coded, params string[] lines)
    {
        var report = new ProofReport
        {
            Verified = true,
            VerifiedPgs = 8,
            Copies = 3,
            CodedPgs = coded,
            VerifiedCodedPgs = coded,
        };
        Assert.Equal(lines, ProofText.LinesOf("bucket b", report).Skip(1).SkipLast(1).Select(line => line.Trim()));
    }
}
