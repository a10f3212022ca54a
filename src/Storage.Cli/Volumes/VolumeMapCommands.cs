using System.CommandLine;
using System.Runtime.InteropServices;
using System.Text.Json;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cli.Shares;
using Storage.MappedVolumes;
using Storage.MappedVolumes.Servers;

namespace Storage.Cli.Volumes;

/// <summary><c>volume map</c>, <c>unmap</c> and <c>showmapped</c>: volumes as block devices of this machine. Also
/// <c>mapper</c>, which the machine itself runs for them.</summary>
internal static class VolumeMapCommands
{
    private static readonly TimeSpan s_clusterAtBoot = TimeSpan.FromMinutes(3);

    private static VolumeMapper Mapper => VolumeMapper.OfThisMachine(new MapperOptions { Warn = ServiceCalls.Warn });

    public static Verb Map()
    {
        var verb = new Verb(
            "map",
            "Makes a block device of a volume or snapshot on this machine, and prints its path.",
            "storage volume map vm1",
            "storage volume map vm1@monday",
            "storage volume map vm1 --persist --key-file /root/vm1.key"
        );
        var name = verb.Takes(VolumeOutput.Name());
        var via = verb.Option<string?>("--via", "The transport; default: the first that works.");
        var readOnly = verb.Option<bool>("--read-only", "The device refuses writes.");
        var blockSize = verb.Option<string?>(
            "--block-size",
            "Bytes of a logical block: 512, the default, or 4096.",
            "BYTES"
        );
        var persist = verb.Option<bool>("--persist", "Map it again at each boot, until 'unmap'.");
        var external = verb.Option<bool>(
            "--external-mapper",
            "Leave the device's server to 'storage mapper run', which may run in another container."
        );
        verb.Add(PassphraseOptions.KeyFile);
        via.AcceptOnlyFromAmong([.. Enum.GetValues<MapTransport>().Select(transport => Word(transport))]);
        return verb.Does(
            async (run, cancellation) =>
            {
                string? keyFile = run.Get(PassphraseOptions.KeyFile);
                var request = new MapRequest(run.Cluster.Folder, run.Get(name))
                {
                    Via = run.Get(via) is { } word ? Enum.Parse<MapTransport>(word, ignoreCase: true) : null,
                    IsReadOnly = run.Get(readOnly),
                    BlockSize = run.Get(blockSize) is { } typed
                        ? int.CreateSaturating(Amount.ParseBytes(typed, ServiceCalls.Warn, isUsuallySmall: true))
                        : null,
                    IsPersistent = run.Get(persist),
                    Passphrase = keyFile is null ? null : PassphraseOptions.Read(keyFile, "").ToByteArray(),
                    KeyFile = keyFile is null or "-" || IsDescriptor(keyFile) ? null : keyFile,
                };
                var options = new MapperOptions { Warn = ServiceCalls.Warn, UsesExternalServers = run.Get(external) };
                MappedVolume map = await VolumeMapper.OfThisMachine(options).MapAsync(request, cancellation);
                if (map.Problem is not null)
                {
                    ServiceCalls.Warn(map.Problem);
                }

                Console.Out.WriteLine(run.Json ? MessageJson.Write(writer => Write(writer, map)) : map.Device);
            }
        );

        // Such a path, as from a shell's <(…), means nothing at the next boot.
        static bool IsDescriptor(string path) =>
            path == "/dev/stdin" || path.StartsWith("/dev/fd/", StringComparison.Ordinal);
    }

