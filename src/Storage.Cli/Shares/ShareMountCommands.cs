using System.CommandLine;
using System.Text.Json;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.MappedVolumes;
using Storage.MappedVolumes.Shares;

namespace Storage.Cli.Shares;

/// <summary><c>share mount</c>, <c>umount</c> and <c>mounts</c>: shares as folders of this machine.</summary>
internal static class ShareMountCommands
{
    public static ShareMounter Mounter => ShareMounter.OfThisMachine(new MapperOptions { Warn = ServiceCalls.Warn });

    public static Verb Mount()
    {
        var verb = new Verb(
            "mount",
            "Mounts a share on this machine under its cluster identity. The mount follows the share between gateways.",
            "storage share mount team /mnt/team",
            "storage share mount isos /mnt/isos --read-only --persist"
        );
        var name = verb.Takes(ShareCommands.Name());
        var folder = verb.Argument<string>("DIR", "The mount point; it is made if it is missing.");
        var readOnly = verb.Option<bool>("--read-only", "This machine cannot change the share.");
        var persist = verb.Option<bool>("--persist", "Mount it again at each boot, until 'umount'.");
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new ShareMountRequest(run.Cluster.Folder, run.Get(name), run.Get(folder))
                {
                    IsReadOnly = run.Get(readOnly),
                    IsPersistent = run.Get(persist),
                };
                MountedShare mount = await Mounter.MountAsync(request, cancellation);
                if (mount.Problem is not null)
                {
                    ServiceCalls.Warn(mount.Problem);
                }

                Console.Out.WriteLine(
                    run.Json
                        ? MessageJson.Write(writer => Write(writer, mount))
                        : $"share {mount.Name} is mounted at {mount.Path}"
                );
            }
        );
    }

    public static Verb Unmount()
    {
        var verb = new Verb(
            "umount",
            "Unmounts a share from this machine, also for the next boot.",
            "storage share umount /mnt/team",
            "storage share umount team"
        );
        var what = verb.Argument<string>("DIR|SHARE", "The mount point, or the share as 'mounts' names it.");
        var force = verb.Option<bool>(
            "--force",
            "Also while it is in use or does not answer: its users lose what is not written yet."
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

                MountedShare mount = await Mounter.UnmountAsync(run.Get(what), run.Get(force), cancellation)
                    ?? throw new OperatorException(
                        $"{run.Get(what)} is not mounted on this machine; 'storage share mounts' lists the mounts."
                    );
                if (mount.IsPersistent)
                {
                    ServiceCalls.Warn($"share {mount.Name} is no longer mounted at boot");
                }
            }
        );
    }

    public static Verb List() =>
        new Verb("mounts", "The shares that 'mount' has mounted on this machine.", "storage share mounts").Does(
            (run, _) =>
            {
                List<MountedShare> mounts = [.. Mounter.List()];
                if (run.Json)
                {
                    Console.Out.WriteLine(
                        MessageJson.Write(writer =>
                        {
                            writer.WriteStartArray();
                            mounts.ForEach(mount => Write(writer, mount));
                            writer.WriteEndArray();
                        })
                    );
                }
                else
                {
                    Show(run, mounts);
                }

                return Task.CompletedTask;
            }
        );

    private static string Word(MapState state) => state.ToString().ToLowerInvariant();

    private static void Show(Invocation run, List<MountedShare> mounts)
    {
        Table table = Terminal.Table("SHARE", "DIR", "ACCESS", "AT BOOT", "STATE");
        foreach (MountedShare mount in mounts)
        {
            table.Row(
                mount.Name.ToString(),
                mount.Path,
                mount.IsReadOnly ? "read" : "write",
                mount.IsPersistent ? "yes" : "no",
                Terminal.Colored(Word(mount.State), mount.State == MapState.Live)
            );
        }

        run.Out.Write(table);
        foreach (MountedShare mount in mounts.Where(mount => mount.Problem is not null))
        {
            Console.Out.WriteLine($"{mount.Name}: {mount.Problem}");
        }
    }

    private static void Write(Utf8JsonWriter writer, MountedShare mount)
    {
        writer.WriteStartObject();
        writer.WriteString("full_name", mount.Name.ToString());
        writer.WriteString("uuid", mount.Uuid);
        writer.WriteString("path", mount.Path);
        writer.WriteBoolean("read_only", mount.IsReadOnly);
        writer.WriteBoolean("persistent", mount.IsPersistent);
        writer.WriteString("state", Word(mount.State));
        writer.WriteString("problem", mount.Problem);
        if (mount.Port is { } port)
        {
            writer.WriteNumber("relay_port", port);
        }

        if (mount.RelayProcess is { } process)
        {
            writer.WriteNumber("relay_pid", process);
        }

        writer.WriteEndObject();
    }
}
