using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Writes volumes to streams and makes volumes of streams, for faces in this process: commands, and the
/// dashboard's upload and download. Streams are used from the client's loop, so they must not block it.</summary>
/// <param name="services">The process's services.</param>
public sealed class TransferService(ClusterServices services)
{
    private VolumeStore Store => services.Context.Store;

    private CallerRights Rights => services.Context.Rights;

    /// <summary>Writes all bytes of a volume or snapshot as a raw image. The caller needs to read its namespace.
    /// </summary>
    /// <returns>The image's bytes.</returns>
    /// <exception cref="VolumeException">There is no such volume, or it is not whole.</exception>
    public async Task<long> ExportAsync(ImageExport export, Caller caller, CancellationToken cancellation)
    {
        Block.Volume volume = await OpenAsync(export.Volume, export.NoFollow, caller, cancellation);
        export.Announce?.Invoke(volume.Size);
        await Store.Export.ExportAsync(volume, export.To, caller.Progress, cancellation);
        return volume.Size;
    }

    /// <summary>Writes what has changed in a volume since a snapshot. The caller needs to read its namespace.</summary>
    /// <returns>The volume's bytes.</returns>
    /// <exception cref="VolumeException">There is no such volume or snapshot, or they are in the wrong order.
    /// </exception>
    public async Task<long> ExportChangesAsync(ChangesExport export, Caller caller, CancellationToken cancellation)
    {
        Block.Volume volume = await OpenAsync(export.Volume, noFollow: false, caller, cancellation);
        await Store.Export.ExportChangesAsync(
            volume,
            export.Since,
            export.Start,
            export.To,
            caller.Progress,
            cancellation
        );
        return volume.Size;
    }

    /// <summary>Makes a volume of an image, which is unpacked and converted as needed. Nobody can open the volume
    /// before it is whole. The caller needs to write its namespace. The work is a job that others can watch and cancel,
    /// but that no other process can take over.</summary>
    /// <exception cref="VolumeException">The name is taken.</exception>
    /// <exception cref="Coding.OperatorException">The image is refused; the message says what to do.</exception>
    public async Task<ImportedImage> ImportAsync(ImageImport import, Caller caller, CancellationToken cancellation)
    {
        VolumeName name = await Rights.RequireAsync(caller, import.Volume, Access.All, cancellation);
        if (import.Size < 0 || import.MostUnpacked < 0 || !ImageImport.Formats.Contains(import.Format ?? "raw"))
        {
            throw new ServiceException(
                ErrorCode.Invalid,
                $"sizes begin at 0, and the format is one of {string.Join(", ", ImageImport.Formats)}"
            );
        }

        ImportedImage? imported = null;
        var job = new ImportJob(services.Context)
        {
            FromStream = async (run, stop) => (imported = await FillAsync(name, import, run, stop)).Volume,
        };
        _ = await services.Jobs.RunAsync(
            job,
            new ImportVolumeRequest { Volume = import.Volume, Serial = import.Serial },
            caller,
            cancellation
        );
        return imported!;
    }

    /// <summary>Applies a stream of changes to a volume, and takes the snapshot that it ends with. The caller needs to
    /// write the volume's namespace.</summary>
    /// <exception cref="VolumeException">The volume is not what the stream builds on, or the stream was cut off.
    /// </exception>
    /// <exception cref="Wire.MalformedDataException">The stream is damaged.</exception>
    public async Task<ImportedChanges> ImportChangesAsync(
        ChangesImport import,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await Rights.RequireAsync(caller, import.Volume, Access.All, cancellation);
        var doubts = new List<string>();
        VolumeInfo info = await Store.Import.ImportChangesAsync(
            name,
            import.From,
            caller.Progress,
            caller.Warn,
            import.SameBase,
            doubts.Add,
            cancellation
        );
        return new ImportedChanges(VolumeMessages.Describe(info), doubts);
    }

    private static async Task<ImportedImage> FillAsync(
        VolumeName name,
        ImageImport import,
        JobRun run,
        CancellationToken cancellation
    )
    {
        Caller caller = run.Caller;

        // A conversion counts as the first half of the work.
        using RawImage image = await Task.Run(
            () =>
                RawImage.OpenAsync(
                    import.From,
                    import.SourceName,
                    import.Format,
                    import.Size,
                    import.MostUnpacked ?? VolumeInfo.LargestSize,
                    done => caller.Progress(done / 2),
                    cancellation
                ),
            cancellation
        );
        bool isConverted = image.Formats.Any(ImageImport.Formats.Contains);
        long diskBytes = 0;
        VolumeInfo info = await run.Store.Import.ImportAsync(
            name,
            image.Content,
            image.Size,
            done => caller.Progress(isConverted ? (1 + done) / 2 : done),
            image.SkipHole,
            length => VolumeSizes.WholeSectors(diskBytes = image.End(length)),
            cancellation
        );
        info = await new VolumeSerials(run.Store).SetAsync(info, import.Serial, cancellation);
        image.Warnings.ForEach(caller.Warn);
        VolumeSizes.TellOfRounding(diskBytes, info.Size, caller.Warn);
        if (image.IsLuks)
        {
            caller.Warn(RawImage.AdviceForLuks(name));
        }

        return new ImportedImage(VolumeMessages.Describe(info), image.Formats);
    }

    // The old name of a moved volume leads to another pool, which the caller has to be allowed to read too.
    private async Task<Block.Volume> OpenAsync(
        string text,
        bool noFollow,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await Rights.RequireAsync(caller, text, Access.Read, cancellation);
        Block.Volume volume = noFollow
            ? await Store.Moved.OpenInPlaceAsync(name, cancellation)
            : await Store.OpenAsync(name, null, cancellation);
        VolumeName found = volume.Info.Name;
        await Rights.RequireAsync(caller, found.Pool, found.Namespace, Access.Read, cancellation);
        return volume;
    }
}
