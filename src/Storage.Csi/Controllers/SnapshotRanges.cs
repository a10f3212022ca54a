using Storage.Block;

namespace Storage.Csi.Controllers;

/// <summary>Tells which ranges of a snapshot hold data, or differ from an older one. It reads no data.</summary>
internal sealed class SnapshotRanges(ControllerCall call)
{
    private const int MostInMessage = 4096;

    /// <param name="request">The request.</param>
    /// <param name="send">Takes each message; the next is made when it has returned.</param>
    public async Task ListAllocatedAsync(
        GetMetadataAllocatedRequest request,
        Func<GetMetadataAllocatedResponse, Task> send
    )
    {
        int most = MostOf(request.MaxResults);
        VolumeInfo snapshot = await call.GetSnapshotAsync(request.SnapshotId);
        await SendAsync(
            call.Services.Ranges.ListAllocatedAsync(
                new() { Volume = SnapshotId.Of(snapshot).Reference, Offset = Check(request.StartingOffset, snapshot) },
                call.Caller,
                call.Cancellation
            ),
            most,
            ranges =>
                send(
                    new()
                    {
                        BlockMetadataType = BlockMetadataType.VariableLength,
                        VolumeCapacityBytes = snapshot.UsableSize,
                        BlockMetadata = { ranges },
                    }
                )
        );
    }

    /// <param name="request">The request.</param>
    /// <param name="send">Takes each message; the next is made when it has returned.</param>
    public async Task ListChangedAsync(GetMetadataDeltaRequest request, Func<GetMetadataDeltaResponse, Task> send)
    {
        int most = MostOf(request.MaxResults);
        CsiErrors.Require(request.TargetSnapshotId, "target_snapshot_id");
        VolumeInfo older = await call.GetSnapshotAsync(request.BaseSnapshotId, "base_snapshot_id");
        VolumeInfo target = await call.GetSnapshotAsync(request.TargetSnapshotId);
        if (older.Uuid != target.Uuid)
        {
            throw CsiErrors.Invalid("the two snapshots are of different volumes");
        }

        await SendAsync(
            call.Services.Ranges.ListChangedAsync(
                new()
                {
                    Volume = SnapshotId.Of(target).Reference,
                    Since = older.Snapshot!.Name,
                    Offset = Check(request.StartingOffset, target),
                },
                call.Caller,
                call.Cancellation
            ),
            most,
            ranges =>
                send(
                    new()
                    {
                        BlockMetadataType = BlockMetadataType.VariableLength,
                        VolumeCapacityBytes = target.UsableSize,
                        BlockMetadata = { ranges },
                    }
                )
        );
    }

    private static int MostOf(int maxResults) =>
        maxResults switch
        {
            < 0 => throw CsiErrors.Invalid("max_results cannot be negative"),
            0 or > MostInMessage => MostInMessage,
            _ => maxResults,
        };

    private static long Check(long offset, VolumeInfo snapshot) =>
        offset >= 0 && offset <= snapshot.UsableSize
            ? offset
            : throw CsiErrors.OutOfRange($"starting_offset {offset} is outside 0 to {snapshot.UsableSize}");

    // Without any range, one empty message tells the volume's size.
    private static async Task SendAsync(
        IAsyncEnumerable<Contracts.RangeBatch> batches,
        int most,
        Func<BlockMetadata[], Task> send
    )
    {
        bool hasSent = false;
        await foreach (Contracts.RangeBatch batch in batches)
        {
            foreach (Contracts.ByteRange[] ranges in batch.Ranges.Chunk(most))
            {
                await send([
                    .. ranges.Select(one => new BlockMetadata { ByteOffset = one.Offset, SizeBytes = one.Length }),
                ]);
                hasSent = true;
            }
        }

        if (!hasSent)
        {
            await send([]);
        }
    }
}
