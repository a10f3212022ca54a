namespace Storage.Coding;

/// <summary>Arithmetic in GF(2^8) with the polynomial 0x11D.</summary>
public static class GaloisField
{
    private const int Polynomial = 0x11D;

    private static readonly byte[] s_products = MakeProducts();

    /// <summary>The product of two elements.</summary>
    public static byte Multiply(byte left, byte right) => s_products[(left << 8) | right];

    /// <summary>The element whose product with this one, which is not 0, is 1.</summary>
    public static byte Inverse(byte value) => (byte)s_products.AsSpan(value << 8, 256).IndexOf((byte)1);

    /// <summary>Makes each output a sum of multiples of the inputs, byte by byte. Allocates nothing.</summary>
    /// <param name="matrix">For each output in turn, the factors of all inputs.</param>
    /// <param name="inputs">Addresses of 1 to 64 buffers.</param>
    /// <param name="outputs">Addresses of 1 to 4 buffers, none of which overlaps an input.</param>
    /// <param name="length">Bytes of each buffer.</param>
    public static unsafe void Combine(
        ReadOnlySpan<byte> matrix,
        ReadOnlySpan<nint> inputs,
        ReadOnlySpan<nint> outputs,
        int length
    )
    {
        for (int output = 0; output < outputs.Length; output++)
        {
            var sum = new Span<byte>((void*)outputs[output], length);
            sum.Clear();
            for (int input = 0; input < inputs.Length; input++)
            {
                int row = matrix[(output * inputs.Length) + input] << 8;
                for (int i = 0; i < length; i++)
                {
                    sum[i] ^= s_products[row | ((byte*)inputs[input])[i]];
                }
            }
        }
    }

    private static byte[] MakeProducts()
    {
        var products = new byte[1 << 16];
        for (int i = 0; i < products.Length; i++)
        {
            for (int left = i >> 8, right = i & 255; right > 0; right >>= 1)
            {
                products[i] ^= (byte)((right & 1) * left);
                left = (left << 1) ^ ((left >> 7) * Polynomial);
            }
        }

        return products;
    }
}
