using Storage.Coding;
using Storage.Contracts;
using Storage.Nodes.Results;
using Storage.Services;

namespace Storage.Nodes.Libvirt;

/// <summary>Lists the volumes of this machine's guests, and what would keep a guest from starting.</summary>
/// <param name="setup">The hypervisor.</param>
/// <param name="virsh">libvirt.</param>
/// <param name="volumes">Finds the disks' volumes.</param>
/// <param name="gateway">Knows why a vhost-user disk's requests wait or fail.</param>
public sealed class DiskListing(LibvirtSetup setup, Virsh virsh, DiskVolumes volumes, DiskGateway gateway)
{
    private Task<VhostSockets>? _sockets;

    /// <summary>Lists the disks of one guest, or of all if that is null.</summary>
    public async Task<IReadOnlyList<GuestDiskState>> ListAsync(string? guestName, CancellationToken cancellation)
    {
        List<GuestDiskState> rows = [];
        foreach (string id in guestName is null ? await virsh.ListAsync(withStopped: true, cancellation) : [guestName])
        {
            LibvirtGuest guest = await virsh.ReadAsync(id, cancellation);
            foreach (LibvirtDisk disk in guest.Disks)
            {
                rows.Add(await DescribeAsync(guest, disk, cancellation));
            }
        }

        return [.. rows.OrderBy(row => row.Guest, StringComparer.Ordinal)];
    }

    private async Task<GuestDiskState> DescribeAsync(
        LibvirtGuest guest,
        LibvirtDisk disk,
        CancellationToken cancellation
    )
    {
        var row = new GuestDiskState
        {
            Guest = guest.Name,
            Running = guest.IsRunning,
            Target = disk.Target,
            Volume = disk.Note?.Volume ?? disk.Volume,
            Protocol = disk.Export is null ? "nbd" : "vhost",
            ReadOnly = disk.IsReadOnly,
            Managed = setup.Manages(disk),
        };
        if (!row.Managed)
        {
            row.Problem = "the hook leaves this disk alone";
            return row;
        }

        try
        {
            GuestVolume volume = await volumes.FindAsync(guest, disk, cancellation);
            row.Volume = volume.Name;
            row.AttachedTo.Add(volume.Nodes);
            row.Problem =
                volume.Obstacle is { } obstacle
                    ? $"the volume is {obstacle}; see 'storage job ls' and 'storage health --detail'"
                : guest.IsRunning
                && volume.SnapshotId == 0
                && !volume.Nodes.Any(node => Volumes.NodeNames.IsOf(node, [setup.Node]))
                    ? $"the volume is not attached to this host; see 'storage volume attachments {volume.Name}'"
                : await FindSocketProblemAsync(disk, cancellation);
        }
        catch (Exception e) when (e is OperatorException or IOException or TimeoutException)
        {
            row.Problem = e.Message;
        }

        return row;
    }

    private async Task<string> FindSocketProblemAsync(LibvirtDisk disk, CancellationToken cancellation)
    {
        if (disk.Served is not { } export)
        {
            return "";
        }

        _sockets ??= gateway.Local().CallAsync((api, call) => api.ListVhostSocketsAsync(new(), call), cancellation);
        return (await _sockets).Sockets.FirstOrDefault(one => Path.GetFileName(one.Path) == export.FileName)?.Problem
            ?? "";
    }
}
