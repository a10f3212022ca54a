using System.CommandLine;
using System.Globalization;
using System.Text.Json;
using Spectre.Console;
using Storage.Block;
using Storage.Cli.Commands;
using Storage.Client;
using Storage.Luks;
using Storage.Volumes;
using Storage.Wire;

namespace Storage.Cli.Data;

/// <summary><c>volume</c>: virtual disks.</summary>
internal static class VolumeCommands
{
    public static Command Build() =>
        StorageCommand.Group(
            "volume",
            "Volumes: thin virtual disks, served over NBD.",
            Create(),
            List(),
            Info(),
            Remove(),
            Resize(),
            Rename(),
            VolumeMoveCommands.Move(),
            VolumeMoveCommands.Copy(),
            VolumeCloneCommands.Clone(),
            VolumeCloneCommands.Children(),
            Jobs.VolumeJobCommands.Flatten(),
            VolumeTransferCommands.Export(),
            VolumeTransferCommands.Import(),
            VolumeTransferCommands.ExportChanges(),
            VolumeTransferCommands.ImportChanges(),
            VolumeBackupCommands.Build(),
            VolumeBackupCommands.Restore(),
            VolumeUsageCommand.Build(),
            VolumeLimitCommands.Build(),
            VolumeCacheCommand.Build(),
            VolumeTopCommand.Build(),
            VolumeKeyCommands.Build(),
            VolumeGroupCommands.Build(),
            VolumeTrashCommands.Build(),
            VolumeNamespaceCommands.Build(),
            VolumeMetadataCommands.Build(),
            VolumeOpenerCommands.Reconnect(),
            VolumeOpenerCommands.Disconnect(),
            VolumeSnapshotCommands.Build(),
            VolumeLockCommands.Build()
        );

    internal static Argument<string> Name() =>
        new("VOLUME") { Description = "NAME, POOL/NAME for another pool than 'volumes', or POOL/NAMESPACE/NAME." };

    private static Verb Create()
    {
        Argument<string> name = Name();
        var size = new Option<string>("--size", "-s")
        {
            Description = "Its size, as in 10G; bytes without a unit. Up to 1PiB.",
            Required = true,
        };
        var order = new Option<int>("--object-order")
        {
            Description = "Data objects have two to this power bytes; 16 to 23.",
            DefaultValueFactory = _ => VolumeInfo.DefaultObjectOrder,
        };
        var lenient = new Option<bool>("--if-not-exists")
        {
            Description = "An existing volume of that name and size is success.",
        };
        return new Verb(
            "create",
            "Creates an empty volume; it takes no space until it is written to.",
            "storage volume create vm1 --size 10G",
            "storage volume create fast/db --size 1TiB",
            "storage volume create secret --size 10G --encrypt --key-file FILE"
        )
        {
            name,
            size,
            order,
            lenient,
            VolumeKeyCommands.Encrypt,
            VolumeKeyCommands.KeyFile,
        }.Does(
            async (run, cancellation) =>
            {
                VolumeName wanted = VolumeName.Parse(run.Get(name));
                long bytes = VolumeSizes.Parse(run.Get(size)!, Warn);
                LuksChange? container = VolumeKeyCommands.MakeContainer(run, wanted);
                VolumeInfo info = await RunOnLoopAsync(run, cancellation, CreateAsync).ConfigureAwait(false);
                Print(run, info, $"volume {wanted} has {Amount.Bytes(info.UsableSize)}");

                async Task<VolumeInfo> CreateAsync(VolumeStore volumes)
                {
                    try
                    {
                        return container is null
                            ? await volumes
                                .CreateAsync(wanted, bytes, run.Get(order), cancellation)
                                .ConfigureAwait(true)
                            : await volumes
                                .Containers.CreateEncryptedAsync(wanted, bytes, run.Get(order), container, cancellation)
                                .ConfigureAwait(true);
                    }
                    catch (VolumeException e) when (e.Problem == VolumeProblem.Exists && run.Get(lenient))
                    {
                        VolumeInfo there = await volumes.GetAsync(wanted, cancellation).ConfigureAwait(true);
                        return ExpectSame(there, bytes, container is not null);
                    }
                }
            }
        );
    }

