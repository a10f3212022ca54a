using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics;
using System.Runtime.Intrinsics.X86;

namespace Storage.Coding;

/// <summary>The sets of instructions with which <see cref="GaloisField"/> multiplies, the slowest first.</summary>
internal enum GaloisKernel
{
    Portable,
    Avx2,
    Avx512,
    Gfni256,
    Gfni512,
}

/// <summary>What <see cref="CombineLoop{TKernel, TVector}"/> needs of one set of instructions. Factors and operands are
/// pairs of vectors, because kernels that shuffle treat the low and the high nibbles apart. GFNI uses only the first of
/// each pair, and the compiler drops the second.</summary>
internal unsafe interface IGaloisKernel<TVector>
    where TVector : unmanaged
{
    /// <summary>One of <see cref="GaloisTables"/>, with a table for each factor.</summary>
    static abstract byte[] Tables { get; }

    /// <summary>Bytes of one factor's table.</summary>
    static abstract int TableBytes { get; }

    /// <summary>Loads a factor's table into every lane.</summary>
    static abstract (TVector Low, TVector High) LoadFactor(byte* table);

    /// <summary>Loads one vector of an input, with any alignment.</summary>
    static abstract (TVector Low, TVector High) LoadOperand(byte* input);

    /// <summary>Adds the product of a factor and an operand to a sum.</summary>
    static abstract TVector AddProduct(
        TVector sum,
        (TVector Low, TVector High) factor,
        (TVector Low, TVector High) operand
    );
}

/// <summary>One affine transformation for 64 bytes.</summary>
internal readonly unsafe struct Gfni512Kernel : IGaloisKernel<Vector512<byte>>
{
    public static byte[] Tables => GaloisTables.BitMatrices;

    public static int TableBytes => GaloisTables.BitMatrixBytes;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static (Vector512<byte> Low, Vector512<byte> High) LoadFactor(byte* table) =>
        (Vector512.Create(*(ulong*)table).AsByte(), default);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static (Vector512<byte> Low, Vector512<byte> High) LoadOperand(byte* input) =>
        (Vector512.Load(input), default);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Vector512<byte> AddProduct(
        Vector512<byte> sum,
        (Vector512<byte> Low, Vector512<byte> High) factor,
        (Vector512<byte> Low, Vector512<byte> High) operand
    ) => sum ^ Gfni.V512.GaloisFieldAffineTransform(operand.Low, factor.Low, 0);
}

/// <summary>One affine transformation for 32 bytes, for processors that have GFNI but no AVX-512.</summary>
internal readonly unsafe struct Gfni256Kernel : IGaloisKernel<Vector256<byte>>
{
    public static byte[] Tables => GaloisTables.BitMatrices;

    public static int TableBytes => GaloisTables.BitMatrixBytes;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static (Vector256<byte> Low, Vector256<byte> High) LoadFactor(byte* table) =>
        (Vector256.Create(*(ulong*)table).AsByte(), default);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static (Vector256<byte> Low, Vector256<byte> High) LoadOperand(byte* input) =>
        (Vector256.Load(input), default);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Vector256<byte> AddProduct(
        Vector256<byte> sum,
        (Vector256<byte> Low, Vector256<byte> High) factor,
        (Vector256<byte> Low, Vector256<byte> High) operand
    ) => sum ^ Gfni.V256.GaloisFieldAffineTransform(operand.Low, factor.Low, 0);
}

/// <summary>Two shuffles for 64 bytes.</summary>
internal readonly unsafe struct Avx512Kernel : IGaloisKernel<Vector512<byte>>
{
    public static byte[] Tables => GaloisTables.NibbleProducts;

    public static int TableBytes => GaloisTables.NibbleProductsBytes;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static (Vector512<byte> Low, Vector512<byte> High) LoadFactor(byte* table) =>
        (
            Avx512F.BroadcastVector128ToVector512((uint*)table).AsByte(),
            Avx512F.BroadcastVector128ToVector512((uint*)(table + 16)).AsByte()
        );

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static (Vector512<byte> Low, Vector512<byte> High) LoadOperand(byte* input)
    {
        Vector512<byte> bytes = Vector512.Load(input);
        Vector512<byte> mask = Vector512.Create((byte)15);
        return (bytes & mask, (bytes.AsUInt16() >>> 4).AsByte() & mask);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Vector512<byte> AddProduct(
        Vector512<byte> sum,
        (Vector512<byte> Low, Vector512<byte> High) factor,
        (Vector512<byte> Low, Vector512<byte> High) operand
    ) => sum ^ Avx512BW.Shuffle(factor.Low, operand.Low) ^ Avx512BW.Shuffle(factor.High, operand.High);
}

/// <summary>Two shuffles for 32 bytes.</summary>
internal readonly unsafe struct Avx2Kernel : IGaloisKernel<Vector256<byte>>
{
    public static byte[] Tables => GaloisTables.NibbleProducts;

    public static int TableBytes => GaloisTables.NibbleProductsBytes;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static (Vector256<byte> Low, Vector256<byte> High) LoadFactor(byte* table) =>
        (Avx2.BroadcastVector128ToVector256(table), Avx2.BroadcastVector128ToVector256(table + 16));

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static (Vector256<byte> Low, Vector256<byte> High) LoadOperand(byte* input)
    {
        Vector256<byte> bytes = Vector256.Load(input);
        Vector256<byte> mask = Vector256.Create((byte)15);
        return (bytes & mask, (bytes.AsUInt16() >>> 4).AsByte() & mask);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Vector256<byte> AddProduct(
        Vector256<byte> sum,
        (Vector256<byte> Low, Vector256<byte> High) factor,
        (Vector256<byte> Low, Vector256<byte> High) operand
    ) => sum ^ Avx2.Shuffle(factor.Low, operand.Low) ^ Avx2.Shuffle(factor.High, operand.High);
}

/// <summary>Two shuffles for 16 bytes on any processor: TBL on ARM, PSHUFB on x86.</summary>
internal readonly unsafe struct PortableKernel : IGaloisKernel<Vector128<byte>>
{
    public static byte[] Tables => GaloisTables.NibbleProducts;

    public static int TableBytes => GaloisTables.NibbleProductsBytes;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static (Vector128<byte> Low, Vector128<byte> High) LoadFactor(byte* table) =>
        (Vector128.Load(table), Vector128.Load(table + 16));

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static (Vector128<byte> Low, Vector128<byte> High) LoadOperand(byte* input)
    {
        Vector128<byte> bytes = Vector128.Load(input);
        Vector128<byte> mask = Vector128.Create((byte)15);
        return (bytes & mask, (bytes.AsUInt16() >>> 4).AsByte() & mask);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Vector128<byte> AddProduct(
        Vector128<byte> sum,
        (Vector128<byte> Low, Vector128<byte> High) factor,
        (Vector128<byte> Low, Vector128<byte> High) operand
    ) => sum ^ Vector128.ShuffleNative(factor.Low, operand.Low) ^ Vector128.ShuffleNative(factor.High, operand.High);
}
