using System.Globalization;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using Storage.Reactor;

namespace Storage.Ublk;

/// <summary>Finds, creates and removes ublk devices through <c>/dev/ublk-control</c>. Needs CAP_SYS_ADMIN. All calls
/// block, and throw an <see cref="IoException"/> if the driver refuses them.</summary>
public static unsafe class UblkControl
{
    /// <summary>The driver's own device, which exists once its module is loaded.</summary>
    public const string Path = "/dev/ublk-control";

    private const string Devices = "/sys/class/ublk-char";
    private const int NoDevice = 19; // ENODEV

    /// <summary>Whether a disk can grow while it is in use, as it can from Linux 6.16 on.</summary>
    public static bool CanResize => Features.HasFlag(UblkFeatures.UpdateSize);

    private static UblkFeatures Features
    {
        get
        {
            UblkFeatures features = default;
            Check(Run(UblkCommand.GetFeatures, -1, ref features), "cannot read the ublk driver's features");
            return features;
        }
    }

    /// <summary>Why a driver that is loaded cannot be used, with what to do; null if it can.</summary>
    public static string? WhyNotUsable()
    {
        const string TooOld = "the kernel's ublk driver is too old; use Linux 6.5 or later";
        try
        {
            return Features.HasFlag(UblkFeatures.Required) ? null : TooOld;
        }
        catch (NotSupportedException e)
        {
            return e.Message;
        }
        catch (IoException e)
        {
            return e.Error.Errno is IoError.NotPermitted or IoError.AccessDenied or IoError.OutOfMemory
                ? e.Message
                : TooOld;
        }
    }

    /// <summary>The name of the disk that was created with a cookie, such as <c>ublkb0</c>; null if there is none.
    /// </summary>
    /// <param name="cookie">The cookie.</param>
    /// <param name="likely">The disk to inspect first; may be null.</param>
    public static string? FindDisk(ulong cookie, string? likely) =>
        Find(cookie, likely) is { State: not UblkState.Dead } device ? DiskName(device.Number) : null;

    /// <summary>Removes the device that was created with a cookie, if there is one. Requests that wait for its server
    /// fail. To be called after the server has ended.</summary>
    public static void Remove(ulong cookie)
    {
        if (Find(cookie) is not { } device)
        {
            return;
        }

        Check(Run(UblkCommand.StopDevice, device.Number), $"cannot stop {DiskName(device.Number)}");

        // The driver removes the device at once, but answers only after the last user has closed the disk.
        int result = Run(UblkCommand.DeleteDevice, device.Number, patience: TimeSpan.FromSeconds(2));
        Check(result == -IoError.TimerExpired ? 0 : result, $"cannot remove {DiskName(device.Number)}");
    }

    internal static string DiskName(int number) => $"ublkb{number}";

    internal static UblkDeviceInfo? Find(ulong cookie, string? likely = null)
    {
        IEnumerable<int> numbers = (
            Directory.Exists(Devices) ? Directory.GetFileSystemEntries(Devices, "ublkc*") : []
        ).Select(entry => int.Parse(entry.AsSpan($"{Devices}/ublkc".Length), CultureInfo.InvariantCulture));
        foreach (int number in numbers.OrderBy(number => DiskName(number) != likely))
        {
            UblkDeviceInfo device = default;
            int result = Run(UblkCommand.GetDeviceInfo, number, ref device);
            if (result != -NoDevice) // else it was removed just now
            {
                Check(result, $"cannot inspect {DiskName(number)}");
                if (device.Cookie == cookie)
                {
                    return device;
                }
            }
        }

        return null;
    }

    /// <summary>Creates a device without a disk.</summary>
    internal static UblkDeviceInfo Add(ulong cookie, int depth)
    {
        var device = new UblkDeviceInfo
        {
            Queues = 1,
            Depth = (ushort)depth,
            LongestTransfer = UblkDisk.LongestTransfer,
            Number = -1,
            Features = UblkFeatures.Required | (Features & UblkFeatures.UpdateSize),
            Cookie = cookie,
        };
        Check(Run(UblkCommand.AddDevice, -1, ref device), "cannot create a ublk device");
        return device;
    }

    /// <summary>Runs a command that reads or fills a structure.</summary>
    /// <returns>Zero, or a negative error number.</returns>
    internal static int Run<T>(UblkCommand command, int device, ref T structure)
        where T : unmanaged
    {
        fixed (T* address = &structure)
        {
            return Run(command, new(device, ushort.MaxValue, (ushort)sizeof(T), (nint)address, 0), null);
        }
    }

    /// <summary>Runs a command that takes a number at most.</summary>
    /// <returns>Zero, or a negative error number.</returns>
    internal static int Run(UblkCommand command, int device, long data = 0, TimeSpan? patience = null) =>
        Run(command, new UblkControlArgument(device, ushort.MaxValue, 0, 0, data), patience);

    internal static void Check(int result, string what)
    {
        if (result < 0)
        {
            throw new IoException(-result, what);
        }
    }

    private static int Run(UblkCommand command, UblkControlArgument argument, TimeSpan? patience)
    {
        using SafeFileHandle control = UblkCalls.Open(Path);
        return DriverCommand.Run(
            (int)control.DangerousGetHandle(),
            (uint)command,
            MemoryMarshal.AsBytes(new ReadOnlySpan<UblkControlArgument>(in argument)),
            patience
        );
    }
}