    private static VolumeInfo ExpectSame(VolumeInfo there, long bytes, bool encrypted) =>
        StateOf(there) is { } state ? throw new OperatorException($"volume {there.Name} exists, but is {state}.")
        : encrypted && there.DataOffset == 0
            ? throw new OperatorException(
                $"volume {there.Name} exists, and is not encrypted; 'storage volume copy --encrypt' makes one that is."
            )
        : there.UsableSize != bytes && there.Size != there.SizeFor(bytes)
            ? throw new OperatorException(
                $"volume {there.Name} exists with {there.UsableSize} bytes, not {bytes}; 'storage volume resize' "
                    + "changes that."
            )
        : there;

    // Why guests cannot use a volume as it is here; null if they can.
    private static string? StateOf(VolumeInfo info) =>
        info switch
        {
            { IsRemoving: true } => "being removed",
            { MovedTo: not null } => "moved",
            { Maker.CopyOf: not null } => "being copied",
            { Maker: not null } => "being created",
            { IsImporting: true } => "being imported",
            { State: VolumeState.RollingBack(string snapshot) } => $"being rolled back to {snapshot}",
            _ => null,
        };

    internal static void Warn(string text) => Console.Error.WriteLine($"storage: {text}");

    private static Verb List()
    {
        var pool = new Argument<string>("POOL")
        {
            Description = "The pool, or POOL/NAMESPACE.",
            DefaultValueFactory = _ => VolumeName.DefaultPool,
        };
        return new Verb("ls", "The volumes of a pool.", "storage volume ls", "storage volume ls fast --json")
        {
            pool,
        }.Does(
            async (run, cancellation) =>
            {
                (string poolName, string prefix) = SplitPlace(run.Get(pool));
                IReadOnlyList<ListedVolume> listed = await RunOnLoopAsync(run, cancellation, volumes =>
                        volumes.Listing.ReadAsync(poolName, prefix, cancellation).AsTask()
                    )
                    .ConfigureAwait(false);
                var infos = new List<VolumeInfo>();
                int damaged = 0;
                foreach ((VolumeName name, VolumeInfo? info, string? damage) in listed)
                {
                    if (damage is not null)
                    {
                        Warn(damage);
                        damaged++;
                        continue;
                    }

                    // Without a header only the name is left.
                    infos.Add(
                        info ?? new VolumeInfo(name, "", 0, 0, VolumeInfo.DefaultObjectOrder, 0, IsRemoving: true)
                    );
                }

                if (run.Json)
                {
                    Console.Out.WriteLine(
                        MessageJson.Write(writer =>
                        {
                            writer.WriteStartArray();
                            infos.ForEach(info => Write(writer, info));
                            writer.WriteEndArray();
                        })
                    );
                }
                else
                {
                    Show(infos).Print(run.Out);
                }

                if (damaged > 0)
                {
                    throw new OperatorException($"{damaged} volumes are not listed: their headers cannot be read.");
                }
            }
        );
    }

    private static LongTable Show(List<VolumeInfo> infos)
    {
        var table = new LongTable("NAME", ">SIZE", ">OBJECT", "CREATED", "ID", ">CLIENTS");
        foreach (VolumeInfo info in infos)
        {
            table.Row(
                info.Name + (StateOf(info) is { } state ? $" ({state})" : ""),
                Amount.Bytes(info.UsableSize),
                Amount.Bytes(info.ObjectSize),
                Time(info),
                info.Id,
                info.Openers.All.Sum(opener => opener.ClientCount)
            );
        }

        return table;
    }

    /// <summary>Lists volumes.</summary>
    /// <param name="volumes">The store.</param>
    /// <param name="place">POOL for all of a pool, or POOL/NAMESPACE.</param>
    /// <param name="cancellation">Gives up.</param>
    internal static async ValueTask<IEnumerable<VolumeName>> ListAsync(
        VolumeStore volumes,
        string place,
        CancellationToken cancellation
    )
    {
        (string pool, string prefix) = SplitPlace(place);
        return await volumes.ListBeginningWithAsync(pool, prefix, cancellation).ConfigureAwait(false);
    }

