using System.CommandLine;
using Microsoft.Win32.SafeHandles;
using Storage.Block;
using Storage.Cli.Commands;

namespace Storage.Cli.Data;

/// <summary>Volumes to files and pipes, and back.</summary>
internal static class VolumeTransferCommands
{
    private const string Pipe = "-";

    public static Verb Export()
    {
        var name = new Argument<string>("VOLUME") { Description = "The volume, or VOLUME@SNAPSHOT." };
        Argument<string> file = File("Where to; '-' for the standard output.");
        return new Verb(
            "export",
            "Writes all bytes of a volume to a file or a pipe: a raw image.",
            "storage volume export vm1@monday vm1.img",
            "storage volume export vm1@monday | zstd > vm1.img.zst"
        )
        {
            name,
            file,
        }.Does(
            async (run, cancellation) =>
            {
                VolumeName volume = VolumeName.Parse(run.Get(name));
                FileStream to = OpenToWrite(run.Get(file));
                await using (to.ConfigureAwait(false))
                {
                    using var progress = new Progress($"exporting {volume}");
                    await VolumeCommands
                        .RunOnLoopAsync(run, cancellation, async volumes =>
                        {
                            await volumes
                                .Export.ExportAsync(volume, to, progress.Report, cancellation)
                                .ConfigureAwait(true);
                            return true;
                        })
                        .ConfigureAwait(false);
                }
            }
        );
    }

    public static Verb Import()
    {
        var file = new Argument<string>("FILE") { Description = "The raw image; '-' for the standard input." };
        Argument<string> name = VolumeCommands.Name();
        var size = new Option<string?>("--size", "-s")
        {
            Description = "Bytes of the image, if they come from a pipe: less is an error then.",
        };
        return new Verb(
            "import",
            "Makes a volume of a raw image. Nobody can open it before it is whole.",
            "storage volume import debian.img golden",
            "qemu-img convert -O raw disk.qcow2 disk.img && storage volume import disk.img golden"
        )
        {
            file,
            name,
            size,
        }.Does(
            async (run, cancellation) =>
            {
                VolumeName volume = VolumeName.Parse(run.Get(name));
                FileStream from = OpenToRead(run.Get(file));
                await using (from.ConfigureAwait(false))
                {
                    long? bytes =
                        run.Get(size) is { } text ? Amount.ParseBytes(text)
                        : from.CanSeek ? from.Length
                        : null;
                    using var progress = new Progress($"importing {volume}");
                    VolumeInfo info = await VolumeCommands
                        .RunOnLoopAsync(run, cancellation, volumes =>
                            volumes.Import.ImportAsync(volume, from, bytes, progress.Report, cancellation).AsTask()
                        )
                        .ConfigureAwait(false);
                    VolumeCommands.Print(run, info, $"volume {volume} has {Amount.Bytes(info.Size)}");
                }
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
            async (run, cancellation) =>
            {
                VolumeName volume = VolumeName.Parse(run.Get(name));
                FileStream to = OpenToWrite(run.Get(file));
                await using (to.ConfigureAwait(false))
                {
                    using var progress = new Progress($"exporting {volume}");
                    await VolumeCommands
                        .RunOnLoopAsync(run, cancellation, async volumes =>
                        {
                            await volumes
                                .Export.ExportChangesAsync(
                                    volume,
                                    run.Get(from),
                                    run.Get(start),
                                    to,
                                    progress.Report,
                                    cancellation
                                )
                                .ConfigureAwait(true);
                            return true;
                        })
                        .ConfigureAwait(false);
                }
            }
        );
    }

    public static Verb ImportChanges()
    {
        var file = new Argument<string>("FILE")
        {
            Description = "What 'export-diff' or 'rbd export-diff' wrote; '-' for the standard input.",
        };
        Argument<string> name = VolumeCommands.Name();
        return new Verb(
            "import-diff",
            "Applies changes to a volume that is what the other one was before them, and takes the snapshot that they "
                + "end with. Makes the volume if the stream has all data.",
            "storage volume import-diff vm1.tuesday vm1",
            "ssh ceph rbd export-diff rbd/vm1@monday - | storage volume import-diff - vm1"
        )
        {
            file,
            name,
        }.Does(
            async (run, cancellation) =>
            {
                VolumeName volume = VolumeName.Parse(run.Get(name));
                FileStream from = OpenToRead(run.Get(file));
                await using (from.ConfigureAwait(false))
                {
                    using var progress = new Progress($"importing {volume}");
                    VolumeInfo info = await VolumeCommands
                        .RunOnLoopAsync(run, cancellation, volumes =>
                            volumes.Import.ImportChangesAsync(volume, from, progress.Report, cancellation).AsTask()
                        )
                        .ConfigureAwait(false);
                    VolumeCommands.Print(
                        run,
                        info,
                        info.Snapshot is { } taken
                            ? $"volume {volume} is what the other was at {taken.Name}"
                            : $"volume {volume} has the changes"
                    );
                }
            }
        );
    }

    private static Argument<string> File(string description) =>
        new("FILE") { Description = description, DefaultValueFactory = _ => Pipe };

    // A stream that reads and writes on other threads than the client's.
    private static FileStream OpenToWrite(string file)
    {
        if (file != Pipe)
        {
            return new FileStream(file, FileMode.Create, FileAccess.Write, FileShare.Read, bufferSize: 1 << 20);
        }

        return Console.IsOutputRedirected
            ? new FileStream(new SafeFileHandle(1, ownsHandle: false), FileAccess.Write, bufferSize: 1 << 20)
            : throw new OperatorException("a volume's bytes are nothing for a terminal: name a file, or use a pipe.");
    }

    private static FileStream OpenToRead(string file) =>
        file == Pipe
            ? new FileStream(new SafeFileHandle(0, ownsHandle: false), FileAccess.Read, bufferSize: 1 << 20)
            : new FileStream(file, FileMode.Open, FileAccess.Read, FileShare.Read, bufferSize: 1 << 20);
}
