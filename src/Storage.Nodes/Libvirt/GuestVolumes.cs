using Storage.Block;
using Storage.Coding;
using Storage.Reactor.Files;
using Storage.Services;

namespace Storage.Nodes.Libvirt;

/// <summary>Gives volumes to the guests of one hypervisor, and takes them back. An attachment keeps other machines
/// out; this class keeps the machine's own guests from sharing a volume. Every call may be repeated.</summary>
/// <param name="setup">The hypervisor.</param>
/// <param name="guests">Its guests.</param>
/// <param name="cluster">The cluster.</param>
/// <param name="gateway">The gateway of the guests' disks.</param>
public sealed class GuestVolumes(
    LibvirtSetup setup,
    LocalGuests guests,
    GuestAttachmentService cluster,
    IDiskGateway gateway
)
{
    private readonly HookRecords _records = new(setup.Folder);

    /// <summary>Finds the volumes of disks.</summary>
    public DiskVolumes Finder { get; } = new(cluster);

    /// <summary>Makes sure that QEMU finds a gateway at a disk's source, which serves this volume.</summary>
    /// <exception cref="TimeoutException">The gateway is away.</exception>
    /// <exception cref="OperatorException">It refuses, or a running guest has another volume at that source.
    /// </exception>
    internal async Task ConnectAsync(LibvirtDisk disk, GuestVolume volume, CancellationToken cancellation)
    {
        if (disk.Server is { } server)
        {
            await gateway.ReachAsync(server, cancellation);
            return;
        }

        string socket = await gateway.AddSocketAsync(volume.Name, disk.IsReadOnly, cancellation);
        if (Path.GetDirectoryName(disk.Source) == setup.LinkFolder)
        {
            Link(disk.Source, socket);
        }
    }

    /// <summary>Attaches a disk's volume for a guest. A snapshot needs no attachment.</summary>
    /// <param name="guest">The guest.</param>
    /// <param name="disk">Its disk.</param>
    /// <param name="volume">What that means.</param>
    /// <param name="arrival">How the guest comes.</param>
    /// <param name="claimant">See <see cref="VolumeHold.Claimant"/>.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="OperatorException">Another guest of this machine has the volume.</exception>
    /// <exception cref="VolumeException">Somebody else has it.</exception>
    internal async Task TakeAsync(
        LibvirtGuest guest,
        LibvirtDisk disk,
        GuestVolume volume,
        GuestArrival arrival,
        ProcessMark? claimant,
        CancellationToken cancellation
    )
    {
        if (volume.SnapshotId != 0)
        {
            return;
        }

        using IDisposable alone = await _records.LockAsync(volume.Uuid, cancellation);
        IReadOnlyList<LibvirtGuest> running = guests.Running();
        User[] others = [.. UsersOf(volume.Uuid, volume.Name, running).Where(user => user.Guest != guest.Uuid)];
        if (
            arrival != GuestArrival.Running
            && others.FirstOrDefault(user => !user.IsReadOnly || !disk.IsReadOnly) is { } rival
        )
        {
            throw new OperatorException(
                $"volume {volume.Name} is in use by the guest {rival.Name} on this host. Stop that guest first, or "
                    + $"run 'storage libvirt detach {ShellWord.Quote(rival.Name)} {volume.Name}'. Guests share a "
                    + "volume only if all have it read-only."
            );
        }

        IReadOnlyList<VolumeHold> before = _records.Holds(volume.Uuid);
        var hold = new VolumeHold(
            volume.Uuid,
            guest.Uuid,
            guest.Name,
            setup.Node,
            disk.Source,
            disk.IsReadOnly,
            volume.Generation
        )
        {
            Claimant = claimant,
            IsHotPlug = running.Any(one => one.Uuid == guest.Uuid),
        };
        _records.Put(hold);
        try
        {
            bool dropsCache = arrival == GuestArrival.Boot && before.Count > 0 && !before.Any(old => old.GuestGoesOn);
            await cluster.AttachAsync(volume, setup.Node, disk.IsReadOnly, arrival, dropsCache, cancellation);
        }
        catch (VolumeException)
        {
            // libvirt releases a guest whose start has failed. That must not detach what somebody else has attached.
            _records.Remove(hold);
            before.Where(old => old.Guest == guest.Uuid).ToList().ForEach(_records.Put);
            throw;
        }
    }

    /// <summary>Detaches a volume unless a guest of this machine uses it, and forgets the holds that have ended.
    /// </summary>
    /// <exception cref="VolumeException">Another client on this machine has the volume open.</exception>
    internal async Task SettleAsync(Guid volume, CancellationToken cancellation)
    {
        using IDisposable alone = await _records.LockAsync(volume, cancellation);
        IReadOnlyList<VolumeHold> holds = _records.Holds(volume);
        User[] users = [.. UsersOf(volume, null, guests.Running())];
        VolumeHold[] ended = [.. holds.Where(hold => !users.Any(user => user.Guest == hold.Guest))];

        // A user without a hold has got its disk past the hook. The old hold then stays, for a later detach.
        if (users.Length > 0 && ended.Length == holds.Count)
        {
            return;
        }

        if (users.Length == 0)
        {
            foreach (string node in ended.Select(hold => hold.Node).Distinct())
            {
                await cluster.DetachAsync(volume, node, !ended.Any(hold => hold.GuestGoesOn), cancellation);
            }
        }

        Array.ForEach(ended, _records.Remove);
    }

    /// <summary>Attaches the volume of a running guest's disk, if that was not done at the guest's start.</summary>
    /// <exception cref="VolumeException">Somebody else has it.</exception>
    internal async Task AdoptAsync(LibvirtGuest guest, LibvirtDisk disk, CancellationToken cancellation)
    {
        if (await Finder.FindInUseAsync(disk, cancellation) is { Nodes: [] } volume)
        {
            await TakeAsync(guest, disk, volume, GuestArrival.Running, null, cancellation);

            // The guest may have stopped meanwhile, before the hook could see the hold.
            await SettleAsync(volume.Uuid, cancellation);
        }
    }

    // libvirt's status of a running guest counts for more than a hold, because virsh plugs disks without the hook.
    private IEnumerable<User> UsersOf(Guid volume, string? name, IReadOnlyList<LibvirtGuest> running)
    {
        IReadOnlyList<VolumeHold> holds = _records.Holds(volume);
        IEnumerable<User> having =
            from guest in running
            from disk in guest.Disks.Where(setup.Manages)
            where !disk.IsSnapshot
            where
                disk.VolumeUuid is { } uuid
                    ? uuid == volume
                    : disk.Source == name || holds.Any(hold => hold.Source == disk.Source)
            select new User(guest.Uuid, guest.Name, disk.IsReadOnly);
        IEnumerable<User> getting =
            from hold in holds
            where hold.Claimant is { } claimant && guests.IsAlive(claimant)
            where hold.IsHotPlug || !running.Any(guest => guest.Uuid == hold.Guest)
            select new User(hold.Guest, hold.GuestName, hold.IsReadOnly);
        return having.Concat(getting);
    }

    private void Link(string link, string socket)
    {
        string? old = new FileInfo(link).LinkTarget;
        if (old == socket)
        {
            return;
        }

        // QEMU follows the link again whenever its gateway has restarted.
        if (
            old is not null
            && Path.GetFileName(old) != Path.GetFileName(socket)
            && guests.Running().FirstOrDefault(guest => guest.Disks.Any(disk => disk.Source == link)) is { } user
        )
        {
            throw new OperatorException(
                $"the guest {user.Name} has another volume at the socket {link}. Stop that guest first."
            );
        }

        string fresh = $"{link}.{Guid.NewGuid():N}";
        File.CreateSymbolicLink(fresh, socket);
        File.Move(fresh, link, overwrite: true);
        WholeFile.SyncFolder(setup.LinkFolder);
    }

    private sealed record User(Guid Guest, string Name, bool IsReadOnly);
}
