using Google.Protobuf;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Files;
using Storage.Messaging;
using Storage.Volumes;
using Volume = Storage.Block.Volume;

namespace Storage.Services;

/// <summary>The operations that read the file system of a share themselves: check, salvage and adopt.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class ShareRepairService(ServiceContext context)
{
    private static readonly TimeSpan s_tidying = TimeSpan.FromSeconds(30);

    private VolumeStore Store => context.Store;

    /// <summary>Checks a snapshot of a share, while the share is served. Only commands use this.</summary>
    /// <param name="share">The snapshot, or the share, of which a temporary snapshot is taken then.</param>
    /// <param name="readsData">Reads the data of all files too.</param>
    /// <param name="passphrase">Opens an encrypted share; empty for others.</param>
    /// <param name="progress">Is told the number of files that were checked so far; may be null.</param>
    /// <param name="caller">Who asks.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="VolumeException">There is no such share, or the passphrase is wrong.</exception>
    public async Task<ShareCheckResult> CheckAsync(
        string share,
        bool readsData,
        ByteString passphrase,
        Action<long>? progress,
        Caller caller,
        CancellationToken cancellation
    )
    {
        var reading = new ShareReading(context, caller, passphrase, cancellation);
        VolumeInfo info = await reading.FindAsync(share);
        ShareCheckReport report = await reading.ReadAsync(info, disk =>
            FileSystemCheck.RunAsync(disk, context.Time, readsData, progress, cancellation)
        );
        return new ShareCheckResult
        {
            Share = VolumeMessages.Describe(info).FullName,
            Files = report.Files,
            Directories = report.Directories,
            UsedBytes = report.UsedBytes,
            DataRead = readsData,
            ProblemCount = report.ProblemCount,
            Problems = { report.Problems },
            DamagedPaths = { report.DamagedPaths },
        };
    }

    /// <summary>Copies what can be read of a share into a new one, which has no port yet. The new share is encrypted
    /// with the same passphrase if the old one is. Only commands use this.</summary>
    /// <param name="share">A snapshot, or the share, of which a temporary snapshot is taken then.</param>
    /// <param name="target">The new share's name, which is free, or whose salvage was interrupted.</param>
    /// <param name="size">The new share's bytes; null for those of the old one.</param>
    /// <param name="passphrase">Opens an encrypted share; empty for others.</param>
    /// <param name="progress">Is told the number of files that were copied so far; may be null.</param>
    /// <param name="caller">Who asks.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="VolumeException">There is no such share, or the new name is taken.</exception>
    /// <exception cref="ServiceException">Nothing can be found in the share, or the new one is too small.</exception>
    public async Task<ShareSalvageResult> SalvageAsync(
        string share,
        string target,
        long? size,
        ByteString passphrase,
        Action<long>? progress,
        Caller caller,
        CancellationToken cancellation
    )
    {
        var name = VolumeName.Parse(target);
        await context.Rights.RequireAsync(caller, name.Pool, name.Namespace, Access.All, cancellation);
        VolumeGuards.RefuseSnapshot(name);
        var reading = new ShareReading(context, caller, passphrase, cancellation);
        VolumeInfo source = await reading.FindAsync(share);
        long bytes = ShareRequests.SizeOf(true, size ?? source.UsableSize);
        VolumeInfo? begun = null;
        ShareSalvageReport report;
        try
        {
            report = await reading.ReadAsync(source, CopyAsync);
        }
        catch when (begun is not null)
        {
            // Also a finished copy goes if its source has vanished under it: it would lack files without saying so.
            using var patience = new CancellationTokenSource(s_tidying, context.Time);
            await Store.Trash.TrashOrRemoveAsync(name, begun.Id, null, withSnapshots: false, null, patience.Token);
            throw;
        }

        return new ShareSalvageResult
        {
            Share = await ShareMessages.DescribeAsync(
                Store,
                await Store.Headers.RereadAsync(begun!, cancellation),
                cancellation
            ),
            Files = report.Files,
            Bytes = report.Bytes,
            LossCount = report.LossCount,
            Losses = { report.Losses },
        };

        async Task<ShareSalvageReport> CopyAsync(ShareDisk from)
        {
            NewContainer? container =
                source.DataOffset > 0
                    ? await context.Passphrases.MakeContainerAsync(passphrase, caller, cancellation)
                    : null;
            ShareSalvageReport? copied = null;
            await new ShareCreation(Store).CreateAsync(name, bytes, container?.Change, null, FillAsync, cancellation);
            return copied!;

            async Task FillAsync(Volume volume)
            {
                begun = volume.Info;
                using EncryptedVolume? locked = container is null
                    ? null
                    : new(volume, container.Change.Header, container.Key);
                var to = new ShareDisk((IVolume?)locked ?? volume);
                copied = await ShareSalvage.RunAsync(from, to, context.Time, Store.Random, progress, cancellation);
            }
        }
    }

    /// <summary>Marks a volume as a share that holds the file system of one. It has no port afterwards.</summary>
    /// <exception cref="VolumeException">There is no such volume, or it is in use, or has snapshots.</exception>
    /// <exception cref="ServiceException">It holds something else.</exception>
    public async Task<Share> AdoptAsync(AdoptShareRequest request, Caller caller, CancellationToken cancellation)
    {
        (VolumeName name, string? id) = await context.Rights.ResolveAsync(
            caller,
            request.Volume,
            Access.All,
            cancellation
        );
        VolumeInfo info = await new ShareCreation(Store).AdoptAsync(name, ExpectFileSystemAsync, cancellation);
        return await ShareMessages.DescribeAsync(Store, info, cancellation);

        // A damaged share is taken too, so that it can be salvaged.
        async Task ExpectFileSystemAsync(Volume volume)
        {
            LookUps.ExpectId(name, volume.Info, id);
            var reading = new ShareReading(context, caller, request.Passphrase, cancellation);
            ShareCheckReport report = await reading.UseAsync(volume, disk =>
                FileSystemCheck.RunAsync(disk, context.Time, readsData: false, null, cancellation)
            );
            if (report is { Files: 0, ProblemCount: > 0 } || await BeginsWithHoleAsync(volume, cancellation))
            {
                throw new ServiceException(
                    ErrorCode.Invalid,
                    $"volume {name} holds no share. If it is the image of an encrypted one, run 'storage volume key "
                        + $"adopt {name}' first; 'storage share create' makes an empty one"
                );
            }

            if (report.ProblemCount > 0)
            {
                caller.Warn($"share {name} is damaged: 'storage share check {name}' tells how");
            }
        }
    }

    // A gateway takes such a volume for a new share, and would write over whatever lies further on.
    private static async Task<bool> BeginsWithHoleAsync(Volume volume, CancellationToken cancellation)
    {
        long length = Math.Min(volume.Info.UsableSize, ShareCreation.SmallestSize);
        var extents = new List<VolumeExtent>();
        ResultCode result = await volume.ListExtentsAsync(volume.Info.DataOffset, length, extents, cancellation);
        return result == ResultCode.Ok
            ? !extents.Exists(extent => extent.IsAllocated)
            : throw new Client.ObjectOperationException(result, $"cannot read volume {volume.Info.Name}: {result}");
    }
}
