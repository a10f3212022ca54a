using Storage.Cluster;
using Storage.Luks;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Block;

/// <summary>
/// Encrypted volumes: their objects hold a LUKS2 container as it is, header included. So whatever copies a volume as a
/// whole needs no key, and what it copied opens anywhere.
/// </summary>
internal sealed class LuksContainers(VolumeStore store)
{
    /// <summary>Creates an encrypted volume.</summary>
    /// <param name="name">Its name, without a snapshot.</param>
    /// <param name="size">Bytes that clients can use.</param>
    /// <param name="objectOrder">Its data objects have two to this power bytes.</param>
    /// <param name="container">The new container's header.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume.</returns>
    /// <exception cref="VolumeException">As for an ordinary one. If it is interrupted, the volume has no header and
    /// cannot be opened: remove it.</exception>
    internal async ValueTask<VolumeInfo> CreateEncryptedAsync(
        VolumeName name,
        long size,
        int objectOrder,
        LuksChange container,
        CancellationToken cancellation = default
    )
    {
        VolumeStore.CheckSize(size);
        await store.ExpectLevelAsync(FormatLevel.VolumeSettings, cancellation);
        size = (size + container.Header.SectorSize - 1) & -container.Header.SectorSize;
        long offset = container.Header.DataOffset;
        VolumeInfo info = await store.CreateAsync(name, size + offset, objectOrder, offset, null, cancellation);
        await ChangeContainerAsync(await store.OpenAsync(name, null, cancellation), container, cancellation);
        return info;
    }

    /// <summary>Declares that a volume holds a LUKS2 container, which was copied there: from then on clients see what
    /// is in it.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volume.</returns>
    /// <exception cref="VolumeException">No such volume, or somebody has it open, or it is known as encrypted
    /// already.</exception>
    /// <exception cref="LuksException">It holds no container that can be used.</exception>
    internal async ValueTask<VolumeInfo> AdoptContainerAsync(VolumeName name, CancellationToken cancellation = default)
    {
        VolumeStore.RefuseSnapshot(name);
        await store.ExpectLevelAsync(FormatLevel.VolumeSettings, cancellation);
        Volume volume = await store.OpenAsync(name, null, cancellation);
        store.Mirrors.RefuseMirrored(volume.Info);
        if (volume.Info.DataOffset > 0)
        {
            throw new VolumeException(VolumeProblem.Exists, $"volume {name} is known as encrypted already");
        }

        VolumeInfo after = volume.Info;
        await store.RunLockedAsync(
            volume,
            async () =>
            {
                await store.RefreshAsync(volume, cancellation);
                LuksHeader header = LuksHeader.Read(await ReadContainerAsync(volume, cancellation));
                after = await store.ReplaceHeaderAsync(
                    volume.Info,
                    volume.Info with
                    {
                        DataOffset = header.DataOffset,
                    },
                    volume.Maintenance,
                    cancellation
                );
            },
            cancellation
        );
        return after;
    }

    /// <summary>Reads what stands before the data of an encrypted volume.</summary>
    /// <param name="volume">The volume itself, without layers.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Bytes for <see cref="LuksHeader.Read"/>.</returns>
    /// <exception cref="VolumeException">They cannot be read.</exception>
    internal static async ValueTask<byte[]> ReadContainerAsync(Volume volume, CancellationToken cancellation = default)
    {
        var area = new byte[Math.Min(volume.Size, LuksHeader.LongestArea)];
        ResultCode result = await volume.ReadAsync(0, area, cancellation);
        return result == ResultCode.Ok
            ? area
            : throw new VolumeException(
                VolumeProblem.Unreadable,
                $"the encryption header of volume {volume.Info.Name} cannot be read: {result}"
            );
    }

    /// <summary>Carries out a change of an encrypted volume's header. Clients that have the volume open go on: the
    /// data's key stays the same.</summary>
    /// <param name="volume">The volume itself, without layers.</param>
    /// <param name="change">The change.</param>
    /// <param name="cancellation">Gives up; each of its steps leaves a container that opens.</param>
    /// <returns>When it is durable.</returns>
    /// <exception cref="VolumeException">It cannot be written.</exception>
    internal static async ValueTask ChangeContainerAsync(
        Volume volume,
        LuksChange change,
        CancellationToken cancellation = default
    )
    {
        foreach ((long offset, byte[] data) in change.Writes)
        {
            PageBuffer buffer = BufferPool.Shared.Rent(data.Length);
            data.CopyTo(buffer.Span);
            ResultCode result = await volume.WriteAsync(offset, buffer.Slice(0, data.Length), cancellation);
            buffer.Release();
            if (result != ResultCode.Ok)
            {
                throw new VolumeException(
                    result == ResultCode.NoSpace ? VolumeProblem.Full : VolumeProblem.Unreadable,
                    $"the encryption header of volume {volume.Info.Name} cannot be written: {result}"
                );
            }
        }
    }
}
