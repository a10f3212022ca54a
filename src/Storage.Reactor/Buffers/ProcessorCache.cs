using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;

namespace Storage.Reactor;

/// <summary>Tells the processor what its caches should hold, where it can be told. Changes no result.</summary>
public static unsafe class ProcessorCache
{
    private const int Line = 64;

    /// <summary>Begins to fetch bytes that will be read soon, and does not wait for them.</summary>
    /// <param name="bytes">A few KiB at most.</param>
    public static void Prefetch(ReadOnlySpan<byte> bytes)
    {
        if (Sse.IsSupported)
        {
            // Not pinned: a wrong address does no harm.
            byte* start = (byte*)Unsafe.AsPointer(ref MemoryMarshal.GetReference(bytes));
            for (int at = 0; at < bytes.Length; at += Line)
            {
                Sse.Prefetch1(start + at);
            }
        }
    }

    /// <summary>Copies straight to memory. A usual store first takes its line away from the core that read it last,
    /// which is slow between cores that share no cache. Others see the bytes before any later store.</summary>
    internal static void CopyPast(byte* source, byte* target, int length)
    {
        int at = 0;
        if (Avx.IsSupported && length >= Line)
        {
            at = (int)(-(nint)target & (Line - 1));
            Buffer.MemoryCopy(source, target, at, at);
            for (; at <= length - Line; at += Line)
            {
                Avx.StoreAlignedNonTemporal(target + at, Avx.LoadVector256(source + at));
                Avx.StoreAlignedNonTemporal(target + at + (Line / 2), Avx.LoadVector256(source + at + (Line / 2)));
            }

            Sse.StoreFence();
        }

        Buffer.MemoryCopy(source + at, target + at, length - at, length - at);
    }
}
