using System.Xml.Linq;
using Storage.Cluster;
using Storage.Coding;
using Storage.Contracts;
using Storage.Gateway;
using Storage.Hosting.Configuration;
using Storage.Nodes.Guests;
using Storage.Nodes.Results;
using Storage.Services;

namespace Storage.Nodes.Libvirt;

/// <summary>What an operator wants of <c>libvirt attach</c>.</summary>
/// <param name="Guest">The guest's name or UUID.</param>
/// <param name="Volume">The volume or snapshot.</param>
public sealed record DiskRequest(string Guest, string Volume)
{
    /// <summary>True for vhost-user, false for NBD; null for vhost-user wherever the guest can have it.</summary>
    public bool? IsVhost { get; init; }

    /// <summary>The guest may only read.</summary>
    public bool IsReadOnly { get; init; }

    /// <summary>libvirt's name of the device; null for the first free one of <c>vda</c>, <c>vdb</c>, ….</summary>
    public string? Target { get; init; }
}

/// <summary>Gives a guest a volume: now if it runs, and in its stored definition. A disk that it has for that volume
/// already is brought up to date, so the call may be repeated, and takes pasted disks over.</summary>
/// <param name="setup">The hypervisor.</param>
/// <param name="cluster">The cluster, as this machine knows it.</param>
/// <param name="services">Its services, on whose loop this runs.</param>
/// <param name="virsh">libvirt.</param>
public sealed class DiskAddition(LibvirtSetup setup, ClusterFile cluster, ClusterServices services, Virsh virsh)
{
    private readonly LocalGuests _guests = new();
    private readonly HookRecords _records = new(setup.Folder);
    private readonly DiskGateway _gateway = new(setup, cluster);

    private GuestVolumes Volumes => field ??= new(setup, _guests, services.GuestAttachments, _gateway);

    /// <summary>Does it.</summary>
    /// <exception cref="OperatorException">The guest cannot have that disk; the message says why.</exception>
    public async Task<GuestDiskState> RunAsync(DiskRequest request, CancellationToken cancellation)
    {
        new AttachLineRequest { Target = request.Target, IsVhost = request.IsVhost == true }.Check();
        using IDisposable alone = await _records.LockAsync("definitions", cancellation);
        GuestDefinitions guest = await GuestDefinitions.ReadAsync(virsh, request.Guest, cancellation);
        GuestVolume? known = await services.GuestAttachments.FindAsync(request.Volume, cancellation);
        var lookup = new GetVolumeRequest { Volume = known?.Name ?? request.Volume };
        Volume volume = await services.Volumes.GetAsync(lookup, Caller.Self, cancellation);
        GuestVolume found = known
            ?? throw new OperatorException($"volume {volume.FullName} was made just now: try again.");
        if (volume is { Exported: true, HasSnapshot: false } && !request.IsReadOnly)
        {
            throw new OperatorException(
                $"volume {volume.FullName} is exported by iSCSI or NVMe, and a host that has it mounted would damage "
                    + $"the guest's data: unmount it there, and run 'storage target rm {volume.FullName}' first."
            );
        }

        if (found.Nodes.Contains(setup.Node))
        {
            volume.Attachments.Clear(); // no reason for advice
        }

        LibvirtDisk? live = (
            await Volumes.Finder.PickAsync(guest.Live?.Disks ?? [], found.Name, cancellation)
        ).FirstOrDefault();
        LibvirtDisk? stored = (
            await Volumes.Finder.PickAsync(guest.Stored?.Disks ?? [], found.Name, cancellation)
        ).FirstOrDefault();
        string target = ChooseTarget(guest, live, stored, request.Target);
        bool isVhost = ChooseVhost(guest, live ?? stored, request, target);
        AttachLine line = await WriteAsync(volume, isVhost, target, request.IsReadOnly, cancellation);
        XElement element = XElement.Parse(line.Text);
        LibvirtDisk disk = Describe(line, found, target);
        if (isVhost)
        {
            element.Element("source")!.SetAttributeValue("path", disk.Source);
        }

        var result = new GuestDiskState
        {
            Guest = guest.Now.Name,
            Running = guest.Live is not null,
            Target = target,
            Volume = found.Name,
            Protocol = isVhost ? "vhost" : "nbd",
            ReadOnly = disk.IsReadOnly,
            Managed = true,
            Advice = { isVhost ? AttachLines.AdviceOnVolume(volume) : line.Advice },
        };
        await Volumes.ConnectAsync(disk, found, cancellation);
        if (guest.Live is not null && live is null)
        {
            await PlugAsync(guest, disk, element, found, cancellation);
            result.Changes.Add("plugged the disk into the running guest");
        }
        else if (live is not null && !IsSame(live, disk))
        {
            result.Advice.Add("the running guest keeps this disk as it is until it is shut down and started again");
        }

        if (guest.Stored is not null)
        {
            await StoreAsync(guest, stored, disk, element, result, cancellation);
        }

        return result;
    }

