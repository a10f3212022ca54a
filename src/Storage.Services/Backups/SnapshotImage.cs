using Storage.Backup;
using Storage.Block;
using Storage.Messaging;

namespace Storage.Services;

/// <summary>A volume's snapshot, for a backup.</summary>
/// <param name="loop">The loop that the volume lives on.</param>
/// <param name="volume">The snapshot, open.</param>
/// <param name="since">An older snapshot: only what has changed since is to be read. Null for all.</param>
internal sealed class SnapshotImage(LoopCalls loop, Volume volume, VolumeSnapshot? since) : IVolumeImage
{
    /// <inheritdoc/>
    public long Size => volume.Size;

    /// <inheritdoc/>
    public Task<IReadOnlyList<(long Offset, long Length)>> ListAsync(
        long offset,
        long length,
        CancellationToken cancellation
    ) =>
        loop.RunAsync<IReadOnlyList<(long, long)>>(async () =>
        {
            var extents = new List<VolumeExtent>();
            ResultCode result = since is null
                ? await volume.ListExtentsAsync(offset, length, extents, cancellation)
                : await volume.ListChangesAsync(offset, length, since, extents, cancellation);
            Check(result, "list what it holds");
            return [.. extents.Where(extent => extent.IsAllocated).Select(extent => (extent.Offset, extent.Length))];
        });

    /// <inheritdoc/>
    public Task ReadAsync(long offset, Memory<byte> destination, CancellationToken cancellation) =>
        loop.RunAsync(async () =>
            Check(await volume.ReadAsync(offset, destination, cancellation), $"read at {offset}")
        );

    private void Check(ResultCode result, string action)
    {
        if (result != ResultCode.Ok)
        {
            string advice = result == ResultCode.IoError ? $". {LossText.Advice}" : "";
            throw new BackupException($"volume {volume.Info.Name}: cannot {action}: {result}{advice}");
        }
    }
}
