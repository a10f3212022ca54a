using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Cli.Jobs;
using Storage.Cli.Volumes;
using Storage.Services;

namespace Storage.Cli.Backups;

/// <summary>Volumes to files and pipes, and back.</summary>
internal static class VolumeTransferCommands
{
    private const string Pipe = "-";

    public static Verb Export()
    {
        var verb = new Verb(
            "export",
            "Writes all bytes of a volume to a file, a pipe or a disk: a raw image. A file is replaced only when "
                + "the export is whole.",
            "storage volume export vm1@monday vm1.img",
            "storage volume export vm1@monday | zstd > vm1.img.zst"
        );
        var name = verb.Argument<string>("VOLUME", "The volume, or VOLUME@SNAPSHOT.");
        var file = verb.Takes(File("Where to; '-' for the standard output."));
        var noFollow = verb.Option<bool>(
            "--no-follow",
            "Refuse the old name of a volume that was moved to another pool."
        );
        return verb.Does(
            (run, cancellation) =>
                WriteAsync(
                    run,
                    run.Get(name),
                    run.Get(file),
                    (transfers, to, caller) =>
                        transfers.ExportAsync(
                            new ImageExport(run.Get(name), to)
                            {
                                NoFollow = run.Get(noFollow),
                                Announce = to.ExpectRoom,
                            },
                            caller,
                            cancellation
                        ),
                    cancellation
                )
        );
    }

    public static Verb Import()
    {
        var verb = new Verb(
            "import",
            "Makes a volume of an image: raw, qcow2, vmdk, vhdx, vdi or vhd, also compressed. Nobody can open the "
                + "volume before it is whole.",
            "storage volume import debian.qcow2 golden",
            "storage volume import /dev/vg0/vm1 vm1 --format raw"
        );
        var file = verb.Argument<string>("FILE", "The image, or a disk; '-' for the standard input.");
        var name = verb.Takes(VolumeOutput.Name());
        var size = verb.Option<string?>(
            "--size",
            "Bytes of the image as it comes from a pipe: less is an error then.",
            alias: "-s"
        );
        var format = verb.Option<string?>(
            "--format",
            "The image's format; by default its content tells. 'raw' takes the bytes as they are."
        );
        var largest = verb.Option<string?>(
            "--max-unpacked",
            "Refuse an image that is larger than this when it is unpacked or converted. Default: 1PiB."
        );
        var target = verb.Option<string?>(
            "--target",
            "FILE is a raw image in the bucket of this backup target.",
            "NAME"
        );
        var sha256 = verb.Option<string?>(
            "--sha256",
            "With --target: the image's hash. Without it the image is read twice, to compare it."
        );
        var serial = verb.Takes(VolumeSetCommand.Serial());
        verb.Add(JobCalls.Detach);
        format.AcceptOnlyFromAmong([.. ImageImport.Formats]);
        return verb.Does(
            async (run, cancellation) =>
            {
                string volume = VolumeOutput.Shown(run.Get(name));
                Option[] unfit = run.Has(target) ? [size, largest] : [sha256, JobCalls.Detach];
                if (unfit.FirstOrDefault(run.Has) is { } option)
                {
                    throw new OperatorException(
                        $"{option.Name} works only {(run.Has(target) ? "without" : "with")} --target."
                    );
                }

                if (run.Get(target) is { } store)
                {
                    var request = new Contracts.ImportVolumeRequest
                    {
                        Target = store,
                        Object = run.Get(file),
                        Volume = run.Get(name),
                        Format = run.Get(format) ?? "",
                        Sha256 = run.Get(sha256) ?? "",
                        Serial = run.Get(serial) ?? "",
                        Exclusive = true,
                    };
                    if (
                        await run.RunJobAsync($"importing {volume}", all => all.ImportJob, request, cancellation) is
                        { } job
                    )
                    {
                        run.Print(job.Volume, $"volume {volume} has {Amount.Bytes(job.Volume.Size)}");
                    }

                    return;
                }

                long? bytes = run.Get(size) is { } text
                    ? Amount.ParseBytes(text, ServiceCalls.Warn, isUsuallySmall: true)
                    : null;
                long? most = run.Get(largest) is { } limit ? Amount.ParseBytes(limit, ServiceCalls.Warn) : null;
                await using FileStream from = UserText.OpenFileOrInput(run.Get(file));
                string source = run.Get(file) == Pipe ? "the standard input" : run.Get(file);
                var import = new ImageImport(run.Get(name), from, source)
                {
                    Format = run.Get(format),
                    Size = bytes,
                    MostUnpacked = most,
                    Serial = run.Get(serial) ?? "",
                };
                (Contracts.Volume made, IReadOnlyList<string> formats) = await run.CallAsync(
                    $"importing {volume}",
                    (services, caller) => services.Transfers.ImportAsync(import, caller, cancellation),
                    cancellation
                );
                string origin = formats.Count == 0 ? "" : $" (converted from {string.Join(" and ", formats)})";
                run.Print(made, $"volume {volume} has {Amount.Bytes(made.Size)}{origin}");
            }
        );
    }

