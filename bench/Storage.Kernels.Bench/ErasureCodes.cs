using System.Globalization;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;
using BenchmarkDotNet.Attributes;
using Storage.Coding;
using Storage.Tests.Kit.Erasure;

namespace Storage.Kernels.Bench;

/// <summary>Encodes one stripe with each of our kernels and with ISA-L (Debian's <c>libisal2</c>). ISA-L gets its
/// tables ready-made; our time includes their set-up. The rate is k times the length, divided by the time.</summary>
[MemoryDiagnoser]
[MinColumn]
public unsafe class ErasureCodes
{
    private const string IsaLPrefix = "ec_encode_data";

    private int _dataShards;
    private nint[] _shards = [];
    private byte[] _matrix = [];
    private GaloisKernel _kernel;
    private IsaL? _isaL;

    /// <summary>ISA-L's own choice, its functions for narrower vectors, and the kernels that run here.</summary>
    public static IEnumerable<string> Encoders =>
        [
            IsaLPrefix,
            .. Avx2.IsSupported ? (string[])[IsaLPrefix + "_avx2", IsaLPrefix + "_sse"] : [],
            .. Enum.GetValues<GaloisKernel>().Where(GaloisField.IsSupported).Select(kernel => kernel.ToString()),
        ];

    /// <summary>k+m.</summary>
    [Params("4+2", "8+3")]
    public string Code { get; set; } = "";

    /// <summary>Bytes of each shard: a row, a unit, a large write.</summary>
    [Params(4096, 64 << 10, 1 << 20)]
    public int Length { get; set; }

    /// <summary>One of <see cref="Encoders"/>.</summary>
    [ParamsSource(nameof(Encoders))]
    public string Encoder { get; set; } = "";

    /// <summary>Fills the shards, which begin at pages as the OSD's buffers do.</summary>
    [GlobalSetup]
    public void Setup()
    {
        int[] counts = [.. Code.Split('+').Select(count => int.Parse(count, CultureInfo.InvariantCulture))];
        (int k, int m) = (counts[0], counts[1]);
        _dataShards = k;
        _matrix = [.. Enumerable.Range(0, m * k).Select(i => new ReedSolomon(k).Factor(k + (i / k), i % k))];
        _isaL = Enum.TryParse(Encoder, out _kernel) ? null : new IsaL(k, m, Encoder);

        byte* bytes = (byte*)NativeMemory.AlignedAlloc((nuint)((k + m) * Length), 4096);
        new Random(1).NextBytes(new Span<byte>(bytes, (k + m) * Length));
        nint first = (nint)bytes;
        _shards = [.. Enumerable.Range(0, k + m).Select(shard => first + (shard * Length))];
    }

    /// <summary>Frees the shards.</summary>
    [GlobalCleanup]
    public void Cleanup() => NativeMemory.AlignedFree((void*)_shards[0]);

    /// <summary>All parity shards from all data shards.</summary>
    [Benchmark]
    public void Encode()
    {
        if (_isaL is null)
        {
            GaloisField.CombineWith(
                _kernel,
                _matrix,
                _shards.AsSpan(0, _dataShards),
                _shards.AsSpan(_dataShards),
                Length
            );
        }
        else
        {
            _isaL.Encode(_shards, Length);
        }
    }
}
