using Storage.Coding;
using Storage.Gateway;
using Storage.Services;

namespace Storage.Nodes.Libvirt;

/// <summary>Finds the volume that a guest's disk means, after all that may have happened to it.</summary>
/// <param name="cluster">The cluster.</param>
public sealed class DiskVolumes(GuestAttachmentService cluster)
{
    /// <summary>Finds what a running guest uses; null if it no longer exists.</summary>
    public Task<GuestVolume?> FindInUseAsync(LibvirtDisk disk, CancellationToken cancellation) =>
        disk.Served is { } export
            ? cluster.FindAsync(export, cancellation)
            : cluster.FindAsync(disk.Source, cancellation);

    /// <summary>Whether a disk means a volume. One whose volume is gone means the volume that has its name now, or to
    /// which it was renamed.</summary>
    public async Task<bool> MeansAsync(LibvirtDisk disk, GuestVolume volume, CancellationToken cancellation) =>
        await FindInUseAsync(disk, cancellation) is { } used
            ? used.Name == volume.Name
            : disk.Note is { } note
                && (
                    note.Volume == volume.Name
                    || (note.Uuid == volume.Uuid && !disk.IsSnapshot && volume.SnapshotId == 0)
                );

    /// <summary>Picks the disks that mean the volume of a name, which may no longer exist.</summary>
    public async Task<LibvirtDisk[]> PickAsync(
        IEnumerable<LibvirtDisk> disks,
        string name,
        CancellationToken cancellation
    )
    {
        GuestVolume? volume = await cluster.FindAsync(name, cancellation);
        List<LibvirtDisk> picked = [];
        foreach (LibvirtDisk disk in disks)
        {
            if (
                volume is null
                    ? (disk.Note?.Volume ?? disk.Volume) == name
                    : await MeansAsync(disk, volume, cancellation)
            )
            {
                picked.Add(disk);
            }
        }

        return [.. picked];
    }

    /// <summary>Finds what a guest gets at its next start. A vhost-user disk follows its volume to any name. If that
    /// volume was removed, a disk of either kind takes the one that has its name now.</summary>
    /// <exception cref="OperatorException">There is none, or it is not clear which is meant.</exception>
    public async Task<GuestVolume> FindAsync(LibvirtGuest guest, LibvirtDisk disk, CancellationToken cancellation)
    {
        string name = ShellWord.Quote(guest.Name);
        string detach = $"'storage libvirt detach {name} {disk.Target}'";
        GuestVolume? found = await FindInUseAsync(disk, cancellation);
        if (disk.Export != disk.Served && await cluster.FindAsync(disk.Export!, cancellation) is { } first)
        {
            return found is null
                ? first
                : throw new OperatorException(
                    $"disk {disk.Target} was made for the volume that is now {first.Name}, but has last used "
                        + $"{found.Name}. Run {detach}, and attach the one that you mean."
                );
        }

        if (disk is { Export: not null, Note: { } note })
        {
            found ??= await cluster.FindAsync(note.Volume, cancellation);
        }
        else if (
            disk is { IsSnapshot: false, Note.Uuid: var noted }
            && found?.Uuid != noted
            && await cluster.FindAsync(new VhostExport(noted, 0, false), cancellation) is { } renamed
        )
        {
            string follow = $"'storage libvirt attach {name} {renamed.Name}'";
            throw new OperatorException(
                $"volume {disk.Source} was renamed to {renamed.Name}, and the NBD disk {disk.Target} asks for the old "
                    + (
                        found is null
                            ? $"name. Run {follow}."
                            : $"name, which another volume has now. To take that one, run 'storage libvirt attach "
                                + $"{name} {found.Name}'. Otherwise run {detach}, and {follow}."
                    )
            );
        }

        return found
            ?? throw new OperatorException(
                $"volume {disk.Note?.Volume ?? disk.Volume} of disk {disk.Target} does not exist. Restore it under "
                    + $"that name, from the trash or from a backup, or run {detach}."
            );
    }
}
