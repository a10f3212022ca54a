using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Nodes.Libvirt;
using Storage.Nodes.Results;

namespace Storage.Cli.Libvirt;

/// <summary><c>libvirt attach</c>, <c>libvirt detach</c> and <c>libvirt ls</c>.</summary>
internal static class LibvirtDiskCommands
{
    public static Verb Attach()
    {
        var verb = new Verb(
            "attach",
            "Gives a running or stopped guest a volume as a disk, for good.",
            "storage libvirt attach web vm1",
            "storage libvirt attach web images --read-only --nbd"
        );
        var guest = verb.Takes(Guest());
        var volume = verb.Argument<string>("VOLUME", "The volume, or VOLUME@SNAPSHOT.");
        var vhost = verb.Option<bool>(
            "--vhost",
            "Use vhost-user. This is the default wherever the guest's memory is or can be shared."
        );
        var nbd = verb.Option<bool>("--nbd", "Use NBD, which needs no shared memory.");
        var readOnly = verb.Option<bool>("--read-only", "The guest may only read, and so may others.");
        var target = verb.Option<string?>(
            "--target",
            "vda, vdb, … for a virtio disk; sda, sdb, … for a SCSI disk. Default: the first free vd….",
            "DEVICE"
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new DiskRequest(run.Get(guest), run.Get(volume))
                {
                    IsVhost = (run.Get(vhost), run.Get(nbd)) switch
                    {
                        (true, true) => throw new OperatorException("give --vhost or --nbd, not both."),
                        (false, false) => null,
                        (bool isVhost, _) => isVhost,
                    },
                    IsReadOnly = run.Get(readOnly),
                    Target = run.Get(target),
                };
                LibvirtSetup setup = SetupOf(run, changes: true);
                GuestDiskState disk = await run.CallAsync(
                    (services, _) =>
                        new DiskAddition(setup, run.Cluster, services, new Virsh()).RunAsync(request, cancellation),
                    cancellation
                );
                string mode = (disk.Protocol == "nbd" ? "NBD" : "vhost-user") + (disk.ReadOnly ? ", read-only" : "");
                Print(run, disk, $"guest {disk.Guest} has volume {disk.Volume} as {disk.Target} ({mode})");
            }
        );
    }

    public static Verb Detach()
    {
        var verb = new Verb(
            "detach",
            "Takes a disk from a running or stopped guest. The volume keeps its data.",
            "storage libvirt detach web vm1"
        );
        var guest = verb.Takes(Guest());
        var volume = verb.Argument<string>("VOLUME", "The volume, or its device, such as vdb.");
        return verb.Does(
            async (run, cancellation) =>
            {
                LibvirtSetup setup = SetupOf(run, changes: true);
                var removal = new DiskRemoval(
                    setup,
                    new Virsh(),
                    setup.OpenHook(ServiceCalls.Warn),
                    setup.ConnectAsync
                );
                if (
                    OutagePrompt.HasPerson()
                    && await removal.FindEffectAsync(run.Get(guest), run.Get(volume), cancellation) is { } effect
                )
                {
                    await run.Outages.AnnounceAsync(effect, cancellation);
                }

                GuestDiskState disk = await removal.RunAsync(run.Get(guest), run.Get(volume), cancellation);
                Print(run, disk, $"guest {disk.Guest} no longer has volume {disk.Volume} as {disk.Target}");
            }
        );
    }

    public static Verb List()
    {
        var verb = new Verb(
            "ls",
            "The volumes of this machine's guests, and where they are attached.",
            "storage libvirt ls"
        );
        var guest = verb.Takes(Guest());
        guest.Arity = ArgumentArity.ZeroOrOne;
        return verb.Does(
            async (run, cancellation) =>
            {
                LibvirtSetup setup = SetupOf(run, changes: false);
                IReadOnlyList<GuestDiskState> disks = await run.CallAsync(
                    (services, _) =>
                        new DiskListing(
                            setup,
                            new Virsh(),
                            new(services.GuestAttachments),
                            new(setup, run.Cluster)
                        ).ListAsync(run.Get(guest), cancellation),
                    cancellation
                );
                var table = new LongTable("GUEST", "STATE", "DISK", "VOLUME", "BY", "MODE", "ATTACHED TO", "PROBLEM");
                foreach (GuestDiskState disk in disks)
                {
                    table.Row(
                        disk.Guest,
                        disk.Running ? "running" : "stopped",
                        disk.Target,
                        disk.Volume,
                        disk.Protocol,
                        disk.ReadOnly ? "ro" : "rw",
                        string.Join(", ", disk.AttachedTo),
                        disk.Problem
                    );
                }

                run.Print(disks, table.Print);
            }
        );
    }

    private static Argument<string> Guest() => new("GUEST") { Description = "The guest's name or UUID in libvirt." };

    private static LibvirtSetup SetupOf(Invocation run, bool changes)
    {
        LibvirtSetup setup = LibvirtSetup.Read();
        run.Cluster = setup.RequireCluster(run.Data is null ? null : run.Cluster);
        return changes && !Environment.IsPrivilegedProcess
            ? throw new OperatorException("only root can change a guest's volumes.")
            : setup;
    }

    private static void Print(Invocation run, GuestDiskState disk, string outcome)
    {
        run.Print(disk, string.Join('\n', disk.Changes.Append(outcome)));
        disk.Advice.ToList().ForEach(ServiceCalls.Warn);
    }
}
