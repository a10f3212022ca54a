using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Machine;
using Storage.Nodes.Guests;
using Storage.Nodes.Processes;
using Storage.Nodes.Results;

namespace Storage.Nodes.Libvirt;

/// <summary>Sets this machine up as a hypervisor, and takes that back. Both may be repeated at any point.</summary>
/// <param name="hookOf">Makes the hook of a setup.</param>
public sealed class HypervisorInstaller(Func<LibvirtSetup, LibvirtHook> hookOf)
{
    private const string Agent = "storage-libvirt.service";
    private const UnixFileMode Passable = (UnixFileMode)0b111_101_101;

    // The first release that runs the scripts of qemu.d.
    private static readonly Version s_leastLibvirt = new(6, 5);
    private static readonly TimeSpan s_catchUpWait = TimeSpan.FromMinutes(1);

    private readonly HookScript _script = new();
    private readonly LocalGuests _guests = new();

    private static bool HasAgentUnit =>
        Directory.Exists("/run/systemd/system") && SystemTool.TryRun("systemctl", "cat", Agent).ExitCode == 0;

    /// <summary>Installs the hook, lets QEMU reach the gateway, starts the agent, and attaches the volumes of running
    /// guests.</summary>
    /// <exception cref="OperatorException">It cannot be done; the message says why.</exception>
    public async Task<HypervisorSetup> InstallAsync(
        ClusterFile cluster,
        SetupRequest request,
        CancellationToken cancellation
    )
    {
        RequireRoot();
        if (LibvirtRelease.FindInstalled() is not { } libvirt || libvirt < s_leastLibvirt)
        {
            throw new OperatorException($"install libvirt {s_leastLibvirt} or later first, with its command virsh.");
        }

        _script.RefuseForeign();
        LibvirtSetup? before = LibvirtSetup.TryRead();
        LibvirtSetup setup = await request.PlanAsync(cluster, before, cancellation);
        if (before is not null && (before.Cluster, before.Node) != (setup.Cluster, setup.Node))
        {
            RefuseWhileUsed(
                _guests.Running().Where(guest => guest.Disks.Any(before.Manages)),
                $"run with volumes that are attached to {before.Node} in the cluster of {before.Cluster}: stop them"
            );
        }

        var result = new HypervisorSetup { Node = setup.Node };
        result.Changes.Add(Store(setup, before));
        if (SocketAccess.Grant(setup))
        {
            result.Changes.Add($"gave QEMU's user access to the disks' sockets in {setup.VhostFolder}");
        }

        result.Changes.Add(_script.Install(HookScript.TextOf(setup, Program())));
        Confine(setup, cluster, result);

        // Also if nothing has changed: an earlier call may have ended before this step.
        IReadOnlyList<string> daemons = await _script.ReloadLibvirtAsync(cancellation);
        result.Changes.Add(result.Changes.Count == 0 ? [] : daemons.Select(daemon => $"had {daemon} reload its hooks"));
        StartAgent(result);
        await CatchUpAsync(setup, result, cancellation);
        return result;
    }

    /// <summary>Removes all that <see cref="InstallAsync"/> has added.</summary>
    /// <exception cref="OperatorException">Guests still need it.</exception>
    public async Task<HypervisorSetup> UndoAsync(CancellationToken cancellation)
    {
        RequireRoot();
        LibvirtSetup? setup = LibvirtSetup.TryRead();
        var result = new HypervisorSetup { Node = setup?.Node ?? "" };
        if (setup is not null)
        {
            RefuseWhileUsed(
                _guests
                    .Running()
                    .Where(guest => guest.Disks.Any(setup.Manages))
                    .Concat(_guests.Defined().Where(guest => guest.Disks.Any(disk => disk.Note is not null))),
                "have volumes: take those away with 'storage libvirt detach GUEST VOLUME', or undefine the guests"
            );
            await CatchUpAsync(setup, result, cancellation);
        }

        if (HasAgentUnit && SystemTool.TryRun("systemctl", "is-enabled", Agent).ExitCode == 0)
        {
            SystemTool.Run("systemctl", "disable", "--now", Agent);
            result.Changes.Add($"stopped and disabled {Agent}");
        }

        result.Changes.Add(_script.Remove());
        result.Changes.Add(new GuestConfinement().Revert().Changes);
        if (setup is not null)
        {
            SocketAccess.Revoke(setup);
            result.Changes.Add(setup.Granted.Count == 0 ? [] : ["took the disks' sockets from QEMU's user"]);
            result.Advice.Add(
                new HookRecords(setup.Folder)
                    .Holds()
                    .Select(hold =>
                        $"a detach is missing: run 'storage volume detach id:{hold.Volume} --from {hold.Node}'"
                    )
            );
            Directory.Delete(setup.Folder, recursive: true);
            result.Changes.Add($"removed {setup.Folder}");
        }

        return result;
    }

