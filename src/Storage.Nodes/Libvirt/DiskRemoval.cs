using Storage.Coding;
using Storage.Nodes.Results;

namespace Storage.Nodes.Libvirt;

/// <summary>Takes a disk from a guest, and detaches its volume. The volume keeps its data. A disk that is named by
/// its target can also be removed while the cluster is away.</summary>
/// <param name="setup">The hypervisor.</param>
/// <param name="virsh">libvirt.</param>
/// <param name="hook">Detaches.</param>
/// <param name="connect">Reaches the cluster.</param>
public sealed class DiskRemoval(LibvirtSetup setup, Virsh virsh, LibvirtHook hook, WithVolumes connect)
{
    private readonly HookRecords _records = new(setup.Folder);

    /// <summary>Says what a running guest would lose. It takes no lock, since a person may ponder the answer.</summary>
    /// <param name="guestName">The guest's name or UUID.</param>
    /// <param name="name">The volume, or the disk's target.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>Null if the guest does not run with that disk.</returns>
    /// <exception cref="OperatorException">The guest has no such disk.</exception>
    public async Task<string?> FindEffectAsync(string guestName, string name, CancellationToken cancellation)
    {
        GuestDefinitions guest = await GuestDefinitions.ReadAsync(virsh, guestName, cancellation);
        LibvirtDisk[] disks = await FindAsync(guest, name, cancellation);
        return guest.Live?.Disks.FirstOrDefault(disks.Contains) is { } live
            ? $"the running guest {guest.Now.Name} loses its disk {live.Target}, even if it has mounted it"
            : null;
    }

    /// <summary>Does it.</summary>
    /// <param name="guestName">The guest's name or UUID.</param>
    /// <param name="name">The volume, or the disk's target.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="OperatorException">The guest has no such disk, or does not give it up.</exception>
    public async Task<GuestDiskState> RunAsync(string guestName, string name, CancellationToken cancellation)
    {
        using IDisposable alone = await _records.LockAsync("definitions", cancellation);
        GuestDefinitions guest = await GuestDefinitions.ReadAsync(virsh, guestName, cancellation);
        LibvirtDisk[] disks = await FindAsync(guest, name, cancellation);
        LibvirtDisk disk = disks[0];
        var result = new GuestDiskState
        {
            Guest = guest.Now.Name,
            Running = guest.Live is not null,
            Target = disk.Target,
            Volume = disk.Note?.Volume ?? disk.Volume,
            Protocol = disk.Export is null ? "nbd" : "vhost",
            ReadOnly = disk.IsReadOnly,
            Managed = setup.Manages(disk),
        };
        if (guest.Live?.Disks.FirstOrDefault(disks.Contains) is { } live)
        {
            await guest.UnplugAsync(live, cancellation);
            await guest.NoteAsync([.. GuestDefinitions.NotesBeside(guest.Live, live.Target)], cancellation);
            result.Changes.Add("unplugged the disk from the running guest");
        }

        if (guest.Stored?.Disks.FirstOrDefault(disks.Contains) is { } stored)
        {
            IEnumerable<DiskNote> notes = GuestDefinitions.NotesBeside(guest.Stored, stored.Target);
            await guest.DefineAsync(
                GuestEdit.Of(guest.Stored).WithNotes(notes).WithoutDisk(stored.Target),
                cancellation
            );
            result.Changes.Add("removed the disk from the guest's definition");
        }

        if (await guest.IsSavedAsync(cancellation))
        {
            result.Advice.Add("the guest's memory is saved, so it still needs this disk at its next start");
        }

        VolumeHold[] holds =
        [
            .. _records.Holds(guest: guest.Now.Uuid).Where(hold => disks.Any(one => one.Source == hold.Source)),
        ];
        if (!await hook.ReleaseAsync(guest.Now.Name, holds, cancellation))
        {
            result.Advice.Add("the volume is still attached to this host; 'storage libvirt setup' tries again");
        }

        return result;
    }

    // The disk in the running guest, in its definition, or in both.
    private async Task<LibvirtDisk[]> FindAsync(GuestDefinitions guest, string name, CancellationToken cancellation)
    {
        LibvirtDisk[] all = [.. guest.Both.SelectMany(one => one.Disks)];
        LibvirtDisk[] found = [.. all.Where(disk => disk.Target == name)];
        if (found.Length == 0 && all.Length > 0)
        {
            await connect(
                async volumes => found = await volumes.Finder.PickAsync(all, name, cancellation),
                cancellation
            );
        }

        string targets = string.Join(", ", (found.Length == 0 ? all : found).Select(disk => disk.Target).Distinct());
        return found.Select(disk => disk.Target).Distinct().Count() switch
        {
            1 => found,
            0 => throw new OperatorException(
                $"guest {guest.Now.Name} has no disk of {name}"
                    + (all.Length == 0 ? "." : $": its volumes are at {targets} ('storage libvirt ls').")
            ),
            _ => throw new OperatorException($"guest {guest.Now.Name} has {name} at {targets}: name one of these."),
        };
    }
}
