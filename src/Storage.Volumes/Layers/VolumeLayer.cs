using Storage.Block;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>A layer that leaves addresses and content as they are: what it does not override goes to the volume
/// below.</summary>
/// <param name="below">The volume that it stands before.</param>
public abstract class VolumeLayer(IVolume below) : IVolume
{
    // What each request asks about is asked there at once, not from layer to layer.
    private readonly IVolume _base = below is VolumeLayer layer ? layer._base : below;

    /// <summary>The volume that it stands before.</summary>
    internal IVolume Below => below;

    /// <inheritdoc/>
    public VolumeInfo Info => _base.Info;

    /// <inheritdoc/>
    public long Size => _base.Size;

    /// <inheritdoc/>
    public bool IsReadOnly => _base.IsReadOnly;

    /// <inheritdoc/>
    public bool ZeroesFast => below.ZeroesFast;

    /// <inheritdoc/>
    public virtual bool IsHoldingBack => below.IsHoldingBack;

    /// <inheritdoc/>
    public virtual bool HasUnflushedWrites => below.HasUnflushedWrites;

    /// <inheritdoc/>
    public abstract ValueTask<ResultCode> ReadAsync(
        long offset,
        int length,
        VolumeRead into,
        CancellationToken cancellation = default
    );

    /// <inheritdoc/>
    public abstract ValueTask<ResultCode> WriteAsync(
        long offset,
        BufferSegment data,
        CancellationToken cancellation = default
    );

    /// <inheritdoc/>
    public abstract ValueTask<ResultCode> ZeroAsync(
        long offset,
        long length,
        bool keepAllocated = false,
        CancellationToken cancellation = default
    );

    /// <inheritdoc/>
    public abstract ValueTask<ResultCode> DiscardAsync(
        long offset,
        long length,
        CancellationToken cancellation = default
    );

    /// <inheritdoc/>
    public virtual ValueTask<ResultCode> ListExtentsAsync(
        long offset,
        long length,
        List<VolumeExtent> extents,
        int most,
        CancellationToken cancellation = default
    ) => below.ListExtentsAsync(offset, length, extents, most, cancellation);

    /// <inheritdoc/>
    public virtual ValueTask<ResultCode> ListChangesAsync(
        long offset,
        long length,
        VolumeSnapshot since,
        List<VolumeExtent> changes,
        CancellationToken cancellation = default
    ) => below.ListChangesAsync(offset, length, since, changes, cancellation);

    /// <inheritdoc/>
    public long MemoryForExtents(long length) => below.MemoryForExtents(length);

    /// <inheritdoc/>
    public virtual ValueTask<ResultCode> FlushAsync() => below.FlushAsync();
}
