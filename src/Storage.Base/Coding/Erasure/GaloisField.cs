using System.Runtime.Intrinsics;
using System.Runtime.Intrinsics.X86;
using Storage.Invariants;

namespace Storage.Coding;

/// <summary>Arithmetic in GF(2^8) with the polynomial 0x11D.</summary>
public static class GaloisField
{
    /// <summary>The most inputs of one call of <see cref="Combine"/>.</summary>
    public const int MostInputs = 64;

    /// <summary>The most outputs of one call of <see cref="Combine"/>.</summary>
    public const int MostOutputs = 4;

    private static readonly GaloisKernel s_fastest =
        IsSupported(GaloisKernel.Gfni512) ? GaloisKernel.Gfni512
        : IsSupported(GaloisKernel.Gfni256) ? GaloisKernel.Gfni256
        : IsSupported(GaloisKernel.Avx512) ? GaloisKernel.Avx512
        : IsSupported(GaloisKernel.Avx2) ? GaloisKernel.Avx2
        : GaloisKernel.Portable;

    /// <summary>The product of two elements.</summary>
    public static byte Multiply(byte left, byte right) => GaloisTables.Multiply(left, right);

    /// <summary>The element whose product with this one, which is not 0, is 1.</summary>
    public static byte Inverse(byte value)
    {
        Invariant.Holds(value != 0);
        return GaloisTables.Inverses[value];
    }

    /// <summary>Makes each output a sum of multiples of the inputs, byte by byte. Allocates nothing.</summary>
    /// <param name="matrix">For each output in turn, the factors of all inputs. An input whose factors are all 0 is
    /// not read.</param>
    /// <param name="inputs">Addresses of up to <see cref="MostInputs"/> buffers, with any alignment.</param>
    /// <param name="outputs">Addresses of up to <see cref="MostOutputs"/> buffers, with any alignment. None of them
    /// overlaps an input or another output.</param>
    /// <param name="length">Bytes of each buffer.</param>
    public static void Combine(
        ReadOnlySpan<byte> matrix,
        ReadOnlySpan<nint> inputs,
        ReadOnlySpan<nint> outputs,
        int length
    ) => CombineWith(s_fastest, matrix, inputs, outputs, length);

    /// <summary>Whether this processor has the instructions of a kernel.</summary>
    internal static bool IsSupported(GaloisKernel kernel) =>
        kernel switch
        {
            GaloisKernel.Gfni512 => Gfni.V512.IsSupported && Avx512BW.IsSupported,
            GaloisKernel.Gfni256 => Gfni.V256.IsSupported && Avx2.IsSupported,
            GaloisKernel.Avx512 => Avx512BW.IsSupported,
            GaloisKernel.Avx2 => Avx2.IsSupported,
            _ => true,
        };

    /// <summary>Combines with a given kernel, so that tests and benchmarks reach the slower ones too.</summary>
    internal static void CombineWith(
        GaloisKernel kernel,
        ReadOnlySpan<byte> matrix,
        ReadOnlySpan<nint> inputs,
        ReadOnlySpan<nint> outputs,
        int length
    )
    {
        Invariant.Holds(inputs.Length <= MostInputs);
        Invariant.Holds(outputs.Length <= MostOutputs);
        Invariant.Holds(matrix.Length >= inputs.Length * outputs.Length);
        Invariant.Holds(length >= 0);
        switch (kernel)
        {
            case GaloisKernel.Gfni512:
                CombineLoop<Gfni512Kernel, Vector512<byte>>.Run(matrix, inputs, outputs, length);
                break;
            case GaloisKernel.Gfni256:
                CombineLoop<Gfni256Kernel, Vector256<byte>>.Run(matrix, inputs, outputs, length);
                break;
            case GaloisKernel.Avx512:
                CombineLoop<Avx512Kernel, Vector512<byte>>.Run(matrix, inputs, outputs, length);
                break;
            case GaloisKernel.Avx2:
                CombineLoop<Avx2Kernel, Vector256<byte>>.Run(matrix, inputs, outputs, length);
                break;
            default:
                CombineLoop<PortableKernel, Vector128<byte>>.Run(matrix, inputs, outputs, length);
                break;
        }
    }
}
