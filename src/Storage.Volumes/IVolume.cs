using Storage.Block;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>
/// A disk, as those see it who serve it to guests: a <see cref="Volume"/>, or layers in front of one, each of which
/// does its own part and hands the rest on. To be used on the client's loop only.
/// </summary>
public interface IVolume
{
    /// <summary>What the volume's header said when it was last read.</summary>
    VolumeInfo Info { get; }

    /// <summary>Bytes.</summary>
    long Size { get; }

    /// <summary>Writes are refused with <see cref="ResultCode.NotPermitted"/>.</summary>
    bool IsReadOnly { get; }

    /// <summary>Requests wait because clients asked for more than they may: who has sent a lot is not to send more
    /// until something is answered.</summary>
    bool IsHoldingBack => false;

    /// <summary>Writes were acknowledged that are not durable before <see cref="FlushAsync"/> has succeeded.</summary>
    bool HasUnflushedWrites => false;

    /// <summary><see cref="ZeroAsync"/> frees space, however long the range, and does not write zeroes.</summary>
    bool ZeroesFast => true;

    /// <inheritdoc cref="Volume.ReadAsync(long, int, VolumeRead, CancellationToken)"/>
    ValueTask<ResultCode> ReadAsync(long offset, int length, VolumeRead into, CancellationToken cancellation = default);

    /// <inheritdoc cref="Volume.WriteAsync"/>
    ValueTask<ResultCode> WriteAsync(long offset, BufferSegment data, CancellationToken cancellation = default);

    /// <summary>Writes also where the pool is full or over its quota, from the disks' reserve. It is for what has to be
    /// written so that space can be freed. A layer that cannot pass this on writes as usual.</summary>
    /// <param name="offset">First byte, a multiple of 4096.</param>
    /// <param name="data">A multiple of 4096 bytes.</param>
    ValueTask<ResultCode> WriteFromReserveAsync(long offset, BufferSegment data) => WriteAsync(offset, data);

    /// <inheritdoc cref="Volume.ZeroAsync"/>
    ValueTask<ResultCode> ZeroAsync(
        long offset,
        long length,
        bool keepAllocated = false,
        CancellationToken cancellation = default
    );

    /// <inheritdoc cref="Volume.DiscardAsync"/>
    ValueTask<ResultCode> DiscardAsync(long offset, long length, CancellationToken cancellation = default);

    /// <summary>Says which parts of a range hold data, from its beginning on, and looks no further once there are
    /// enough of them.</summary>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    /// <param name="extents">Ranges are added to it if the outcome is Ok: they cover the range up to where the last one
    /// ends; neighbours differ in kind. Empty before.</param>
    /// <param name="most">The most ranges wanted, 1 and up.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The outcome.</returns>
    ValueTask<ResultCode> ListExtentsAsync(
        long offset,
        long length,
        List<VolumeExtent> extents,
        int most,
        CancellationToken cancellation = default
    );

    /// <summary>Says which parts of a range may have changed since a snapshot of the volume.</summary>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    /// <param name="since">The snapshot; older than the one that is open, if one is.</param>
    /// <param name="changes">Ranges are added to it if the outcome is Ok: they cover the range without gaps, and are
    /// "allocated" where something may have changed. Empty before.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The outcome; Invalid if the snapshot is gone, NotSupported if the layer cannot tell.</returns>
    ValueTask<ResultCode> ListChangesAsync(
        long offset,
        long length,
        VolumeSnapshot since,
        List<VolumeExtent> changes,
        CancellationToken cancellation = default
    ) => new(ResultCode.NotSupported);

    /// <summary>The memory that <see cref="ListExtentsAsync"/> may need until it is answered.</summary>
    /// <param name="length">Bytes that it is about.</param>
    /// <returns>Bytes.</returns>
    long MemoryForExtents(long length);

    /// <inheritdoc cref="Volume.FlushAsync"/>
    ValueTask<ResultCode> FlushAsync();
}