    /// <summary>Names a target that none of these has: <c>vda</c> to <c>vdz</c>, then <c>vdaa</c> and so on.</summary>
    internal static string FreeTarget(IEnumerable<string> taken)
    {
        return Enumerable.Range(0, int.MaxValue).Select(index => "vd" + Letters(index)).Except(taken).First();

        static string Letters(int index) => (index < 26 ? "" : Letters((index / 26) - 1)) + (char)('a' + (index % 26));
    }

    private static bool IsSame(LibvirtDisk one, LibvirtDisk other) =>
        (one.Source, one.Server, one.IsReadOnly) == (other.Source, other.Server, other.IsReadOnly);

    private static string ChooseTarget(GuestDefinitions guest, LibvirtDisk? live, LibvirtDisk? stored, string? wanted)
    {
        // The running guest and its definition may have different disks at one target.
        string[] taken =
        [
            .. guest.Live?.Targets.Where(one => one != live?.Target) ?? [],
            .. guest.Stored?.Targets.Where(one => one != stored?.Target) ?? [],
        ];
        string name = guest.Now.Name;
        string target = wanted ?? (live ?? stored)?.Target ?? FreeTarget(taken);
        if (
            ((LibvirtDisk?[])[live, stored]).FirstOrDefault(disk =>
                disk is not null && (disk.Target != target || taken.Contains(target))
            ) is
            { } had
        )
        {
            throw new OperatorException(
                $"guest {name} has this volume as {had.Target}: run 'storage libvirt detach {ShellWord.Quote(name)} "
                    + $"{had.Target}' first."
            );
        }

        return taken.Contains(target)
            ? throw new OperatorException($"guest {name} has a disk {target} already; {FreeTarget(taken)} is free.")
            : target;
    }

    private static async Task StoreAsync(
        GuestDefinitions guest,
        LibvirtDisk? old,
        LibvirtDisk disk,
        XElement element,
        GuestDiskState result,
        CancellationToken cancellation
    )
    {
        LibvirtGuest stored = guest.Stored!;
        GuestEdit edit = GuestEdit
            .Of(stored)
            .WithNotes([.. GuestDefinitions.NotesBeside(stored, disk.Target), disk.Note!]);
        List<string> changes = [];
        if (disk.Export is not null && !stored.HasSharedMemory)
        {
            edit.WithSharedMemory();
            changes.Add("made the guest's memory shared, as vhost-user needs");
        }

        // An element that needs no change keeps what the operator has added to it.
        if (
            old is null
            || !IsSame(old, disk)
            || stored.ElementOf(old).Element("serial")?.Value != element.Element("serial")?.Value
        )
        {
            edit.WithDisk(element, disk.Target);
            changes.Add(
                old is null ? "added the disk to the guest's definition" : "replaced the disk in the guest's definition"
            );
        }
        else if (old.Note != disk.Note)
        {
            changes.Add("noted the volume's name in the guest's definition");
        }

        if (changes.Count > 0)
        {
            await guest.DefineAsync(edit, cancellation);
            result.Changes.Add(changes);
            if (await guest.IsSavedAsync(cancellation))
            {
                result.Advice.Add("the guest's memory is saved, so it gets this disk only at the start after the next");
            }
        }
    }

