using Storage.Contracts;
using Xunit;

namespace Storage.Services.Tests;

public sealed class ProofTextTests
{
    [Fact]
    public void DamageIsToldAlsoWhenItWasRepaired()
    {
        var report = new ProofReport { Verified = true, VerifiedPgs = 8 };
        report.Damage.Add(new PgDamage { Pgid = "1.2", RepairedObjects = 3 });
        report.Damage.Add(new PgDamage { Pgid = "1.5", UnrepairedErrors = 1 });
        string text = string.Join('\n', ProofText.LinesOf("volume v", report));
        Assert.Contains("found and repaired: 3, in pg 1.2\n", text, StringComparison.Ordinal);
        Assert.Contains("'storage pg list-inconsistent 1.5'", text, StringComparison.Ordinal);
    }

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
