using Storage.Block;
using Storage.Messaging;

namespace Storage.Csi.Controllers;

/// <summary>Refuses a clone that no pod could use, since it shares its source's data and keys.</summary>
internal sealed class CloneSource(ControllerCall call, VolumeOrder order)
{
    private const int Ext4Magic = 1080; // its offset

    /// <summary>Checks what the source's header shows, and chooses the clone's size in bytes.</summary>
    /// <exception cref="RpcException">Only one of source and class is encrypted, or no size suits both, or the source
    /// cannot be used as the claim wants.</exception>
    public long SizeOfCloneOf(VolumeInfo source) =>
        (VolumeAccess.WhyNotAll(order.Uses, source.IsShare) ?? (source.IsShare ? order.WhyNoShare : null)) is { } reason
            ? throw CsiErrors.Invalid($"the source is a {(source.IsShare ? "share" : "disk")}, and {reason}")
        : source.DataOffset > 0 == order.Class.IsEncrypted ? order.Range.Choose(source.UsableSize)
        : throw CsiErrors.Invalid(
            order.Class.IsEncrypted
                ? "the class is encrypted, but the source is not: choose a class without encryption"
                : "the source is encrypted, but the class is not: choose a class with the source's passphrase"
        );

    /// <summary>Checks the source's passphrase and file system too.</summary>
    /// <returns>The clone's size in bytes, and its file system; null for a raw device, or if none is known.</returns>
    /// <exception cref="RpcException">The class asks for another one.</exception>
    public async Task<(long Size, string? FileSystem)> CheckAsync(VolumeInfo snapshot, SnapshotId id)
    {
        long size = SizeOfCloneOf(snapshot);
        if (
            order.Class.IsEncrypted
            && !await call.Services.Keys.OpensAsync(id.Reference, order.Passphrase, call.Caller, call.Cancellation)
        )
        {
            throw CsiErrors.Invalid(
                $"the key '{CsiKeys.Passphrase}' of the class's secret does not open the source: choose a class with "
                    + "the passphrase that the source had at the time of the snapshot"
            );
        }

        if (snapshot.IsShare || order.Uses.All(use => use.IsBlock))
        {
            return (size, null);
        }

        string? found = await ProbeAsync(snapshot, id)
            ?? (await VolumeNotes.ReadAsync(call, snapshot))[VolumeNotes.FileSystem];
        return found is not null && found != (order.FileSystem ?? found)
            ? throw CsiErrors.Invalid(
                $"the source has the file system {found}, not {order.FileSystem}: choose a class whose "
                    + $"{ClassParameters.OfKubernetes}fstype is {found}"
            )
            : (size, order.FileSystem ?? found);
    }

    // A raw device, and a volume that was made by hand, have no note of their file system.
    private async Task<string?> ProbeAsync(VolumeInfo snapshot, SnapshotId id)
    {
        var first = new byte[Ext4Magic + 2];
        if (snapshot.DataOffset > 0 || snapshot.Size < first.Length)
        {
            return null;
        }

        Block.Volume data = await call.Store.OpenAsync(
            snapshot.Name with
            {
                Snapshot = id.Name,
            },
            null,
            call.Cancellation
        );
        return await data.ReadAsync(0, first, call.Cancellation) != ResultCode.Ok ? null
            : first.AsSpan().StartsWith("XFSB"u8) ? VolumeAccess.Xfs
            : first is [.., 0x53, 0xEF] ? VolumeAccess.Ext4
            : null;
    }
}
