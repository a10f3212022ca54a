using Storage.Contracts;
using Storage.MappedVolumes;

namespace Storage.Csi.Node;

/// <summary>Gives a blank volume its file system, and never formats one that holds anything.</summary>
internal sealed class VolumeFormatter(NodeHost host)
{
    /// <summary>Finds the volume's file system, or makes it.</summary>
    /// <returns>Its type.</returns>
    /// <exception cref="RpcException">The volume holds something else, or is blank and read-only.</exception>
    public async Task<string> EnsureAsync(StageRequest request, MappedVolume map, CancellationToken cancellation)
    {
        (VolumeId volume, string? wanted) = (request.Volume, request.Access.FileSystem);
        bool wasCutOff = await host.Records.IsFormattingAsync(volume, cancellation);
        DiskContent? content = await host.FileSystems.ProbeAsync(map.Device!);

        // mkfs.ext4 writes its superblock last, and mkfs.xfs marks its own as unfinished. So a whole file system is
        // kept even if the note has stayed: somebody may have mounted and filled it by hand since.
        if (content is not null && !(wasCutOff && content.IsUnfinished))
        {
            if (content.Kind is not (VolumeAccess.Ext4 or VolumeAccess.Xfs) || content.Kind != (wanted ?? content.Kind))
            {
                throw Refusal(volume, $"{content.Kind}, not {wanted ?? "ext4 or xfs"}");
            }

            if (wasCutOff && !request.IsDeviceReadOnly)
            {
                await host.Records.SetFormattingAsync(volume, false, cancellation);
            }

            return content.Kind;
        }

        if (!wasCutOff && !await IsBlankAsync(volume, map.Device!, cancellation))
        {
            throw Refusal(volume, "data, but no file system that is known");
        }

        if (request.Options.IsReadOnly)
        {
            throw CsiErrors.Precondition(
                $"volume {volume} has no file system, and gets none while it is read-only: mount it for writing once"
            );
        }

        // The note goes before the first mount, so no data of a user is ever written under it.
        await host.Records.SetFormattingAsync(volume, true, cancellation);
        await host.FileSystems.FormatAsync(map.Device!, wanted ?? VolumeAccess.Ext4, map.Size);
        await host.Records.SetFormattingAsync(volume, false, cancellation);
        return wanted ?? VolumeAccess.Ext4;
    }

    private static RpcException Refusal(VolumeId volume, string content) =>
        CsiErrors.Precondition(
            $"volume {volume} holds {content}. Only a blank volume is formatted: ask for the file system that it "
                + "has, use it with volumeMode: Block, or examine it with 'storage volume map'."
        );

    // A file system whose superblock was overwritten has no signature, but can be repaired. So every byte counts. The
    // cluster says where a byte can be other than zero, which in a new volume is nowhere.
    private async Task<bool> IsBlankAsync(VolumeId volume, string device, CancellationToken cancellation)
    {
        var batch = new RangeBatch();
        do
        {
            batch = await host.Records.ListAllocatedAsync(volume, batch.NextOffset, cancellation);
            foreach (ByteRange range in batch.Ranges)
            {
                if (!await host.Disks.IsZeroAsync(device, range.Offset, range.Length))
                {
                    return false;
                }
            }
        } while (batch.NextOffset < batch.Size);
        return true;
    }
}