    public static Verb Unmap()
    {
        var verb = new Verb(
            "unmap",
            "Removes a volume's block device from this machine, also for the next boot.",
            "storage volume unmap /dev/ublkb0",
            "storage volume unmap vm1"
        );
        var what = verb.Argument<string>("DEVICE|VOLUME", "The device's path, or the volume as 'showmapped' names it.");
        var force = verb.Option<bool>(
            "--force",
            "Also while it is mounted or open: its users get errors, and lose what is not written yet."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                if (run.Get(force))
                {
                    await run.Outages.AnnounceAsync(
                        $"programs that still use {run.Get(what)} would get errors, and lose what is not written yet",
                        cancellation
                    );
                }

                MappedVolume map = await Mapper.UnmapAsync(run.Get(what), run.Get(force), cancellation)
                    ?? throw new OperatorException(
                        $"{run.Get(what)} is not mapped on this machine; 'storage volume showmapped' lists the maps."
                    );
                if (map.IsPersistent)
                {
                    ServiceCalls.Warn($"volume {map.Name} is no longer mapped at boot; remove it from /etc/fstab too");
                }
            }
        );
    }

    public static Verb ShowMapped() =>
        new Verb("showmapped", "The volumes that are mapped on this machine.", "storage volume showmapped").Does(
            (run, _) =>
            {
                IReadOnlyList<MappedVolume> maps = Mapper.List();
                if (run.Json)
                {
                    Console.Out.WriteLine(
                        MessageJson.Write(writer =>
                        {
                            writer.WriteStartArray();
                            maps.ToList().ForEach(map => Write(writer, map));
                            writer.WriteEndArray();
                        })
                    );
                }
                else
                {
                    Show(run, maps);
                }

                return Task.CompletedTask;
            }
        );

    public static Command MapperGroup() =>
        StorageCommand.Group(
            "mapper",
            "What this machine runs for its mapped volumes: at boot, at shutdown, and for each device.",
            Start(),
            new Verb(
                "stop",
                "Unmounts all shares and unmaps all volumes, by force if need be. What is persistent stays so.",
                "storage mapper stop"
            ).Does(
                async (run, cancellation) =>
                {
                    // A shutdown runs this too, and nothing may come between it and the release.
                    if (OutagePrompt.HasPerson())
                    {
                        await run.Outages.AnnounceAsync(
                            "programs that use a mapped volume or a mounted share of this machine would get errors",
                            cancellation
                        );
                    }

                    return Report([
                        .. await ShareMountCommands.Mounter.ReleaseAllAsync(cancellation),
                        .. await Mapper.ReleaseAllAsync(cancellation),
                    ]);
                }
            ),
            Run(),
            Serve()
        );

    private static Verb Start()
    {
        var verb = new Verb(
            "start",
            "Restores the persistent maps and mounts, and starts the servers that others have lost.",
            "storage mapper start"
        );
        var wait = verb.Option<bool>("--wait", "Wait for the cluster for as long as it takes. Default: three minutes.");
        return verb.Does(
            async (run, cancellation) =>
            {
                TimeSpan patience = run.Get(wait) ? TimeSpan.MaxValue : s_clusterAtBoot;
                IReadOnlyList<string>[] failures = await Task.WhenAll(
                    Mapper.RestoreAsync(patience, cancellation),
                    ShareMountCommands.Mounter.RestoreAsync(patience, cancellation)
                );
                return Report([.. failures.SelectMany(some => some)]);
            }
        );
    }

    private static Verb Run()
    {
        var verb = new Verb(
            "run",
            "Runs the servers of all maps in the foreground, for a container. Other containers may make the maps.",
            "storage mapper run"
        )
        {
            IsDaemon = true,
        };
        return verb.Does(
            async (_, _) =>
            {
                using var stop = new CancellationTokenSource();
                using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop);
                using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop);
                await MapSupervisor.RunAsync(new MapperOptions { Warn = ServiceCalls.Warn }, stop.Token);

                void Stop(PosixSignalContext signal)
                {
                    signal.Cancel = true;
                    stop.Cancel();
                }
            }
        );
    }

    private static Verb Serve()
    {
        var verb = new Verb(
            "serve",
            "Serves one device in the foreground. 'volume map' starts this by itself.",
            "storage mapper serve /run/storage-maps/UUID"
        );
        var folder = verb.Argument<string>("FOLDER", "The map's folder.");
        verb.IsDaemon = true;
        return verb.Does((run, _) => MapServer.RunAsync(run.Get(folder)));
    }

    private static int Report(IReadOnlyList<string> failures)
    {
        failures.ToList().ForEach(ServiceCalls.Warn);
        return failures.Count == 0 ? 0 : Verb.Failure;
    }

    private static string Word(Enum value) => value.ToString().ToLowerInvariant();

    private static void Show(Invocation run, IReadOnlyList<MappedVolume> maps)
    {
        Table table = Terminal.Table("VOLUME", "DEVICE", "VIA", "SIZE", "ACCESS", "AT BOOT", "STATE");
        foreach (MappedVolume map in maps)
        {
            table.Row(
                map.Name.ToString(),
                map.Device ?? "-",
                map.Via is { } via ? Word(via) : "-",
                map.Device is null ? "-" : Amount.Bytes(map.Size),
                map.IsReadOnly ? "read" : "write",
                map.IsPersistent ? "yes" : "no",
                Terminal.Colored(Word(map.State), map.State == MapState.Live)
            );
        }

        run.Out.Write(table);
        foreach (MappedVolume map in maps.Where(map => map.Problem is not null))
        {
            Console.Out.WriteLine($"{map.Name}: {map.Problem}");
        }
    }

    // The first five fields are those of rbd, with its values for what is missing.
    private static void Write(Utf8JsonWriter writer, MappedVolume map)
    {
        writer.WriteStartObject();
        writer.WriteString("pool", map.Name.Pool);
        writer.WriteString("namespace", map.Name.Namespace ?? "");
        writer.WriteString("name", map.Name.ShortName);
        writer.WriteString("snap", map.Name.Snapshot ?? "-");
        writer.WriteString("device", map.Device);
        writer.WriteString("link", map.Link);
        writer.WriteString("uuid", map.Uuid);
        writer.WriteString("via", map.Via is { } via ? Word(via) : null);
        writer.WriteNumber("size", map.Size);
        writer.WriteNumber("block_size", map.BlockSize);
        writer.WriteBoolean("read_only", map.IsReadOnly);
        writer.WriteBoolean("persistent", map.IsPersistent);
        writer.WriteString("state", Word(map.State));
        writer.WriteString("problem", map.Problem);
        if (map.ServerProcess is { } process)
        {
            writer.WriteNumber("server_pid", process);
        }

        writer.WriteEndObject();
    }
}
