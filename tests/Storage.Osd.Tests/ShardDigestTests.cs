using Storage.Coding;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>The digests of a deep scrub stand for whole shards in the parity equations.</summary>
public sealed class ShardDigestTests
{
    private const int Block = 4096;

    [Fact]
    public void ADigestDoesNotDependOnHowAShardIsCutOrOnItsHoles()
    {
        byte[] shard = RandomBytes(1, (70 * Block) + 100);
        shard.AsSpan(3 * Block, 2 * Block).Clear();
        UInt128 whole = ShardDigest.Of(0, shard);
        Assert.Equal(
            whole,
            ShardDigest.Of(0, shard.AsSpan(0, 3 * Block)) ^ ShardDigest.Of(5 * Block, shard.AsSpan(5 * Block))
        );
        Assert.Equal(whole, ShardDigest.Of(0, [.. shard, .. new byte[2 * Block]]));
    }

    [Fact]
    public void MisplacedBlocksAndErrorsThatRepeatChangeTheDigest()
    {
        byte[] block = RandomBytes(2, Block);
        Assert.Distinct(Enumerable.Range(0, 600).Select(row => ShardDigest.Of((long)row * Block, block)));

        // The digest is linear, so two flipped bits cancel only if each one alone has the same digest.
        var seen = new HashSet<UInt128> { 0 };
        var flipped = new byte[Block];
        for (int at = 0; at < Block; at++)
        {
            flipped[at] = 1;
            Assert.True(seen.Add(ShardDigest.Of(0, flipped)));
            flipped[at] = 0;
        }
    }

    // Members of one PG may run different releases.
    [Fact]
    public void TheDigestIsTheSameInEveryRelease() =>
        Assert.Equal(
            "1e2e0995a1dcff176bb047bb3d8dd77a",
            $"{ShardDigest.Of(7 * Block, [.. Enumerable.Range(0, 3 * Block).Select(i => (byte)(i * i / 7))]):x32}"
        );

    [Theory]
    [InlineData(2, 1)]
    [InlineData(4, 2)]
    [InlineData(8, 3)]
    [InlineData(5, 4)]
    public void WrongShardsAreFoundAsFarAsTheCodeTellsAndNeverGuessed(int k, int m)
    {
        UInt128[] right = Encode(k, m);
        uint all = (1u << (k + m)) - 1;
        for (uint harmed = 0; harmed <= all; harmed++)
        {
            uint count = uint.PopCount(harmed);
            if (count > m)
            {
                continue;
            }

            UInt128[] digests =
            [
                .. right.Select(
                    (digest, i) =>
                        (harmed >> i & 1) == 0 ? digest : digest ^ ShardDigest.Of(0, RandomBytes(100 + i, 16))
                ),
            ];
            bool isLocated = new ParityCheck(k, digests).TryLocate(all, out uint wrong);
            Assert.Equal((count * 2 <= m, count * 2 <= m ? harmed : 0), (isLocated, wrong));
        }
    }

    private static UInt128[] Encode(int k, int m)
    {
        byte[][] data = [.. Enumerable.Range(0, k).Select(shard => RandomBytes(shard, 3 * Block))];
        var code = new ReedSolomon(k);
        return
        [
            .. Enumerable
                .Range(0, k + m)
                .Select(shard =>
                {
                    var bytes = new byte[3 * Block];
                    for (int source = 0; source < k; source++)
                    {
                        byte factor = code.Factor(shard, source);
                        for (int i = 0; i < bytes.Length; i++)
                        {
                            bytes[i] ^= GaloisField.Multiply(data[source][i], factor);
                        }
                    }

                    return ShardDigest.Of(0, bytes);
                }),
        ];
    }

    private static byte[] RandomBytes(int seed, int length)
    {
        var bytes = new byte[length];
        new Random(seed).NextBytes(bytes);
        return bytes;
    }
}
