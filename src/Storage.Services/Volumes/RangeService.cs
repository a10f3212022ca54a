using System.Runtime.CompilerServices;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Messaging;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Streams the ranges of a volume that hold data, or that have changed since a snapshot. It reads no data, so
/// it needs no key.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class RangeService(ServiceContext context)
{
    private const int MostInBatch = 4096;

    // A caller that is cut off in a large hole can go on from the last of these steps.
    private const long LongestSilenceBytes = 64L << 30;

    /// <summary>Streams the ranges that hold data, with those that a clone shares with its parent.</summary>
    /// <exception cref="VolumeException">There is no such volume or snapshot, or it was removed meanwhile.</exception>
    public IAsyncEnumerable<RangeBatch> ListAllocatedAsync(
        ListAllocatedRangesRequest request,
        Caller caller,
        CancellationToken cancellation
    ) => ListAsync(request.Volume, null, request.Offset, caller, cancellation);

    /// <summary>Streams the ranges that were written or discarded since an older snapshot.</summary>
    /// <exception cref="VolumeException">There is no such volume or snapshot, or it was removed meanwhile.</exception>
    public IAsyncEnumerable<RangeBatch> ListChangedAsync(
        ListChangedRangesRequest request,
        Caller caller,
        CancellationToken cancellation
    ) => ListAsync(request.Volume, request.Since, request.Offset, caller, cancellation);

    private static VolumeSnapshot FindOlder(VolumeInfo info, string since)
    {
        if (!VolumeName.IsValidPart(since))
        {
            throw new ServiceException(ErrorCode.Invalid, "since needs a snapshot's name, without the volume's");
        }

        VolumeSnapshot older = SnapshotViews.AtSnapshot(info, since).Snapshot!;
        return older.Id >= info.Snapshot?.Id
            ? throw new ServiceException(ErrorCode.Invalid, $"snapshot {since} is not older than {info.Snapshot!.Name}")
            : older;
    }

    private static void Append(List<ByteRange> ranges, long offset, long length)
    {
        if (ranges is [.., var last] && last.Offset + last.Length == offset)
        {
            last.Length += length;
        }
        else
        {
            ranges.Add(new ByteRange { Offset = offset, Length = length });
        }
    }

    private async IAsyncEnumerable<RangeBatch> ListAsync(
        string text,
        string? since,
        long offset,
        Caller caller,
        [EnumeratorCancellation] CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, text, Access.Read, cancellation);
        Block.Volume volume = await OpenAsync(name, cancellation);
        VolumeInfo info = volume.Info;
        VolumeSnapshot? older = since is null ? null : FindOlder(info, since);
        long size = info.UsableSize;
        if (offset < 0 || offset > size)
        {
            throw new ServiceException(ErrorCode.Invalid, $"offset {offset} is outside 0 to {size}");
        }

        long reported = offset;
        do
        {
            long length = Math.Min(VolumePieces.LookedAtOnce, size - offset);
            List<ByteRange> ranges = length == 0 ? [] : await ReadAsync(volume, older, offset, length, cancellation);
            offset += length;
            if (ranges.Count == 0 && offset < size && offset - reported < LongestSilenceBytes)
            {
                continue;
            }

            await context.Rights.RequireAsync(caller, name.Pool, name.Namespace, Access.Read, cancellation);
            await ExpectStillThereAsync(info, older, cancellation);
            for (int first = 0; first == 0 || first < ranges.Count; first += MostInBatch)
            {
                int end = Math.Min(first + MostInBatch, ranges.Count);
                yield return new RangeBatch
                {
                    Ranges = { ranges[first..end] },
                    NextOffset = end < ranges.Count ? ranges[end].Offset : offset,
                    Size = size,
                };
            }

            reported = offset;
        } while (offset < size);
    }

    // The old name of a moved volume is not followed: the caller's rights were checked for that name only.
    private async Task<Block.Volume> OpenAsync(VolumeName name, CancellationToken cancellation)
    {
        VolumeInfo info = await context.Store.Directory.GetWholeAsync(name, cancellation);
        Block.Volume volume = await context.Store.OpenAsync(name, null, cancellation);
        return volume.Info.Place == info.Place
            ? volume
            : throw new ServiceException(ErrorCode.Conflict, $"volume {name} was replaced meanwhile: try again");
    }

    // Takes and returns the guest's offsets: an encrypted volume's header stands before them.
    private async Task<List<ByteRange>> ReadAsync(
        Block.Volume volume,
        VolumeSnapshot? older,
        long offset,
        long length,
        CancellationToken cancellation
    )
    {
        VolumeInfo info = volume.Info;
        var extents = new List<VolumeExtent>();
        ResultCode result = await (
            older is null
                ? volume.ListExtentsAsync(info.DataOffset + offset, length, extents, cancellation)
                : volume.ListChangesAsync(info.DataOffset + offset, length, older, extents, cancellation)
        );
        if (result != ResultCode.Ok)
        {
            await ExpectStillThereAsync(info, older, cancellation);
        }

        ObjectCalls.ThrowUnless(result == ResultCode.Ok, result, $"list what volume {info.Name} holds");
        var ranges = new List<ByteRange>();
        foreach (VolumeExtent extent in extents.Where(extent => extent.IsAllocated))
        {
            Append(ranges, extent.Offset - info.DataOffset, extent.Length);
        }

        return ranges;
    }

    // Objects that are being removed look like holes. So what was read counts only if its snapshots still exist.
    private async Task ExpectStillThereAsync(VolumeInfo info, VolumeSnapshot? older, CancellationToken cancellation)
    {
        VolumeInfo now = await context.Store.Headers.RereadAsync(info, cancellation);
        context.Store.Guards.RefuseUnlessWhole(now with { Snapshot = info.Snapshot });
        foreach (VolumeSnapshot needed in new[] { info.Snapshot, older }.OfType<VolumeSnapshot>())
        {
            if (!now.Snapshots.Named().Contains(needed.Id))
            {
                throw new VolumeException(
                    VolumeProblem.NotFound,
                    $"snapshot {info.Name with { Snapshot = needed.Name }} was removed while it was being read"
                );
            }
        }
    }
}