    private static (string Pool, string Prefix) SplitPlace(string place) =>
        place.Split('/', 2) is [string pool, string inside] ? (pool, inside + "/") : (place, "");

    private static Verb Info()
    {
        Argument<string> name = Name();
        return new Verb("info", "What is known of a volume.", "storage volume info demo") { name }.Does(
            (run, cancellation) => RunAsync(run, cancellation, async volumes =>
                {
                    VolumeInfo info = await volumes
                        .GetAsync(VolumeName.Parse(run.Get(name)), cancellation)
                        .ConfigureAwait(false);
                    var seen = new Dictionary<ulong, DateTimeOffset?>();
                    foreach (VolumeOpener opener in info.Openers.All)
                    {
                        seen[opener.Session] = await volumes
                            .Openers.GetLastSeenAsync(info, opener, cancellation)
                            .ConfigureAwait(false);
                    }

                    VolumeName? moved = info.MovedTo is { } place
                        ? await volumes.Moved.FindNameAsync(info, place, cancellation).ConfigureAwait(false)
                        : null;
                    (VolumeName Name, bool IsRemoved)? parent = await volumes
                        .Clones.FindParentAsync(info, cancellation)
                        .ConfigureAwait(false);
                    Print(
                        run,
                        info,
                        seen: seen,
                        parent: parent?.Name,
                        text: $"""
                        volume {info.Name}:
                          size:         {Amount.Bytes(info.UsableSize)} ({info.UsableSize} bytes){(
                            info.DataOffset == 0 ? "" : ", encrypted"
                        )}
                          object size:  {Amount.Bytes(info.ObjectSize)}, at most {Amount.Count(
                            info.ObjectCount
                        )} objects
                          pool:         {info.Name.Pool} (id {info.PoolId})
                          id:           {info.Id} (data objects volume_data.{info.Id}.*)
                          created:      {Time(info)}{(
                            parent is { } known
                                ? $"\n  clone of:     {known.Name}{(known.IsRemoved ? " (removed)" : "")}"
                                : ""
                        )}{(
                            moved is not null ? $"\n  moved to:     {moved}"
                            : info is { Mirror.IsCopy: true, IsRemoving: false } ? "\n  a mirror's copy"
                            : StateOf(info) is { } state ? $"\n  {state}"
                            : ""
                        )}
                          snapshots:    {(
                            info.Snapshots.Visible.Count == 0
                                ? "none"
                                : string.Join(
                                    ", ",
                                    info.Snapshots.Visible.Select(snapshot => snapshot.Name + Describe(snapshot.State))
                                )
                        )}
                          open for:     {VolumeOpenerCommands.Describe(info, seen)}
                        """
                    );
                })
        );
    }

    private static Verb Remove()
    {
        Argument<string> name = Name();
        var now = new Option<bool>("--now") { Description = "Remove it for good and free its space at once." };
        var withSnapshots = new Option<bool>("--with-snapshots")
        {
            Description = "Also if it has snapshots: they go into the trash with it, or with --now for good.",
        };
        var keep = new Option<string>("--keep")
        {
            Description = "How long it stays in the trash at least; up to 3650d.",
            DefaultValueFactory = _ => "7d",
        };
        return new Verb(
            "rm",
            "Removes a volume: it goes to the trash, from where 'volume trash restore' brings it back.",
            "storage volume rm vm1",
            "storage volume rm vm1 --now"
        )
        {
            name,
            now,
            withSnapshots,
            keep,
        }.Does((run, cancellation) => RunAsync(run, cancellation, async volumes =>
                {
                    VolumeName wanted = VolumeName.Parse(run.Get(name));
                    if (run.Get(now) && run.Has(keep))
                    {
                        Warn("--keep has no effect beside --now, which removes the volume for good.");
                    }

                    TimeSpan? time = run.Get(now) ? null : Durations.Parse(run.Get(keep)!);
                    string text = $"volume {wanted} removed";
                    try
                    {
                        using var progress = new Progress($"removing {wanted}");
                        TrashedVolume? trashed = await volumes
                            .Trash.TrashOrRemoveAsync(
                                wanted,
                                time,
                                run.Get(withSnapshots),
                                progress.Report,
                                cancellation
                            )
                            .ConfigureAwait(false);
                        text += trashed is null
                            ? ""
                            : $"; it stays in the trash until {Time(trashed.Expires.ToUnixTimeMilliseconds())} "
                                + $"('storage volume trash restore {wanted}')";
                    }
                    catch (VolumeException e) when (e.Problem == VolumeProblem.HasSnapshots)
                    {
                        throw new OperatorException($"{e.Message}, or add --with-snapshots");
                    }

                    if (!run.Json)
                    {
                        run.Out.WriteLine(text);
                    }
                }));
    }

