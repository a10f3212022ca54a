using System.Diagnostics.CodeAnalysis;
using Storage.Client;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Volumes;
using Storage.Wire;

namespace Storage.Block;

// Block status.
public sealed partial class Volume
{
    /// <summary>Says which parts of a range hold data.</summary>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    /// <param name="extents">Ranges are added to it if the outcome is Ok: they cover the range without gaps, neighbours
    /// differ in kind.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The outcome.</returns>
    public ValueTask<ResultCode> ListExtentsAsync(
        long offset,
        long length,
        List<VolumeExtent> extents,
        CancellationToken cancellation = default
    ) => Start(RequestKind.Extents, offset, length, default, null, extents, cancellation, int.MaxValue);

    ValueTask<ResultCode> IVolume.ListExtentsAsync(
        long offset,
        long length,
        List<VolumeExtent> extents,
        int most,
        CancellationToken cancellation
    )
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(most);
        return Start(RequestKind.Extents, offset, length, default, null, extents, cancellation, most);
    }

    // Where every other block is written, each object has a range for every 8 KiB.
    long IVolume.MemoryForExtents(long length)
    {
        const int MemoryPerRange = 64; // in the OSD's answer, the object's list and the volume's
        long objects = Math.Min(VolumeRequest.MostPartsUnderWay, ((length - 1) >> Info.ObjectOrder) + 2);
        return objects * ((1L << Info.ObjectOrder) / 8192 * MemoryPerRange);
    }

    ValueTask<ResultCode> IVolume.ListChangesAsync(
        long offset,
        long length,
        VolumeSnapshot since,
        List<VolumeExtent> changes,
        CancellationToken cancellation
    ) => ListChangesAsync(offset, length, since, changes, cancellation);

    /// <summary>Says which parts of a range may have changed since a snapshot of the volume.</summary>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    /// <param name="since">The snapshot; older than the one that is open, if one is.</param>
    /// <param name="changes">Ranges are added to it if the outcome is Ok: they cover the range without gaps, and are
    /// "allocated" where something may have changed. Empty before.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The outcome; Invalid if the snapshot is gone.</returns>
    [Experimental(NoPromise.Id)]
    public async ValueTask<ResultCode> ListChangesAsync(
        long offset,
        long length,
        VolumeSnapshot since,
        List<VolumeExtent> changes,
        CancellationToken cancellation = default
    )
    {
        ResultCode result = await Start(
            RequestKind.Extents,
            offset,
            length,
            default,
            null,
            changes,
            cancellation,
            int.MaxValue,
            since.Id
        );

        // What was cut off in between, and has grown again, is the parent's no more.
        long overlap = Info.Parent?.Overlap ?? 0;
        long from = Math.Max(offset, Math.Min(overlap, since.ParentOverlap)),
            to = Math.Min(offset + length, Math.Max(overlap, since.ParentOverlap));
        if (result == ResultCode.Ok && from < to)
        {
            VolumeExtent[] found = [.. changes];
            changes.Clear();
            foreach (VolumeExtent extent in found)
            {
                long end = extent.Offset + extent.Length;
                long first = Math.Clamp(from, extent.Offset, end),
                    last = Math.Clamp(to, extent.Offset, end);
                VolumeRequest.Append(changes, extent.Offset, first, extent.IsAllocated);
                VolumeRequest.Append(changes, first, last, true);
                VolumeRequest.Append(changes, last, end, extent.IsAllocated);
            }
        }

        return result;
    }

    private ValueTask<ResultCode> StartExtents(VolumeRequest request, long length, int most, ulong since)
    {
        ValueTask<ResultCode> task = request.Task;
        ValueTask<ObjectIndexes?> present = length > Info.ObjectSize ? ReadMapAsync(request, since) : default;
        if (present.IsCompletedSuccessfully)
        {
            request.FindExtents(most, present.Result, since);
        }
        else
        {
            Failures.Watch(LaterAsync(present.AsTask()));
        }

        return task;

        // What it waits for throws nothing.
        async Task LaterAsync(Task<ObjectIndexes?> known) => request.FindExtents(most, await known, since);
    }

    /// <summary>Finds the data objects that a request is about, by the object map.</summary>
    /// <param name="request">The request.</param>
    /// <param name="since">A snapshot after which they may have changed; 0 for those that may exist.</param>
    /// <returns>The objects; null if that is not known, and all have to be asked. Throws nothing.</returns>
    internal async ValueTask<ObjectIndexes?> ReadMapAsync(VolumeRequest request, ulong since)
    {
        try
        {
            return await ReadMapAsync(
                request.Offset >> Info.ObjectOrder,
                ((request.End - 1) >> Info.ObjectOrder) + 1,
                since
            );
        }
        catch (Exception exception)
            when (exception
                    is VolumeException
                        or ObjectOperationException
                        or OperationCanceledException
                        or ObjectDisposedException
                        or MalformedDataException
            )
        {
            return null; // the objects themselves meet the same trouble, and tell
        }
    }

    /// <summary>Finds the data objects that may exist, or may have changed since a snapshot, by the object
    /// map.</summary>
    /// <param name="first">The first object of interest.</param>
    /// <param name="end">Where interest ends; not part of it.</param>
    /// <param name="since">The snapshot; 0 for what may exist.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The objects; null if there is no map yet, or it cannot be read.</returns>
    internal async ValueTask<ObjectIndexes?> ReadMapAsync(
        long first,
        long end,
        ulong since = 0,
        CancellationToken cancellation = default
    )
    {
        while (Info.Map == ObjectMapState.Whole)
        {
            var found = new ObjectIndexes();
            OperationContext context = ContextOfMap with { Use = DataUsage.Background };
            ResultCode result = await ObjectMap.ReadAsync(
                _client,
                Info,
                first,
                end,
                since,
                context,
                found,
                cancellation
            );
            if (result != ResultCode.StaleSnapshots)
            {
                return result == ResultCode.Ok ? found : null;
            }

            await LearnAsync(context.Snapshots!.Barrier);
        }

        return null;
    }
}
