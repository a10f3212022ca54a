using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Coding.Tests;

public sealed class GaloisFieldTests
{
    private const int Margin = 64;

    /// <summary>The kernels that this processor can run.</summary>
    public static TheoryData<string> Kernels =>
        [.. Enum.GetValues<GaloisKernel>().Where(GaloisField.IsSupported).Select(kernel => kernel.ToString())];

    [Fact]
    public void Products_are_those_of_polynomials_modulo_0x11D()
    {
        for (int i = 0; i < 1 << 16; i++)
        {
            Assert.True(Product((byte)(i >> 8), (byte)i) == GaloisField.Multiply((byte)(i >> 8), (byte)i));
        }
    }

    [Fact]
    public void Every_element_but_zero_has_an_inverse()
    {
        for (int value = 1; value < 256; value++)
        {
            Assert.Equal(1, Product((byte)value, GaloisField.Inverse((byte)value)));
        }
    }

    [Theory]
    [MemberData(nameof(Kernels))]
    public void A_kernel_multiplies_every_byte_by_every_factor(string name)
    {
        GaloisKernel kernel = Enum.Parse<GaloisKernel>(name);
        var input = new PinnedBytes(256, new Random(1));
        var output = new PinnedBytes(256, new Random(2));
        byte[] values = [.. Enumerable.Range(0, 256).Select(value => (byte)value)];
        values.CopyTo(input.Bytes);
        foreach (byte factor in values)
        {
            GaloisField.CombineWith(kernel, [factor], [input.Address], [output.Address], 256);
            Assert.Equal(values.Select(value => Product(factor, value)).ToArray(), output.Bytes);
        }

        GC.KeepAlive(input);
    }

    // Every kernel gets the same cases and must give the reference's bytes, so they all agree with each other.
    [Theory]
    [MemberData(nameof(Kernels))]
    public void A_kernel_gives_the_sums_at_any_length_and_alignment_and_writes_nothing_else(string name)
    {
        GaloisKernel kernel = Enum.Parse<GaloisKernel>(name);
        var random = new Random(3);
        for (int outputs = 1; outputs <= GaloisField.MostOutputs; outputs++)
        {
            for (int length = 0; length <= 260; length++)
            {
                AssertSums(kernel, random.Next(1, 4), outputs, length, random);
            }

            foreach (int inputs in (int[])[0, 16, 36, GaloisField.MostInputs])
            {
                AssertSums(kernel, inputs, outputs, random.Next(1, 600), random);
            }

            AssertSums(kernel, 4, outputs, 4096, random);
            AssertSums(kernel, 2, outputs, 4099, random);
        }
    }

    [Theory]
    [InlineData(5)]
    [InlineData(4096)]
    public void An_input_whose_factors_are_all_zero_is_not_read(int length)
    {
        var input = new PinnedBytes(length, new Random(4));
        var copy = new PinnedBytes(length, new Random(5));
        var zeroes = new PinnedBytes(length, new Random(6));

        GaloisField.Combine([0, 1, 0, 0, 0, 0], [0, input.Address, 0], [copy.Address, zeroes.Address], length);

        Assert.Equal(input.Bytes, copy.Bytes);
        Assert.Equal(new byte[length], zeroes.Bytes);
    }

    [Fact]
    public void Solving_and_combining_allocate_nothing()
    {
        PinnedBytes[] shards = PinnedBytes.Many(6, 4096, new Random(7));
        nint[] addresses = [.. shards.Select(shard => shard.Address)];
        int[] numbers = [1, 3, 4, 5, 0, 2];
        var matrix = new byte[8];
        Allocations.AssertNone(() =>
        {
            new ReedSolomon(4).Solve(numbers.AsSpan(0, 4), numbers.AsSpan(4), matrix);
            GaloisField.Combine(matrix, addresses.AsSpan(0, 4), addresses.AsSpan(4), 4096);
        });
        GC.KeepAlive(shards);
    }

    private static void AssertSums(GaloisKernel kernel, int inputCount, int outputCount, int length, Random random)
    {
        PinnedBytes[] buffers = PinnedBytes.Many(inputCount + outputCount, length + (3 * Margin), random);
        int[] starts = [.. buffers.Select(_ => Margin + random.Next(Margin))];
        nint[] addresses = [.. buffers.Select((buffer, i) => buffer.Address + starts[i])];
        byte[] matrix =
        [
            .. Enumerable
                .Range(0, inputCount * outputCount)
                .Select(_ => (byte)random.Next(random.Next(3) == 0 ? 2 : 256)),
        ];
        byte[][] expected = [.. buffers.Select(buffer => buffer.Bytes.ToArray())];
        for (int output = 0; output < outputCount; output++)
        {
            for (int i = 0; i < length; i++)
            {
                byte sum = 0;
                for (int input = 0; input < inputCount; input++)
                {
                    sum ^= Product(matrix[(output * inputCount) + input], expected[input][starts[input] + i]);
                }

                expected[inputCount + output][starts[inputCount + output] + i] = sum;
            }
        }

        GaloisField.CombineWith(kernel, matrix, addresses.AsSpan(0, inputCount), addresses.AsSpan(inputCount), length);

        for (int i = 0; i < buffers.Length; i++)
        {
            Assert.True(
                expected[i].AsSpan().SequenceEqual(buffers[i].Bytes),
                $"Buffer {i} differs, with {inputCount} inputs and {outputCount} outputs of {length} bytes."
            );
        }
    }

    // Long multiplication, without any table.
    private static byte Product(byte left, byte right)
    {
        int product = 0;
        for (int bit = 7; bit >= 0; bit--)
        {
            product = (product << 1) ^ ((product >> 7) * 0x11D) ^ (((right >> bit) & 1) * left);
        }

        return (byte)product;
    }
}
