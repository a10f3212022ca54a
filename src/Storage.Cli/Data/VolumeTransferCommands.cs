using System.CommandLine;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Cli.Images;
using Storage.Coding;

namespace Storage.Cli.Data;

/// <summary>Volumes to files and pipes, and back.</summary>
internal static class VolumeTransferCommands
{
    private const string Pipe = "-";

    public static Verb Export()
    {
        var name = new Argument<string>("VOLUME") { Description = "The volume, or VOLUME@SNAPSHOT." };
        Argument<string> file = File("Where to; '-' for the standard output.");
        var noFollow = new Option<bool>("--no-follow")
        {
            Description = "Refuse the old name of a volume that was moved to another pool.",
        };
        return new Verb(
            "export",
            "Writes all bytes of a volume to a file, a pipe or a disk: a raw image. A file is replaced only when "
                + "the export is whole.",
            "storage volume export vm1@monday vm1.img",
            "storage volume export vm1@monday | zstd > vm1.img.zst"
        )
        {
            name,
            file,
            noFollow,
        }.Does(
            (run, cancellation) =>
                WriteAsync(
                    run,
                    VolumeName.Parse(run.Get(name)),
                    run.Get(file),
                    async (volumes, volume, to, progress) =>
                    {
                        Volume open = run.Get(noFollow)
                            ? await volumes.Moved.OpenInPlaceAsync(volume, cancellation).ConfigureAwait(true)
                            : await volumes.OpenAsync(volume, null, cancellation).ConfigureAwait(true);
                        to.ExpectRoom(open.Size);
                        await volumes.Export.ExportAsync(open, to, progress, cancellation).ConfigureAwait(true);
                    },
                    cancellation
                )
        );
    }

    public static Verb Import()
    {
        var file = new Argument<string>("FILE") { Description = "The image, or a disk; '-' for the standard input." };
        Argument<string> name = VolumeCommands.Name();
        var size = new Option<string?>("--size", "-s")
        {
            Description = "Bytes of the image as it comes from a pipe: less is an error then.",
        };
        var format = new Option<string?>("--format")
        {
            Description = "The image's format; by default its content tells. 'raw' takes the bytes as they are.",
        };
        format.AcceptOnlyFromAmong(ImageFormat.Names);
        var largest = new Option<string?>("--max-unpacked")
        {
            Description = "Refuse an image that is larger than this when it is unpacked or converted. Default: 1PiB.",
        };
        return new Verb(
            "import",
            "Makes a volume of an image: raw, qcow2, vmdk, vhdx, vdi or vhd, also compressed. Nobody can open the "
                + "volume before it is whole.",
            "storage volume import debian.qcow2 golden",
            "storage volume import /dev/vg0/vm1 vm1 --format raw"
        )
        {
            file,
            name,
            size,
            format,
            largest,
        }.Does(
            async (run, cancellation) =>
            {
                VolumeName volume = VolumeName.Parse(run.Get(name));
                long? bytes = run.Get(size) is { } text ? Amount.ParseBytes(text) : null;
                long most = run.Get(largest) is { } limit ? Amount.ParseBytes(limit) : VolumeInfo.LargestSize;
                (VolumeInfo info, string said) = await VolumeCommands
                    .RunOnLoopAsync(run, cancellation, volumes =>
                        ImportAsync(volumes, volume, run.Get(file), run.Get(format), bytes, most, cancellation)
                    )
                    .ConfigureAwait(false);
                VolumeCommands.Print(run, info, said);
            }
        );
    }

    public static Verb ExportChanges()
    {
        var name = new Argument<string>("VOLUME") { Description = "The volume, or VOLUME@SNAPSHOT." };
        Argument<string> file = File("Where to; '-' for the standard output.");
        var from = new Option<string?>("--from", "--from-snap")
        {
            Description = "The snapshot since which changes are written; all data without.",
        };
        var start = new Option<long>("--start")
        {
            Description = "Begin at this byte of the volume, to go on with a stream that was cut off.",
        };
        return new Verb(
            "export-diff",
            "Writes what has changed in a volume since a snapshot, with a checksum. 'rbd import-diff' reads it too.",
            "storage volume export-diff vm1@tuesday --from monday vm1.tuesday",
            "storage volume export-diff vm1@monday | ssh backup storage volume import-diff - vm1"
        )
        {
            name,
            file,
            from,
            start,
        }.Does(
            (run, cancellation) =>
                WriteAsync(
                    run,
                    VolumeName.Parse(run.Get(name)),
                    run.Get(file),
                    (volumes, volume, to, progress) =>
                        volumes
                            .Export.ExportChangesAsync(
                                volume,
                                run.Get(from),
                                run.Get(start),
                                to,
                                progress,
                                cancellation
                            )
                            .AsTask(),
                    cancellation
                )
        );
    }

