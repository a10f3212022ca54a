using Storage.Block;
using Storage.Gateway;
using Storage.Nodes.Libvirt;
using Storage.Services;
using Storage.Services.Tests;
using Storage.Tests.Kit.Block;
using Storage.Volumes;

namespace Storage.Nodes.Tests;

/// <summary>The hook of one host, with the files that libvirt and the kernel would keep, and a real gateway's core.
/// </summary>
internal sealed class FakeHypervisor : IDiskGateway
{
    private const int LibvirtId = 1;

    private readonly VolumeWorld _world;
    private readonly string _root;
    private readonly ClusterServices _services;
    private readonly Dictionary<string, (int Process, List<VolumeSession> Sessions)> _running = [];
    private TaskCompletionSource _power = new();
    private int _processes = LibvirtId;

    public FakeHypervisor(VolumeWorld world, string folder, string name)
    {
        (_world, _root, _services) = (world, Path.Combine(folder, name), world.NewServices());
        Setup = new LibvirtSetup
        {
            Cluster = "/cluster",
            Node = name,
            WaitSeconds = 600,
            ApiSocket = "/sockets/api.sock",
            VhostFolder = "/sockets",
            NbdServer = "/sockets/nbd.sock",
            Folder = Path.Combine(_root, "state"),
        };
        Directory.CreateDirectory(Setup.LinkFolder);
        new HookRecords(Setup.Folder).Create();
        Hook = new LibvirtHook(Setup, new LocalGuests(_root), ConnectAsync, world.Store.Time, Log.Add);
        Gateway = Boot();
    }

    public LibvirtSetup Setup { get; }

    public LibvirtHook Hook { get; }

    public GatewayCore Gateway { get; private set; }

    public List<string> Log { get; } = [];

    public bool IsClusterAway { get; set; }

    public bool IsGatewayAway { get; set; }

    public static LibvirtGuest Guest(string name, string disks, string notes = "") =>
        LibvirtGuest.Parse(
            $"""
            <domain><name>{name}</name><uuid>{new Guid([.. name.PadRight(16).Select(letter => (byte)letter)])}</uuid>
              <metadata><s:disks xmlns:s='{LibvirtGuest.NoteNamespace}'>{notes}</s:disks></metadata>
              <devices>{disks}</devices></domain>
            """
        );

    public static string NbdXml(string volume, string target = "vda", string more = "") =>
        $"<disk type='network'><source protocol='nbd' name='{volume}'><host socket='/sockets/nbd.sock'/></source>"
        + $"<target dev='{target}'/><serial>1</serial>{more}</disk>";

    public static string VhostXml(string path) =>
        $"<disk type='vhostuser'><source path='{path}'/><target dev='vda'/></disk>";

    public async Task<string> AddSocketAsync(string volume, bool isReadOnly, CancellationToken cancellation)
    {
        await ReachAsync("", cancellation);
        GuestVolume found = (await _services.GuestAttachments.FindAsync(volume, cancellation))!;
        return "/sockets/" + new VhostExport(found.Uuid, found.SnapshotId, isReadOnly).FileName;
    }

    public Task ReachAsync(string server, CancellationToken cancellation) =>
        IsGatewayAway ? throw new TimeoutException("no gateway") : Task.CompletedTask;

    public Task PrepareAsync(LibvirtGuest guest) => Hook.PrepareAsync(guest, LibvirtId, default);

    /// <summary>Does what libvirt and QEMU do at a start, also when the hook refuses it.</summary>
    public async Task<List<VolumeSession>> StartAsync(LibvirtGuest guest)
    {
        try
        {
            await PrepareAsync(guest);
        }
        catch
        {
            await Hook.ReleaseAsync(guest, "failed", default);
            throw;
        }

        return await LaunchAsync(guest);
    }

    /// <summary>Starts a guest's QEMU past the hook.</summary>
    public async Task<List<VolumeSession>> LaunchAsync(LibvirtGuest guest)
    {
        List<VolumeSession> sessions = [];
        foreach (LibvirtDisk disk in guest.Disks)
        {
            GuestVolume volume = (await new DiskVolumes(_services.GuestAttachments).FindInUseAsync(disk, default))!;
            sessions.Add(await Gateway.OpenAsync(volume.Name, new Initiator($"{Setup.Node}:1", [Setup.Node]), default));
        }

        _running[guest.Name] = (++_processes, sessions);
        Write($"proc/{_processes}/cmdline", $"qemu\0-uuid\0{guest.Uuid}");
        Write($"run/libvirt/qemu/{guest.Name}.xml", $"<domstatus pid='{_processes}'>{guest.Domain}</domstatus>");
        return sessions;
    }

    public Task<List<VolumeSession>> ReceiveAsync(LibvirtGuest guest) =>
        StartAsync(LibvirtGuest.Parse(Hook.Migrate(guest)));

    public Task<bool> StopAsync(LibvirtGuest guest, string reason = "shutdown")
    {
        (int process, List<VolumeSession> sessions) = _running[guest.Name];
        sessions.ForEach(session => session.Dispose());
        Directory.Delete(Path.Combine(_root, $"proc/{process}"), recursive: true);
        return Hook.ReleaseAsync(guest, reason, default);
    }

    /// <summary>The gateway, libvirt and the guests end without a word, and the first two start again.</summary>
    public void CutPower()
    {
        _power.SetResult();
        _power = new();
        Directory.Delete(Path.Combine(_root, "proc"), recursive: true);
        Gateway = Boot();
    }

    public void Write(string file, string text)
    {
        string path = Path.Combine(_root, file);
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        File.WriteAllText(path, text);
    }

    private GatewayCore Boot()
    {
        Write($"proc/{LibvirtId}/stat", $"1 (libvirtd) S{string.Concat(Enumerable.Repeat(" 0", 18))} {++_processes} 0");
        Task cut = _power.Task;
        VolumeStore store = _world.NewStore(
            before: (_, _) => cut.IsCompleted ? new TaskCompletionSource().Task : Task.CompletedTask
        );
        return new GatewayCore(store, new($"gateway at {Setup.Node}"));
    }

    private Task ConnectAsync(Func<GuestVolumes, Task> work, CancellationToken cancellation) =>
        IsClusterAway
            ? throw new TimeoutException("no monitor")
            : work(new GuestVolumes(Setup, new LocalGuests(_root), _services.GuestAttachments, this));
}