    public static Verb ExportChanges()
    {
        var verb = new Verb(
            "export-diff",
            "Writes what has changed in a volume since a snapshot, with a checksum. 'rbd import-diff' reads it too.",
            "storage volume export-diff vm1@tuesday --from monday vm1.tuesday",
            "storage volume export-diff vm1@monday | ssh backup storage volume import-diff - vm1"
        );
        var name = verb.Argument<string>("VOLUME", "The volume, or VOLUME@SNAPSHOT.");
        var file = verb.Takes(File("Where to; '-' for the standard output."));
        var from = verb.Option<string?>(
            "--from",
            "The snapshot since which changes are written; all data without.",
            alias: "--from-snap"
        );
        var start = verb.Option<string?>(
            "--start",
            "Begin at this byte of the volume, to go on with a stream that was cut off."
        );
        return verb.Does(
            (run, cancellation) =>
                WriteAsync(
                    run,
                    run.Get(name),
                    run.Get(file),
                    (transfers, to, caller) =>
                        transfers.ExportChangesAsync(
                            new ChangesExport(
                                run.Get(name),
                                to,
                                run.Get(from),
                                Amount.ParseBytes(run.Get(start) ?? "0", ServiceCalls.Warn, isUsuallySmall: true)
                            ),
                            caller,
                            cancellation
                        ),
                    cancellation
                )
        );
    }

    public static Verb ImportChanges()
    {
        var verb = new Verb(
            "import-diff",
            "Applies changes to a volume, and takes the snapshot that they end with. Refuses a volume that is not "
                + "what the stream builds on. Makes the volume if the stream has all data.",
            "storage volume import-diff vm1.tuesday vm1",
            "ssh ceph rbd export-diff rbd/vm1@monday - | storage volume import-diff - vm1"
        );
        var file = verb.Argument<string>(
            "FILE",
            "What 'export-diff' or 'rbd export-diff' wrote; '-' for the standard input."
        );
        var name = verb.Takes(VolumeOutput.Name());
        var sameBase = verb.Option<bool>(
            "--same-base",
            "The snapshot that the stream builds on equals the volume's of that name, although that one was "
                + "copied from elsewhere. Samples are compared all the same."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                string volume = VolumeOutput.Shown(run.Get(name));
                await using FileStream from = UserText.OpenFileOrInput(run.Get(file), bufferBytes: 1 << 20);
                var import = new ChangesImport(run.Get(name), from, run.Get(sameBase));
                (Contracts.Volume changed, IReadOnlyList<string> doubts) = await run.CallAsync(
                    $"importing {volume}",
                    (services, caller) => services.Transfers.ImportChangesAsync(import, caller, cancellation),
                    cancellation
                );
                foreach (string doubt in doubts)
                {
                    ServiceCalls.Warn(doubt);
                }

                run.Print(
                    changed,
                    !changed.HasSnapshot ? $"volume {volume} has the changes"
                        : doubts.Count == 0 ? $"volume {volume} is what the other was at {changed.Snapshot}"
                        : $"volume {volume} has the changes up to {changed.Snapshot}; not everything could be compared"
                );
            }
        );
    }

    private static Argument<string> File(string description) =>
        new("FILE") { Description = description, DefaultValueFactory = _ => Pipe };

    private static async Task WriteAsync(
        Invocation run,
        string name,
        string file,
        Func<TransferService, UserOutputStream, Caller, Task<long>> export,
        CancellationToken cancellation
    )
    {
        string volume = VolumeOutput.Shown(name);
        if (file == Pipe && !Console.IsOutputRedirected)
        {
            throw new OperatorException("a volume's bytes are nothing for a terminal: name a file, or use a pipe.");
        }

        using UserOutputStream to = UserOutputStream.Open(file);
        _ = await run.CallAsync(
            $"exporting {volume}",
            (services, caller) => export(services.Transfers, to, caller),
            cancellation
        );
        to.Commit();
    }
}