    public static Verb ImportChanges()
    {
        var file = new Argument<string>("FILE")
        {
            Description = "What 'export-diff' or 'rbd export-diff' wrote; '-' for the standard input.",
        };
        Argument<string> name = VolumeCommands.Name();
        var sameBase = new Option<bool>("--same-base")
        {
            Description =
                "The snapshot that the stream builds on equals the volume's of that name, although that one was "
                + "copied from elsewhere. Samples are compared all the same.",
        };
        return new Verb(
            "import-diff",
            "Applies changes to a volume, and takes the snapshot that they end with. Refuses a volume that is not "
                + "what the stream builds on. Makes the volume if the stream has all data.",
            "storage volume import-diff vm1.tuesday vm1",
            "ssh ceph rbd export-diff rbd/vm1@monday - | storage volume import-diff - vm1"
        )
        {
            file,
            name,
            sameBase,
        }.Does(
            async (run, cancellation) =>
            {
                VolumeName volume = VolumeName.Parse(run.Get(name));
                FileStream from = UserText.OpenFileOrInput(run.Get(file), bufferBytes: 1 << 20);
                await using (from.ConfigureAwait(false))
                {
                    var doubts = new List<string>();
                    using var progress = new Progress($"importing {volume}");
                    VolumeInfo info = await VolumeCommands
                        .RunOnLoopAsync(run, cancellation, volumes =>
                            volumes
                                .Import.ImportChangesAsync(
                                    volume,
                                    from,
                                    progress.Report,
                                    Notice,
                                    run.Get(sameBase),
                                    doubts.Add,
                                    cancellation
                                )
                                .AsTask()
                        )
                        .ConfigureAwait(false);
                    doubts.ForEach(Notice);
                    VolumeCommands.Print(
                        run,
                        info,
                        info.Snapshot is not { } taken ? $"volume {volume} has the changes"
                            : doubts.Count == 0 ? $"volume {volume} is what the other was at {taken.Name}"
                            : $"volume {volume} has the changes up to {taken.Name}; not everything could be compared"
                    );
                }
            }
        );
    }

    private static Argument<string> File(string description) =>
        new("FILE") { Description = description, DefaultValueFactory = _ => Pipe };

    private static void Notice(string text) => Console.Error.WriteLine($"storage: {text}");

    // Runs on the client's loop.
    private static async Task<(VolumeInfo Info, string Said)> ImportAsync(
        VolumeStore volumes,
        VolumeName volume,
        string file,
        string? format,
        long? size,
        long mostUnpacked,
        CancellationToken cancellation
    )
    {
        // Before a conversion, which may take long.
        _ = await volumes.Import.FindInterruptedAsync(volume, cancellation).ConfigureAwait(true);
        using var converting = new Progress("converting the image");
        using RawImage image = await Task.Run(
                () => RawImage.OpenAsync(file, format, size, mostUnpacked, converting.Report, cancellation),
                cancellation
            )
            .ConfigureAwait(true);
        converting.Dispose();
        using var progress = new Progress($"importing {volume}");
        VolumeInfo info = await volumes
            .Import.ImportAsync(volume, image.Content, image.Size, progress.Report, image.SkipHole, cancellation)
            .ConfigureAwait(true);
        progress.Dispose();
        if (image.IsLuks)
        {
            Notice($"the image is a LUKS2 container: 'storage volume key adopt {volume}' makes it an encrypted volume");
        }

        string origin = image.Formats.Count == 0 ? "" : $" (converted from {string.Join(" and ", image.Formats)})";
        return (info, $"volume {volume} has {Amount.Bytes(info.Size)}{origin}");
    }

    // The export runs on the client's loop; the output writes on other threads.
    private static async Task WriteAsync(
        Invocation run,
        VolumeName volume,
        string file,
        Func<VolumeStore, VolumeName, UserOutputStream, Action<double>, Task> export,
        CancellationToken cancellation
    )
    {
        if (file == Pipe && !Console.IsOutputRedirected)
        {
            throw new OperatorException("a volume's bytes are nothing for a terminal: name a file, or use a pipe.");
        }

        using UserOutputStream to = UserOutputStream.Open(file);
        using var progress = new Progress($"exporting {volume}");
        await VolumeCommands
            .RunOnLoopAsync(run, cancellation, async volumes =>
            {
                await export(volumes, volume, to, progress.Report).ConfigureAwait(true);
                return true;
            })
            .ConfigureAwait(false);
        to.Commit();
    }
}
