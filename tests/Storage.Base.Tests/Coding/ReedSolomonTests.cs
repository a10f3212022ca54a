using System.Numerics;
using System.Security.Cryptography;
using FsCheck.Xunit;
using Storage.Tests.Kit.Erasure;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Coding.Tests;

public sealed class ReedSolomonTests
{
    private static IEnumerable<(int K, int M)> Codes =>
        Enumerable.Range(2, 15).SelectMany(k => Enumerable.Range(1, 4).Select(m => (k, m)));

    // Parity is on disks, so these bytes never change. ISA-L 2.30 computed them.
    [Theory]
    [InlineData(2, "0E4985A0161FFA0F")]
    [InlineData(4, "917FFD69465B312F 9804B0E470C310E1")]
    [InlineData(8, "018420D71BCD483C 39615463BC2CED46 C183122370AD41CA")]
    [InlineData(16, "35A11BD566C3EA14 FC6B3F0DF4B32281 84A987A0D13F8CB8 66B3BD7E60BBDBE2")]
    public void Parity_has_the_bytes_of_the_disk_format(int k, string expected)
    {
        string[] parities = expected.Split(' ');
        PinnedBytes[] shards = PinnedBytes.Many(k + parities.Length, 4096, new Random(1));
        for (int shard = 0; shard < k; shard++)
        {
            Repeated(SHA256.HashData([(byte)shard])[..8]).CopyTo(shards[shard].Bytes, 0);
        }

        Encode(k, shards);

        Assert.Equal(
            parities.Select(parity => Repeated(Convert.FromHexString(parity))),
            shards[k..].Select(shard => shard.Bytes)
        );

        static byte[] Repeated(byte[] word) => [.. Enumerable.Range(0, 4096).Select(i => word[i % word.Length])];
    }

    [FactWith(IsaL.Library)]
    public void Every_code_has_the_matrix_of_ISA_L_and_every_kernel_gives_its_parity()
    {
        var random = new Random(2);
        foreach ((int k, int m) in Codes)
        {
            var isaL = new IsaL(k, m);
            Assert.Equal(isaL.Matrix, Factors(k, 0, k + m));
            foreach (int length in (int[])[random.Next(1, 300), 4096, random.Next(4097, 9000)])
            {
                PinnedBytes[] shards = PinnedBytes.Many(k + m, length, random);
                nint[] addresses = Addresses(shards);
                isaL.Encode(addresses, length);
                foreach (GaloisKernel kernel in Enum.GetValues<GaloisKernel>().Where(GaloisField.IsSupported))
                {
                    PinnedBytes[] ours = PinnedBytes.Many(m, length, random);
                    GaloisField.CombineWith(kernel, Factors(k, k, m), addresses.AsSpan(0, k), Addresses(ours), length);
                    Assert.True(AreEqual(shards[k..], ours), $"{kernel} differs for {k}+{m} and {length} bytes.");
                }
            }
        }
    }

    [Property(MaxTest = 20)]
    public void Any_k_shards_in_any_order_give_any_shards_of_every_code(int seed, byte length)
    {
        var random = new Random(seed);
        foreach ((int k, int m) in Codes)
        {
            PinnedBytes[] shards = PinnedBytes.Many(k + m, (2 * length) + 1, random);
            Encode(k, shards);
            int[] order = [.. Enumerable.Range(0, k + m)];
            random.Shuffle(order);

            AssertDecodes(shards, order[..k], order[k..], random);
            AssertDecodes(shards, order[..k], random.GetItems(order, random.Next(1, 5)), random);
        }
    }

    // A code with fewer parity shards is a part of the one with four, so this covers it too.
    [Fact]
    public void No_loss_of_four_shards_defeats_a_code_with_four_parity_shards()
    {
        var random = new Random(3);
        for (int k = 2; k <= 16; k++)
        {
            PinnedBytes[] shards = PinnedBytes.Many(k + 4, 128, random);
            Encode(k, shards);
            int[] all = [.. Enumerable.Range(0, k + 4)];
            for (uint lost = 0; lost < 1 << all.Length; lost++)
            {
                if (BitOperations.PopCount(lost) == 4)
                {
                    int[] wanted = Among(all, lost);
                    AssertDecodes(shards, Among(all, ~lost), wanted, random);
                }
            }
        }

        static int[] Among(int[] shards, uint bits) => Array.FindAll(shards, shard => ((bits >> shard) & 1) != 0);
    }

    [Property]
    public bool Parity_that_is_updated_by_a_delta_equals_parity_that_is_encoded_anew(int seed)
    {
        var random = new Random(seed);
        int k = random.Next(2, 17);
        int changed = random.Next(k);
        PinnedBytes[] before = PinnedBytes.Many(k + 1, 4096, random);
        PinnedBytes[] after = [.. before[..k], new PinnedBytes(4096, random)];
        after[changed] = new PinnedBytes(4096, random);
        Encode(k, before);
        Encode(k, after);
        byte factor = new ReedSolomon(k).Factor(k, changed);
        PinnedBytes[] updated = PinnedBytes.Many(1, 4096, random);

        Combine([1, factor, factor], [before[k], before[changed], after[changed]], updated);

        return AreEqual(after[k..], updated);
    }

    private static void AssertDecodes(PinnedBytes[] shards, int[] sources, int[] wanted, Random random)
    {
        var matrix = new byte[wanted.Length * sources.Length];
        PinnedBytes[] decoded = PinnedBytes.Many(wanted.Length, shards[0].Bytes.Length, random);

        new ReedSolomon(sources.Length).Solve(sources, wanted, matrix);
        Combine(matrix, Array.ConvertAll(sources, shard => shards[shard]), decoded);

        if (!AreEqual(Array.ConvertAll(wanted, shard => shards[shard]), decoded))
        {
            Assert.Fail($"Shards {string.Join(',', sources)} do not give shards {string.Join(',', wanted)}.");
        }
    }

    private static void Encode(int k, PinnedBytes[] shards) =>
        Combine(Factors(k, k, shards.Length - k), shards[..k], shards[k..]);

    private static void Combine(byte[] matrix, PinnedBytes[] inputs, PinnedBytes[] outputs)
    {
        GaloisField.Combine(matrix, Addresses(inputs), Addresses(outputs), inputs[0].Bytes.Length);
        GC.KeepAlive(inputs);
        GC.KeepAlive(outputs);
    }

    private static byte[] Factors(int k, int firstShard, int shards) =>
        [.. Enumerable.Range(firstShard * k, shards * k).Select(i => new ReedSolomon(k).Factor(i / k, i % k))];

    private static nint[] Addresses(PinnedBytes[] buffers) => Array.ConvertAll(buffers, buffer => buffer.Address);

    private static bool AreEqual(PinnedBytes[] left, PinnedBytes[] right) =>
        left.Zip(right).All(pair => pair.First.Bytes.AsSpan().SequenceEqual(pair.Second.Bytes));
}
