using System.Xml.Linq;
using Storage.Coding;

namespace Storage.Nodes.Libvirt;

/// <summary>The two descriptions that libvirt may have of one guest, and the calls that change them.</summary>
/// <param name="Virsh">libvirt.</param>
/// <param name="Live">The guest as it runs; null if it is stopped.</param>
/// <param name="Stored">The guest as it starts next time; null if it is transient.</param>
internal sealed record GuestDefinitions(Virsh Virsh, LibvirtGuest? Live, LibvirtGuest? Stored)
{
    private static readonly TimeSpan s_unplugging = TimeSpan.FromMinutes(1);

    /// <summary>The running guest, or else the stored one.</summary>
    public LibvirtGuest Now => (Live ?? Stored)!;

    public IEnumerable<LibvirtGuest> Both => ((LibvirtGuest?[])[Live, Stored]).OfType<LibvirtGuest>();

    private string Id => Now.Uuid.ToString();

    /// <exception cref="OperatorException">There is no such guest.</exception>
    public static async Task<GuestDefinitions> ReadAsync(Virsh virsh, string guest, CancellationToken cancellation)
    {
        LibvirtGuest now = await virsh.ReadAsync(guest, cancellation);
        string id = now.Uuid.ToString();
        string persistent = await virsh.RunAsync(["list", "--uuid", "--all", "--persistent"], cancellation);

        // Without --security-info the guest would lose its passwords when it is defined again.
        return new(
            virsh,
            now.IsRunning ? now : null,
            persistent.Contains(id, StringComparison.Ordinal)
                ? LibvirtGuest.Parse(
                    await virsh.RunAsync(["dumpxml", id, "--inactive", "--security-info"], cancellation)
                )
                : null
        );
    }

    /// <summary>The notes of a guest's disks, but for that of one target.</summary>
    public static IEnumerable<DiskNote> NotesBeside(LibvirtGuest guest, string target) =>
        guest.Disks.Where(disk => disk.Target != target).Select(disk => disk.Note).OfType<DiskNote>();

    /// <summary>Whether the guest's next start goes on from saved memory, with the disks that it had then.</summary>
    public async Task<bool> IsSavedAsync(CancellationToken cancellation) =>
        Live is null
        && (await Virsh.RunAsync(["list", "--uuid", "--all", "--with-managed-save"], cancellation)).Contains(
            Id,
            StringComparison.Ordinal
        );

    public Task DefineAsync(GuestEdit edit, CancellationToken cancellation) =>
        Virsh.RunAsync(["define", "/dev/stdin"], edit.ToString(), cancellation);

    /// <summary>Replaces the notes of the running guest.</summary>
    public Task NoteAsync(IReadOnlyCollection<DiskNote> notes, CancellationToken cancellation)
    {
        string[] change =
            notes.Count == 0
                ? ["--remove"]
                : ["--key", GuestEdit.NotePrefix, "--set", GuestEdit.Describe(notes, XNamespace.None).ToString()];
        return Virsh.RunAsync(["metadata", Id, LibvirtGuest.NoteNamespace, "--live", .. change], cancellation);
    }

    public async Task PlugAsync(XElement disk, CancellationToken cancellation)
    {
        try
        {
            await Virsh.RunAsync(["attach-device", Id, "/dev/stdin", "--live"], disk.ToString(), cancellation);
        }
        catch (OperatorException e) when (e.Message.Contains("No more available PCI slots", StringComparison.Ordinal))
        {
            throw new OperatorException(
                $"guest {Now.Name} has no free PCI slot, and gets none while it runs: shut it down, and repeat the "
                    + "command. For later hot plugs, a q35 guest needs spare controllers of the model pcie-root-port.",
                e
            );
        }
    }

    /// <summary>Asks the running guest to give a disk up, and waits until it has.</summary>
    /// <exception cref="OperatorException">It has not, within a minute.</exception>
    public async Task UnplugAsync(LibvirtDisk disk, CancellationToken cancellation)
    {
        long began = TimeProvider.System.GetTimestamp();
        await Virsh.RunAsync(
            ["detach-device", Id, "/dev/stdin", "--live"],
            Live!.ElementOf(disk).ToString(),
            cancellation
        );
        while (
            await Virsh.ReadAsync(Id, cancellation) is { IsRunning: true } guest && guest.Targets.Contains(disk.Target)
        )
        {
            if (TimeProvider.System.GetElapsedTime(began) > s_unplugging)
            {
                throw new OperatorException(
                    $"guest {guest.Name} has not given up disk {disk.Target} within {Durations.Words(s_unplugging)}, "
                        + "and may still do so. Repeat the command when the guest answers or has stopped."
                );
            }

            await Task.Delay(TimeSpan.FromMilliseconds(250), cancellation);
        }
    }
}
