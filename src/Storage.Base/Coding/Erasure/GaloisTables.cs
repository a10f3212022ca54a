namespace Storage.Coding;

/// <summary>The tables of <see cref="GaloisField"/>, about 10 KiB in all. They cover every factor, so a new matrix
/// needs no computation before it is applied.</summary>
internal static class GaloisTables
{
    /// <summary>Bytes that <see cref="NibbleProducts"/> has for each factor.</summary>
    public const int NibbleProductsBytes = 32;

    /// <summary>Bytes that <see cref="BitMatrices"/> has for each factor.</summary>
    public const int BitMatrixBytes = 8;

    private const int Polynomial = 0x11D;

    /// <summary>For each factor, its products with 0x00 to 0x0F, then with 0x00 to 0xF0 in steps of 0x10. A byte
    /// shuffle looks up a whole vector of nibbles in either half.</summary>
    public static byte[] NibbleProducts { get; } = MakeNibbleProducts();

    /// <summary>For each factor, the multiplication by it as a matrix of 8 by 8 bits, as GF2P8AFFINEQB takes it: byte
    /// 7 - i says which bits of the operand add up to bit i of the product. GFNI's own multiplication is of no use,
    /// because it has the polynomial of AES.</summary>
    public static byte[] BitMatrices { get; } = MakeBitMatrices();

    /// <summary>For each element but 0, its inverse.</summary>
    public static byte[] Inverses { get; } = MakeInverses();

    public static byte Multiply(byte factor, byte value)
    {
        int table = factor * NibbleProductsBytes;
        return (byte)(NibbleProducts[table + (value & 15)] ^ NibbleProducts[table + 16 + (value >> 4)]);
    }

    private static int Twice(int element) => (element << 1) ^ ((element >> 7) * Polynomial);

    private static byte[] MakeNibbleProducts()
    {
        var products = new byte[256 * NibbleProductsBytes];
        for (int factor = 0; factor < 256; factor++)
        {
            // Each bit of a nibble doubles the part of its table that is known.
            for (int bit = 0, product = factor; bit < 8; bit++, product = Twice(product))
            {
                int table = (factor * NibbleProductsBytes) + (bit / 4 * 16);
                int known = 1 << (bit % 4);
                for (int nibble = 0; nibble < known; nibble++)
                {
                    products[table + known + nibble] = (byte)(products[table + nibble] ^ product);
                }
            }
        }

        return products;
    }

    private static byte[] MakeBitMatrices()
    {
        var matrices = new byte[256 * BitMatrixBytes];
        for (int factor = 0; factor < 256; factor++)
        {
            for (int column = 0, product = factor; column < 8; column++, product = Twice(product))
            {
                for (int bit = 0; bit < 8; bit++)
                {
                    matrices[(factor * BitMatrixBytes) + 7 - bit] |= (byte)(((product >> bit) & 1) << column);
                }
            }
        }

        return matrices;
    }

    // The powers of 2 are all elements but 0, and 2^255 is 1.
    private static byte[] MakeInverses()
    {
        var powers = new byte[256];
        for (int exponent = 0, power = 1; exponent < 256; exponent++, power = Twice(power))
        {
            powers[exponent] = (byte)power;
        }

        var inverses = new byte[256];
        for (int exponent = 0; exponent < 255; exponent++)
        {
            inverses[powers[exponent]] = powers[255 - exponent];
        }

        return inverses;
    }
}
