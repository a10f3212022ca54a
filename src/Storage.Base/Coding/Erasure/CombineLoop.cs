using System.Runtime.CompilerServices;

namespace Storage.Coding;

/// <summary>The loop of <see cref="GaloisField.Combine"/>. It reads each input once and writes each output
/// once; the sums stay in registers. The runtime compiles it for each kernel and number of outputs in use.</summary>
internal static unsafe class CombineLoop<TKernel, TVector>
    where TKernel : struct, IGaloisKernel<TVector>
    where TVector : unmanaged
{
    // A step takes two vectors of each buffer, so a factor is loaded half as often. More would not fit the 16 registers
    // of AVX2.
    private static int StepBytes => 2 * sizeof(TVector);

    public static void Run(ReadOnlySpan<byte> matrix, ReadOnlySpan<nint> inputs, ReadOnlySpan<nint> outputs, int length)
    {
        switch (length < StepBytes ? 0 : outputs.Length)
        {
            case 1:
                RunVectors<One>(matrix, inputs, outputs, length);
                break;
            case 2:
                RunVectors<Two>(matrix, inputs, outputs, length);
                break;
            case 3:
                RunVectors<Three>(matrix, inputs, outputs, length);
                break;
            case 4:
                RunVectors<Four>(matrix, inputs, outputs, length);
                break;
            default:
                RunBytes(matrix, inputs, outputs, length);
                break;
        }
    }

    // Optimized at the first call: code that is compiled ahead of time cannot use these instructions, and the first
    // tier of the JIT would make a call of each of them.
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    [SkipLocalsInit]
    private static void RunVectors<TOutputs>(
        ReadOnlySpan<byte> matrix,
        ReadOnlySpan<nint> inputs,
        ReadOnlySpan<nint> outputs,
        int length
    )
        where TOutputs : struct, ICount
    {
        // The inputs that count and the tables of their factors, in the order in which a step needs them.
        byte** sources = stackalloc byte*[GaloisField.MostInputs];
        byte* tables = stackalloc byte[GaloisField.MostInputs * TOutputs.Count * TKernel.TableBytes];
        byte[] allTables = TKernel.Tables;
        int used = 0;
        for (int input = 0; input < inputs.Length; input++)
        {
            int anyFactor = 0;
            for (int output = 0; output < TOutputs.Count; output++)
            {
                byte factor = matrix[(output * inputs.Length) + input];
                anyFactor |= factor;
                ref byte table = ref tables[((used * TOutputs.Count) + output) * TKernel.TableBytes];
                Unsafe.CopyBlockUnaligned(
                    ref table,
                    ref allTables[factor * TKernel.TableBytes],
                    (uint)TKernel.TableBytes
                );
            }

            sources[used] = (byte*)inputs[input];
            used += anyFactor == 0 ? 0 : 1;
        }

        fixed (nint* targets = outputs)
        {
            Steps<TOutputs>(tables, sources, sources + used, (byte**)targets, length - StepBytes);
        }
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization | MethodImplOptions.NoInlining)]
    private static void Steps<TOutputs>(byte* tables, byte** sources, byte** sourcesEnd, byte** targets, nint last)
        where TOutputs : struct, ICount
    {
        // The last step ends where the buffers end, and may compute some bytes a second time.
        for (nint at = 0; ; at = Math.Min(at + StepBytes, last))
        {
            Sum first = default;
            Sum second = default;
            Sum third = default;
            Sum fourth = default;
            byte* table = tables;
            for (byte** source = sources; source < sourcesEnd; source++, table += TOutputs.Count * TKernel.TableBytes)
            {
                (TVector, TVector) front = TKernel.LoadOperand(*source + at);
                (TVector, TVector) back = TKernel.LoadOperand(*source + at + sizeof(TVector));
                first.Add(table, front, back);
                if (TOutputs.Count > 1)
                {
                    second.Add(table + TKernel.TableBytes, front, back);
                }

                if (TOutputs.Count > 2)
                {
                    third.Add(table + (2 * TKernel.TableBytes), front, back);
                }

                if (TOutputs.Count > 3)
                {
                    fourth.Add(table + (3 * TKernel.TableBytes), front, back);
                }
            }

            first.Store(targets[0] + at);
            if (TOutputs.Count > 1)
            {
                second.Store(targets[1] + at);
            }

            if (TOutputs.Count > 2)
            {
                third.Store(targets[2] + at);
            }

            if (TOutputs.Count > 3)
            {
                fourth.Store(targets[3] + at);
            }

            if (at == last)
            {
                return;
            }
        }
    }

    private static void RunBytes(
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
                byte factor = matrix[(output * inputs.Length) + input];
                for (int i = 0; i < length && factor != 0; i++)
                {
                    sum[i] ^= GaloisTables.Multiply(factor, ((byte*)inputs[input])[i]);
                }
            }
        }
    }

    /// <summary>One step's part of one output.</summary>
    private struct Sum
    {
        private TVector _front;
        private TVector _back;

        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        public void Add(byte* table, (TVector, TVector) front, (TVector, TVector) back)
        {
            (TVector, TVector) factor = TKernel.LoadFactor(table);
            _front = TKernel.AddProduct(_front, factor, front);
            _back = TKernel.AddProduct(_back, factor, back);
        }

        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        public readonly void Store(byte* target)
        {
            Unsafe.WriteUnaligned(target, _front);
            Unsafe.WriteUnaligned(target + sizeof(TVector), _back);
        }
    }

    /// <summary>A number as a type, which makes it a constant for the compiler.</summary>
    private interface ICount
    {
        static abstract int Count { get; }
    }

    private readonly struct One : ICount
    {
        public static int Count => 1;
    }

    private readonly struct Two : ICount
    {
        public static int Count => 2;
    }

    private readonly struct Three : ICount
    {
        public static int Count => 3;
    }

    private readonly struct Four : ICount
    {
        public static int Count => 4;
    }
}