    private bool ChooseVhost(GuestDefinitions guest, LibvirtDisk? had, DiskRequest request, string target)
    {
        string? obstacle =
            guest.Live is { HasSharedMemory: false } && had is null
                ? "runs without shared memory, which vhost-user needs: stop it and repeat the command"
            : guest.Stored is { HasSharedMemory: false } stored && !GuestEdit.CanShareMemory(stored)
                ? "has private memory, and vhost-user needs it shared: remove that setting with 'virsh edit'"
            : null;
        if (request.IsVhost == true && obstacle is not null)
        {
            throw new OperatorException($"guest {guest.Now.Name} {obstacle}, or give --nbd.");
        }

        return request.IsVhost
            ?? (
                had is not null
                    ? had.Export is not null
                    : obstacle is null
                        && setup.ApiSocket is not null
                        && target is ['v', ..]
                        && !(LibvirtRelease.FindInstalled() < VhostDisk.LeastLibvirt)
            );
    }

    private async Task<AttachLine> WriteAsync(
        Volume volume,
        bool isVhost,
        string target,
        bool isReadOnly,
        CancellationToken cancellation
    )
    {
        var request = new AttachLineRequest
        {
            IsForLibvirt = true,
            Libvirt = LibvirtRelease.FindInstalled(),
            IsVhost = isVhost,
            IsReadOnly = isReadOnly,
            Target = target,
        };
        if (isVhost)
        {
            return await AttachLines.WriteVhostAsync(volume, request, _gateway.Local(), cancellation);
        }

        request = setup switch
        {
            { NbdServer: ['/', ..] socket } => request with { Socket = socket },
            { NbdServer: null, ApiSocket: not null } => throw new OperatorException(
                "it is not known where this machine's gateway serves NBD: run 'storage libvirt setup --gateway "
                    + "127.0.0.1:PORT'."
            ),
            _ => request with { Gateway = setup.NbdServer },
        };
        return new AttachLines(cluster, GatewayRecord.AllOf(services.Context.Client.Map!)).Write(volume, request);
    }

    private LibvirtDisk Describe(AttachLine line, GuestVolume volume, string target)
    {
        VhostExport? export = line.Socket is { } socket ? VhostExport.TryParse(Path.GetFileName(socket)) : null;
        string source = export is null ? line.Volume : Path.Combine(setup.LinkFolder, export.FileName);
        return new LibvirtDisk(target, source, line.ReadOnly)
        {
            Export = export,
            Server = export is null ? line.Socket ?? line.Gateway : null,
            Note = new DiskNote(source, volume.Name, volume.Uuid),
        };
    }

    // libvirt calls no hook for a hot plug.
    private async Task PlugAsync(
        GuestDefinitions guest,
        LibvirtDisk disk,
        XElement element,
        GuestVolume volume,
        CancellationToken cancellation
    )
    {
        LibvirtGuest live = guest.Live!;
        ProcessMark? self = _guests.Mark(Environment.ProcessId);
        await Volumes.TakeAsync(live, disk, volume, GuestArrival.Boot, self, cancellation);
        try
        {
            await guest.NoteAsync([.. GuestDefinitions.NotesBeside(live, disk.Target), disk.Note!], cancellation);
            await guest.PlugAsync(element, cancellation);
        }
        catch (OperatorException)
        {
            _records.Release(_records.Holds(volume.Uuid, live.Uuid));
            await Volumes.SettleAsync(volume.Uuid, cancellation);
            throw;
        }
    }
}
