using System.Runtime.InteropServices;

namespace Storage.Tests.Kit.Erasure;

/// <summary>The Reed–Solomon encoder of Intel's ISA-L (Debian's <c>libisal2</c>) with its own Cauchy matrix. Tests
/// compare our bytes with it, and a benchmark compares our rate.</summary>
internal sealed unsafe class IsaL
{
    public const string Library = "libisal.so.2";

    private readonly int _dataShards;
    private readonly byte[] _tables;
    private readonly delegate* unmanaged<int, int, int, byte*, nint*, nint*, void> _encode;

    /// <param name="dataShards">k.</param>
    /// <param name="parityShards">m.</param>
    /// <param name="function">The default chooses among the instruction sets of this processor.</param>
    public IsaL(int dataShards, int parityShards, string function = "ec_encode_data")
    {
        nint library = NativeLibrary.Load(Library);
        nint makeMatrix = NativeLibrary.GetExport(library, "gf_gen_cauchy1_matrix");
        nint makeTables = NativeLibrary.GetExport(library, "ec_init_tables");
        _encode = (delegate* unmanaged<int, int, int, byte*, nint*, nint*, void>)
            NativeLibrary.GetExport(library, function);
        _dataShards = dataShards;
        _tables = new byte[32 * dataShards * parityShards];
        Matrix = new byte[(dataShards + parityShards) * dataShards];
        fixed (byte* matrix = Matrix)
        fixed (byte* tables = _tables)
        {
            byte* parityRows = matrix + (dataShards * dataShards);
            ((delegate* unmanaged<byte*, int, int, void>)makeMatrix)(matrix, dataShards + parityShards, dataShards);
            ((delegate* unmanaged<int, int, byte*, byte*, void>)makeTables)(
                dataShards,
                parityShards,
                parityRows,
                tables
            );
        }
    }

    /// <summary>For each of the k + m shards in turn, the factors of all data shards.</summary>
    public byte[] Matrix { get; }

    /// <summary>Computes the parity shards.</summary>
    /// <param name="shards">Addresses of the k data shards, then of the m parity shards.</param>
    /// <param name="length">Bytes of each shard.</param>
    public void Encode(ReadOnlySpan<nint> shards, int length)
    {
        fixed (byte* tables = _tables)
        fixed (nint* data = shards)
        {
            _encode(length, _dataShards, shards.Length - _dataShards, tables, data, data + _dataShards);
        }
    }
}
