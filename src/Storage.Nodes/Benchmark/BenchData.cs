using System.Buffers.Binary;
using Storage.Services;

namespace Storage.Nodes.Benchmark;

/// <summary>The data that a benchmark writes and expects back: stretches of one array of random bytes, which cannot be
/// compressed. Immutable.</summary>
internal sealed class BenchData
{
    private const int Unit = BenchSettings.UnitBytes;
    private const int StartBits = 23;

    private readonly byte[] _bytes = new byte[(1 << StartBits) + BenchSettings.LargeObjectBytes];

    public BenchData(Random random) => random.NextBytes(_bytes);

    /// <summary>The content of the object with a number.</summary>
    public ReadOnlyMemory<byte> OfObject(long number, int length) => _bytes.AsMemory(StartOf(number), length);

    /// <summary>Fills a unit of a volume. It begins with its stamp, so a unit of another place or age never passes.
    /// </summary>
    public void Fill(Span<byte> unit, long stamp)
    {
        _bytes.AsSpan(StartOf(stamp), Unit).CopyTo(unit);
        BinaryPrimitives.WriteInt64LittleEndian(unit, stamp);
    }

    /// <summary>Whether a unit is what <see cref="Fill"/> makes of a stamp.</summary>
    public bool Matches(ReadOnlySpan<byte> unit, long stamp) =>
        BinaryPrimitives.ReadInt64LittleEndian(unit) == stamp
        && unit[sizeof(long)..].SequenceEqual(_bytes.AsSpan(StartOf(stamp), Unit)[sizeof(long)..]);

    // Fibonacci hashing: neighbouring numbers begin far apart.
    private static int StartOf(long number) => (int)(unchecked((ulong)number * 0x9E3779B97F4A7C15) >> (64 - StartBits));
}