    private static Verb Resize()
    {
        Argument<string> name = Name();
        var size = new Option<string>("--size", "-s")
        {
            Description = "The new size, as in 20G; bytes without a unit. Up to 1PiB.",
            Required = true,
        };
        var shrink = new Option<bool>("--allow-shrink")
        {
            Description = "Let the volume become smaller; what is beyond the new end is lost.",
        };
        return new Verb(
            "resize",
            "Changes a volume's size. Guests see it once they have reconnected.",
            "storage volume resize vm1 --size 20G",
            "storage volume resize vm1 --size 20G --qemu /run/vm1.qmp"
        )
        {
            name,
            size,
            shrink,
            VolumeOpenerCommands.Qemu,
        }.Does((run, cancellation) => RunAsync(run, cancellation, async volumes =>
                {
                    VolumeName wanted = VolumeName.Parse(run.Get(name));
                    long bytes = VolumeSizes.Parse(run.Get(size)!, Warn);
                    VolumeInfo before = await volumes.GetWholeAsync(wanted, cancellation).ConfigureAwait(false);
                    VolumeSizes.RefuseLoss(before, run.Get(size)!, run.Get(shrink));
                    VolumeInfo info = await volumes
                        .ResizeAsync(wanted, before.SizeFor(bytes), run.Get(shrink), cancellation)
                        .ConfigureAwait(false);
                    if (run.Get(VolumeOpenerCommands.Qemu) is { } monitor)
                    {
                        await VolumeOpenerCommands
                            .TellGuestAsync(volumes, info, monitor, cancellation)
                            .ConfigureAwait(false);
                        Print(
                            run,
                            info,
                            $"volume {info.Name} has {Amount.Bytes(info.UsableSize)}, and its guest knows"
                        );
                        return;
                    }

                    Print(
                        run,
                        info,
                        $"volume {info.Name} has {Amount.Bytes(info.UsableSize)}"
                            + VolumeOpenerCommands.NextAfterResize(info)
                    );
                }));
    }

    private static Verb Rename()
    {
        Argument<string> name = Name();
        var target = new Argument<string>("NEW") { Description = "The new name, in the same pool." };
        return new Verb("rename", "Renames a volume.", "storage volume rename vm1 vm1-old") { name, target }.Does(
            (run, cancellation) => RunAsync(run, cancellation, async volumes =>
                {
                    VolumeName from = VolumeName.Parse(run.Get(name));
                    VolumeName to = from.ParseBeside(run.Get(target));
                    await volumes.RenameAsync(from, to, cancellation).ConfigureAwait(false);
                    Print(
                        run,
                        await volumes.GetAsync(to, cancellation).ConfigureAwait(false),
                        $"volume {from} is now {to}"
                    );
                })
        );
    }

#pragma warning disable CA1068 // a function reads best as the last argument
    internal static Task RunAsync(Invocation run, CancellationToken cancellation, Func<VolumeStore, Task> function) =>
#pragma warning restore CA1068
        DataSession.RunAsync(run, cancellation, client => function(CreateStore(run, client)));

#pragma warning disable CA1068 // a function reads best as the last argument
    /// <summary>Runs a function that reads or writes volumes: on the client's loop, where they live.</summary>
    internal static Task<T> RunOnLoopAsync<T>(
        Invocation run,
        CancellationToken cancellation,
        Func<VolumeStore, Task<T>> function
    ) =>
#pragma warning restore CA1068
        DataSession.RunOnLoopAsync(run, cancellation, client => function(CreateStore(run, client)));