    private static void RequireRoot()
    {
        if (!Environment.IsPrivilegedProcess)
        {
            throw new OperatorException("only root can change libvirt's hooks.");
        }
    }

    private static void RefuseWhileUsed(IEnumerable<LibvirtGuest> users, string reason)
    {
        if (users.Select(guest => guest.Name).Distinct().Order(StringComparer.Ordinal).ToArray() is [_, ..] names)
        {
            throw new OperatorException($"the guests {string.Join(", ", names)} {reason} first.");
        }
    }

    // AppArmor lets libvirt run the programs of /usr/bin, and not those of the package's own folder.
    private static string[] Program() =>
        DaemonProcess.Program() is var words
        && words is ["/usr/lib/storage/current/storage"]
        && File.Exists("/usr/bin/storage")
            ? ["/usr/bin/storage"]
            : words;

    private static IEnumerable<string> Store(LibvirtSetup setup, LibvirtSetup? before)
    {
        foreach (string folder in (string[])[setup.Folder, setup.LinkFolder])
        {
            Directory.CreateDirectory(folder).UnixFileMode = Passable;
        }

        new HookRecords(setup.Folder).Create();
        if (
            before is not null
            && before.Granted.SequenceEqual(setup.Granted)
            && before with { Granted = setup.Granted } == setup
        )
        {
            return [];
        }

        if (before is not null && (before.QemuUser != setup.QemuUser || before.Granted.Except(setup.Granted).Any()))
        {
            SocketAccess.Revoke(before);
        }

        setup.Write();
        return
        [
            $"noted in {setup.Folder} that volumes of the cluster of {setup.Cluster} are attached to {setup.Node}, and "
                + $"that a start waits for up to {Durations.Words(TimeSpan.FromSeconds(setup.WaitSeconds))}",
        ];
    }

    private static void Confine(LibvirtSetup setup, ClusterFile cluster, HypervisorSetup result)
    {
        string?[] folders =
        [
            setup.VhostFolder,
            setup.NbdServer is ['/', ..] ? Path.GetDirectoryName(setup.NbdServer) : null,
        ];
        string? certificates = setup.ApiSocket is null && cluster.HasIdentity ? cluster.Folder : null;
        ConfinementReport report = new GuestConfinement().Apply(folders.OfType<string>(), certificates);
        result.Changes.Add(report.Changes);
        result.Advice.Add(report.Advice);
        if (setup.ApiSocket is null)
        {
            result.Advice.Add("this machine has no gateway of its own, so its guests get their disks by NBD over TCP");
        }
    }

    private async Task CatchUpAsync(LibvirtSetup setup, HypervisorSetup result, CancellationToken cancellation)
    {
        try
        {
            await hookOf(setup).CatchUpAsync(s_catchUpWait, cancellation);
        }
        catch (OperatorException e)
        {
            result.Advice.Add($"this host's attachments were not brought up to date: {e.Message}");
        }
    }

    private static void StartAgent(HypervisorSetup result)
    {
        if (!HasAgentUnit)
        {
            result.Advice.Add(
                $"systemd has no {Agent} here: to freeze guests for backups, run 'storage libvirt agent'"
            );
        }
        else if (
            result.Changes.Count > 0
            || SystemTool.TryRun("systemctl", "is-enabled", Agent).ExitCode != 0
            || SystemTool.TryRun("systemctl", "is-active", Agent).ExitCode != 0
        )
        {
            SystemTool.Run("systemctl", "enable", Agent);
            SystemTool.Run("systemctl", "restart", Agent);
            result.Changes.Add($"enabled and started {Agent}, which freezes guests for backups");
        }
    }
}
