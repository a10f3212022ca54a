using Storage.Block;
using Storage.Coding;

namespace Storage.Services;

/// <summary>What a user asks of a benchmark.</summary>
public sealed record BenchSettings
{
    /// <summary>Bytes of a volume's large reads and writes.</summary>
    public const int LargeBytes = 1 << 20;

    /// <summary>Bytes of a bucket's large objects.</summary>
    public const int LargeObjectBytes = 4 << 20;

    /// <summary>What <see cref="BlockSize"/> is a multiple of.</summary>
    public const int UnitBytes = 4096;

    /// <summary>The most <see cref="Depth"/>.</summary>
    public const int MostDepth = 256;

    /// <summary>The most <see cref="Jobs"/>.</summary>
    public const int MostJobs = 64;

    private const long SmallestSize = 64 << 20;
    private const long UsualSize = 1 << 30;

    // The benchmark keeps a byte in memory for each unit, so this takes 1 GiB.
    private const long MostBytes = 4L << 40;

    /// <summary>The pool of the scratch volumes.</summary>
    public string Pool { get; init; } = VolumeName.DefaultPool;

    /// <summary>The pool for the scratch bucket's data; null for the usual one.</summary>
    public string? BucketPool { get; init; }

    /// <summary>Whether volumes are measured.</summary>
    public bool HasVolumes { get; init; } = true;

    /// <summary>Whether a bucket is measured.</summary>
    public bool HasBucket { get; init; } = true;

    /// <summary>For how long each load is measured: a second to an hour.</summary>
    public TimeSpan Duration { get; init; } = TimeSpan.FromSeconds(4);

    /// <summary>Bytes of each job's volume, and of its large objects together; null to choose by the pools' room.
    /// </summary>
    public long? Size { get; init; }

    /// <summary>Bytes of a volume's random reads and writes: 4 KiB to 256 KiB.</summary>
    public long BlockSize { get; init; } = UnitBytes;

    /// <summary>Small requests that each job has under way. It has a quarter as many large ones.</summary>
    public int Depth { get; init; } = 32;

    /// <summary>Volumes that are loaded at once, each by a loop of its own; null to choose by the cores and OSDs.
    /// </summary>
    public int? Jobs { get; init; }

    /// <summary>Refuses numbers that are out of range.</summary>
    /// <exception cref="ServiceException">One is.</exception>
    public void Check()
    {
        Expect(Depth is >= 1 and <= MostDepth, $"--depth is {Depth}; it may be 1 to {MostDepth}.");
        Expect(Jobs is null or (>= 1 and <= MostJobs), $"--jobs is {Jobs}; it may be 1 to {MostJobs}.");
        Expect(Duration.TotalSeconds is >= 1 and <= 3600, "--seconds may be 1 to 3600, for each load.");

        // The smallest volume then has a block for each request of the greatest depth.
        Expect(
            BlockSize is >= UnitBytes and <= SmallestSize / MostDepth && BlockSize % UnitBytes == 0,
            "--block-size may be a multiple of 4KiB, up to 256KiB. Blocks of 1MiB are always measured too."
        );
        Expect(
            Size is null or (>= SmallestSize and <= MostBytes),
            "--size is that of each scratch volume, and may be 64MiB to 4TiB. --block-size sets that of a request."
        );
    }

    /// <summary>Chooses the number of jobs. One job keeps about three OSDs busy, and half of the cores are left for
    /// the kernel and for daemons on the same machine.</summary>
    internal int JobsFor(int cores, int osds) => Jobs ?? Math.Clamp(Math.Min(cores / 2, osds / 3), 1, 16);

    /// <summary>Chooses the bytes of each job. Unasked, a benchmark takes a quarter of a pool's room at most, and
    /// never more than half.</summary>
    /// <param name="jobs">The number of jobs.</param>
    /// <param name="pool">The pool with the least room.</param>
    /// <param name="room">Bytes that can still be written to it.</param>
    /// <exception cref="ServiceException">The room is too small.</exception>
    internal long SizeFor(int jobs, string pool, long room)
    {
        long size = Size ?? Math.Clamp(room / 4 / jobs, SmallestSize, UsualSize);
        size -= size % LargeObjectBytes;
        Expect(size * jobs <= MostBytes, "--size times --jobs may be 4TiB at most.");
        return size * jobs <= room / 2
            ? size
            : throw new ServiceException(
                ErrorCode.Full,
                $"pool {pool} has room for {Amount.Bytes(room)}, and the benchmark would write "
                    + $"{Amount.Bytes(size * jobs)}, which is more than half of that. "
                    + (size * jobs > SmallestSize ? "Lower --size or --jobs." : "Free space first; see 'storage df'.")
            );
    }

    private static void Expect(bool condition, string otherwise)
    {
        if (!condition)
        {
            throw new ServiceException(ErrorCode.Invalid, otherwise);
        }
    }
}

/// <summary>What was chosen for a benchmark that may run.</summary>
/// <param name="Jobs">See <see cref="BenchSettings.Jobs"/>.</param>
/// <param name="Size">See <see cref="BenchSettings.Size"/>; a multiple of 4 MiB.</param>
/// <param name="Pools">The pools that get its data: first that of the volumes, last that of the bucket.</param>
/// <param name="Uses">A sentence for each sign that others use the cluster.</param>
public sealed record BenchPlan(
    int Jobs,
    long Size,
    IReadOnlyList<Rpc.Admin.PoolInfo> Pools,
    IReadOnlyList<string> Uses
);
