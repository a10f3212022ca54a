using Storage.Cluster;

namespace Storage.ObjectStore;

/// <summary>A store that can keep pools' data compressed on its disk. What is read and written is the same either
/// way.</summary>
public interface ICompressingStore
{
    /// <summary>What compression does for each pool that has compressed data.</summary>
    IReadOnlyDictionary<long, CompressionFigures> Compression { get; }

    /// <summary>Chooses how large writes to a pool are stored from now on; what is there stays as it is.</summary>
    /// <param name="pool">The pool.</param>
    /// <param name="settings">The algorithm, or none, and when it is worth it.</param>
    /// <exception cref="ArgumentOutOfRangeException">The ratio or the level is none.</exception>
    void SetCompression(long pool, CompressionSettings settings);

    /// <summary>Reads the sound disk blocks of the compressed pieces in which some blocks of an object lie. Another
    /// store that has compressed the same data in the same way can mend its piece with them.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object, which need not exist.</param>
    /// <param name="blocks">Numbers of blocks; those that are not compressed are left out.</param>
    /// <returns>Each disk block once, with the first of the numbers that lies in its piece. Completes on the
    /// loop.</returns>
    Task<List<PackedBlock>> ReadPackedAsync(CollectionId collection, ObjectId id, IReadOnlyList<uint> blocks);

    /// <summary>Guesses a block of a compressed piece that cannot be read, on the assumption that each of its bad disk
    /// blocks has one flipped bit. About one in 100 000 other faults looks the same, so the caller has to check the
    /// result.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object, which need not exist.</param>
    /// <param name="block">The block's number.</param>
    /// <returns>Null if the block is not compressed, or the damage is of another kind. Completes on the loop.</returns>
    Task<byte[]?> GuessPackedAsync(CollectionId collection, ObjectId id, uint block);

    /// <summary>Writes over the bad disk blocks of an object's compressed pieces, where an offered one has the checksum
    /// that belongs there. So no content changes, and clones that share the piece are mended too.</summary>
    /// <param name="collection">The collection.</param>
    /// <param name="id">The object, which need not exist.</param>
    /// <param name="offered">What <see cref="ReadPackedAsync"/> has returned in any store.</param>
    /// <returns>How many disk blocks were written, durably. Completes on the loop.</returns>
    Task<int> MendPackedAsync(CollectionId collection, ObjectId id, IReadOnlyList<PackedBlock> offered);
}

/// <summary>A disk block of a compressed piece.</summary>
/// <param name="Block">The number of a block of the object that lies in the piece.</param>
/// <param name="Content">The 4 KiB as they are on the disk.</param>
public readonly record struct PackedBlock(uint Block, ReadOnlyMemory<byte> Content);

/// <summary>How large writes to a pool are stored.</summary>
/// <param name="Algorithm">The algorithm.</param>
/// <param name="RequiredRatio">The most that the compressed form may take of the plain one, above 0 to 1; one unit of 4
/// KiB is saved in any case.</param>
/// <param name="Level">Zstandard's level, 1 (fastest) to 19; LZ4 has none.</param>
public readonly record struct CompressionSettings(
    PoolCompression Algorithm,
    double RequiredRatio = PoolInfo.DefaultCompressionRatio,
    int Level = PoolInfo.DefaultCompressionLevel
)
{
    /// <summary>Plain.</summary>
    public static CompressionSettings None { get; } = new(PoolCompression.None);

    /// <summary>What a pool's settings say.</summary>
    /// <param name="pool">The pool.</param>
    public static CompressionSettings Of(PoolInfo pool) =>
        new(pool.Compression, pool.CompressionRequiredRatio, pool.CompressionLevel);
}

/// <summary>What compression does.</summary>
/// <param name="OriginalBytes">Data that lies compressed, as it was written; what clones share counts once.</param>
/// <param name="StoredBytes">What it takes on the disk.</param>
public readonly record struct CompressionFigures(long OriginalBytes, long StoredBytes);