    internal static VolumeStore CreateStore(Invocation run, IObjectClient client) =>
        new(client, TimeProvider.System, ClientSession.NewRandom(), new AdminVolumeAuthority(() => run.Admin))
        {
            Waiting = Warn,
        };

    internal static void Print(
        Invocation run,
        VolumeInfo info,
        string text,
        Dictionary<ulong, DateTimeOffset?>? seen = null,
        VolumeName? parent = null
    )
    {
        if (run.Json)
        {
            Console.Out.WriteLine(MessageJson.Write(writer => Write(writer, info, seen, parent)));
        }
        else
        {
            run.Out.WriteLine(text);
        }
    }

    internal static void Write(
        Utf8JsonWriter writer,
        VolumeInfo info,
        Dictionary<ulong, DateTimeOffset?>? seen = null,
        VolumeName? parent = null
    )
    {
        writer.WriteStartObject();
        WriteName(writer, info.Name);
        writer.WriteString("id", info.Id);
        writer.WriteNumber("size", info.UsableSize);
        writer.WriteBoolean("encrypted", info.DataOffset > 0);
        writer.WriteNumber("object_size", info.ObjectSize);
        writer.WriteString("created", Time(info));
        writer.WriteBoolean("removing", info.IsRemoving);
        writer.WriteBoolean("importing", info.IsImporting);
        if (info.Snapshot is { } snapshot)
        {
            writer.WriteString("snapshot", snapshot.Name);
            writer.WriteNumber("snapshot_id", snapshot.Id);
        }

        if (parent is not null)
        {
            writer.WriteString("parent", parent.ToString());
        }

        writer.WritePropertyName("snapshots");
        Write(writer, info.Snapshots.Visible);
        writer.WritePropertyName("openers");
        VolumeOpenerCommands.Write(writer, info.Openers.All, seen);
        writer.WriteEndObject();
    }

    internal static void WriteName(Utf8JsonWriter writer, VolumeName name)
    {
        writer.WriteString("name", name.ShortName);
        writer.WriteString("pool", name.Pool);
        if (name.Namespace is { } inside)
        {
            writer.WriteString("namespace", inside);
        }
    }

    internal static void Write(Utf8JsonWriter writer, IReadOnlyList<VolumeSnapshot> snapshots)
    {
        writer.WriteStartArray();
        foreach (VolumeSnapshot snapshot in snapshots)
        {
            writer.WriteStartObject();
            writer.WriteString("name", snapshot.Name);
            writer.WriteNumber("id", snapshot.Id);
            writer.WriteNumber("size", snapshot.Size);
            writer.WriteString("created", Time(snapshot.CreatedUnixMilliseconds));
            writer.WriteString(
                "state",
                snapshot.State switch
                {
                    SnapshotState.Ready => "ready",
                    SnapshotState.Creating => "creating",
                    _ => "removing",
                }
            );
            writer.WriteEndObject();
        }

        writer.WriteEndArray();
    }

    internal static string Describe(SnapshotState state) =>
        state switch
        {
            SnapshotState.Creating => " (not finished)",
            SnapshotState.Removing => " (being removed)",
            _ => "",
        };

    private static string Time(VolumeInfo info) => Time(info.CreatedUnixMilliseconds);

    internal static string Time(long unixMilliseconds) =>
        DateTimeOffset
            .FromUnixTimeMilliseconds(unixMilliseconds)
            .ToString("yyyy-MM-ddTHH:mm:ssZ", CultureInfo.InvariantCulture);
}
