using System.Buffers.Binary;
using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Client;

/// <summary>How an operation relates to snapshots, and how it is to be treated. The default is the live object and no
/// snapshots.</summary>
/// <param name="Snapshots">For writes: the snapshots that exist; the first write after one preserves what was. Null for
/// none. For reads: refuses the read, as it does a write, if snapshots were taken or removed since the list was
/// read.</param>
/// <param name="ReadSnapshot">For reads: the snapshot to read, or null for the live object.</param>
/// <param name="EvenIfFull">Do it even where disks are full or the pool is at its quota. For operations that free
/// space, and for what such a deletion has to write down in the same go or to prepare it: omap entries, attributes, a
/// lock, small data. Never for what a user wants stored: data comes from a reserve of 2 % of each disk, and once that
/// is gone it is refused with <see cref="Messaging.ResultCode.NoSpace"/> like any other, also for those who need it to
/// delete. Omap entries and attributes, which lie elsewhere, are taken all the same.</param>
/// <param name="LockOwner">In whose name it is done, if it rests on a lock; else 0. Once this number is on the
/// blocklist the operation is refused with <see cref="Messaging.ResultCode.Blocklisted"/>, which then says nothing
/// about the client itself.</param>
public readonly record struct OperationContext(
    SnapshotContext? Snapshots = null,
    ulong? ReadSnapshot = null,
    bool EvenIfFull = false,
    ulong LockOwner = 0
)
{
    /// <summary>What the operation says about how its object is used; tiers and caches go by it.</summary>
    [Experimental(NoPromise.Id)]
    public DataUsage Use { get; init; }

    /// <summary>The write does no harm if it is carried out again at any later time, so a late repetition never
    /// ends it with <see cref="ResultCode.InDoubt"/>. That holds if nobody else can write the object without fencing
    /// this writer, and for a guarded write whose sender reads the object again when the guard fails.</summary>
    [Experimental(NoPromise.Id)]
    public bool IsRepeatable { get; init; }

    /// <summary>For the mover of an OSD: the tier to send to, and the stay there that it means. The client then follows
    /// no redirection. OSDs refuse it to everybody else.</summary>
    [Experimental(NoPromise.Id)]
    public ObjectPlace? MoverPlace { get; init; }

    /// <summary>For reads: learns when the object may have changed since.</summary>
    [Experimental(NoPromise.Id)]
    public ObjectWatch? Watch { get; init; }
}

/// <summary>What an operation says about how its object is used.</summary>
[Experimental(NoPromise.Id)]
public enum DataUsage : byte
{
    /// <summary>Somebody waits for it, and may come back: it counts for the object's heat.</summary>
    Normal,

    /// <summary>Work such as a backup, a mirror or a scan. It leaves no heat and fills no cache.</summary>
    Background,

    /// <summary>Part of a long sequential write. It leaves no heat, and an object that it creates starts in the slow
    /// tier.</summary>
    Stream,
}

/// <summary>The snapshots of what is written to. Immutable, made once and used by many writes.</summary>
public sealed class SnapshotContext
{
    private readonly byte[] _packed;

    /// <summary>Creates a context.</summary>
    /// <param name="barrier">The pool's <see cref="PoolInfo.SnapshotBarrier"/> in a map that was known before the list
    /// of snapshots was read: no snapshot that was published up to then is left out. OSDs refuse the write with
    /// <see cref="Messaging.ResultCode.StaleSnapshots"/> once the barrier has moved on for the object
    /// (<see cref="PoolInfo.BarrierOf(string)"/>).</param>
    /// <param name="newestFirst">The snapshots that exist, descending.</param>
    /// <exception cref="ArgumentException">The ids are not in descending order, or one is 0 or above the
    /// largest.</exception>
    public SnapshotContext(ulong barrier, params ReadOnlySpan<ulong> newestFirst)
    {
        Barrier = barrier;
        _packed = new byte[newestFirst.Length * 8];
        ulong before = SnapshotIntervals.LargestId + 1;
        for (int i = 0; i < newestFirst.Length; i++)
        {
            if (newestFirst[i] >= before || newestFirst[i] == 0)
            {
                throw new ArgumentException(
                    $"snapshot {newestFirst[i]} at index {i} does not descend below {before}",
                    nameof(newestFirst)
                );
            }

            before = newestFirst[i];
            BinaryPrimitives.WriteUInt64LittleEndian(_packed.AsSpan(i * 8), before);
        }
    }

    private SnapshotContext(byte[] packed, ulong barrier) => (_packed, Barrier) = (packed, barrier);

    /// <summary>The pool's barrier up to which the list is whole.</summary>
    public ulong Barrier { get; }

    /// <summary>Number of snapshots.</summary>
    public int Count => _packed.Length / 8;

    /// <summary>The existing snapshots, newest first, as the wire wants them.</summary>
    public ReadOnlySpan<byte> Packed => _packed;

    /// <summary>One of the snapshots.</summary>
    /// <param name="index">From 0, the newest, up to <see cref="Count"/>.</param>
    /// <returns>Its id.</returns>
    public ulong this[int index] => BinaryPrimitives.ReadUInt64LittleEndian(_packed.AsSpan(index * 8, 8));

    /// <summary>The same snapshots, known to be all up to a later barrier.</summary>
    [Experimental(NoPromise.Id)]
    public SnapshotContext At(ulong barrier) => new(_packed, barrier);
}
