using System.Diagnostics;
using System.Globalization;
using Microsoft.Win32.SafeHandles;
using Storage.Machine;
using Storage.MappedVolumes.Fuse;
using Storage.Reactor;

namespace Storage.MappedVolumes.Servers;

/// <summary>
/// A loop device on the one file of a FUSE file system. The file system is mounted only until the device has the file
/// open. The server never opens the file or the device itself, but lets <c>losetup</c> do it: a server that was killed
/// while it waited for its own answer could never end, and no other server would be started.
/// </summary>
internal sealed class FuseKernel : ILocalKernel
{
    private const string Lost = "the process that kept its FUSE connection has ended";
    private static readonly TimeSpan s_untilDetached = TimeSpan.FromSeconds(1);

    public MapTransport Transport => MapTransport.Fuse;

    public string? WhyNotUsable() =>
        (KernelFiles.WhyNotLoaded("fuse", "/dev/fuse") ?? KernelFiles.WhyNotLoaded("loop", "/dev/loop-control"))
            is { } reason
            ? $"{reason}. Use Linux 6.10 or later with CONFIG_FUSE_FS and CONFIG_BLK_DEV_LOOP"
        : Environment.OSVersion.Version < new Version(6, 10)
            ? "this kernel would lose requests when a server ends; use Linux 6.10 or later"
        : null;

    public string? WhyNotResizable() => null;

    public string? WhyLost(MapFolder map) => FuseKeeper.IsKept(map) ? null : Lost;

    public string? FindDisk(ulong cookie, string? likely) =>
        likely is not null && Has(likely, cookie)
            ? likely
            : KernelFiles
                .List("/sys/block", "loop*")
                .Select(Path.GetFileName)
                .FirstOrDefault(disk => Has(disk!, cookie));

    // A device that is still open stays, with errors, until its last user closes it.
    public void Remove(MapFolder map)
    {
        ulong cookie = map.Record.Cookie;
        SystemCalls.TryDetachMount(map.MountPoint);
        if (FindDisk(cookie, map.Status.Disk) is not { } disk)
        {
            return;
        }

        using (SafeFileHandle? device = SystemCalls.TryOpenForReading($"/dev/{disk}"))
        {
            // While the device is open, the kernel cannot give its number to another file.
            if (device is not null && Has(disk, cookie))
            {
                SystemCalls.DetachLoop(device, disk);
            }
        }

        long began = Stopwatch.GetTimestamp();
        while (Has(disk, cookie) && Stopwatch.GetElapsedTime(began) < s_untilDetached)
        {
            Thread.Sleep(20); // udev opens each disk that has changed
        }
    }

    public async Task<IServedDisk> ServeAsync(ReactorLoop loop, MapFolder map, ServedVolume volume)
    {
        var channel = new FuseChannel(loop, FuseKeeper.Device);
        var queue = new FuseQueue(loop, channel, volume.Session, map.Record.BlockSize);
        string? disk = FindDisk(map.Record.Cookie, map.Status.Disk);
        int error = channel.TryResend();
        if (disk is not null)
        {
            if (error != 0)
            {
                throw new MapException(MapProblem.Failed, "its FUSE connection has ended");
            }

            channel.Start(queue);
            return new Disk(disk, channel, queue);
        }

        if (error != IoError.NotPermitted)
        {
            throw new MapException(MapProblem.Failed, "the server ended while it made the device; map it again");
        }

        bool isReadOnly = map.Record.ReadOnly || volume.Session.IsReadOnly;
        return new Disk(await Task.Run(() => Create(map, isReadOnly, () => channel.Start(queue))), channel, queue);
    }

    // The server then ends for good, and so does the connection.
    public Task<IServedDisk?> FailAsync(ReactorLoop loop, MapFolder map) => Task.FromResult<IServedDisk?>(null);

    // The search for the disks of OSDs knows this name, and does not read such a device.
    private static string FileOf(ulong cookie) => $"storage-{cookie:x16}";

    private static bool Has(string disk, ulong cookie) =>
        KernelFiles.TryRead($"/sys/block/{disk}/loop/backing_file")?.Split('/')[^1] == FileOf(cookie);

    private static string Create(MapFolder map, bool isReadOnly, Action mounted)
    {
        Directory.CreateDirectory(map.MountPoint);
        SystemCalls.MountFuse(map.MountPoint, FuseKeeper.Device, FuseCall.LongestTransfer, isReadOnly);
        try
        {
            mounted();
            string device = SystemTool.Run(
                "losetup",
                [
                    "--find",
                    "--show",
                    "--partscan",
                    "--direct-io=on",
                    string.Create(CultureInfo.InvariantCulture, $"--sector-size={map.Record.BlockSize}"),
                    .. isReadOnly ? (string[])["--read-only"] : [],
                    Path.Combine(map.MountPoint, FileOf(map.Record.Cookie)),
                ]
            );
            return Path.GetFileName(device);
        }
        finally
        {
            SystemCalls.TryDetachMount(map.MountPoint);
        }
    }

    private sealed class Disk(string name, FuseChannel channel, FuseQueue queue) : IServedDisk
    {
        public string Name => name;

        public bool IsCutOff => channel.HasEnded;

        public async Task<bool> TryResizeAsync(long size)
        {
            FuseAnswers.NotifySize(channel, size);
            await Task.Run(() => SystemTool.Run("losetup", "--set-capacity", $"/dev/{name}"));
            return true;
        }

        public Task DrainAsync() => queue.DrainAsync();
    }
}
