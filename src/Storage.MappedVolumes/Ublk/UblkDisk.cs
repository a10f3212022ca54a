using System.Numerics;
using System.Runtime.CompilerServices;
using Storage.Gateway;
using Storage.Reactor;

namespace Storage.Ublk;

/// <summary>
/// A block device of this machine that this process serves from a volume. The device outlives the process: its requests
/// wait until another process calls <see cref="ServeAsync"/> with the same cookie, and that one also gets the requests
/// that were not answered. Used on a loop that runs on io_uring.
/// </summary>
public sealed class UblkDisk
{
    /// <summary>Bytes of the longest read or write.</summary>
    public const int LongestTransfer = 1 << 20;

    private const int Depth = 128;
    private const byte PageShift = 12;
    private const uint MostSectorsWithoutData = 1 << (28 - UblkDescriptor.SectorShift);
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(20);

    private readonly UblkDeviceInfo _device;
    private readonly UblkQueue _queue;

    private UblkDisk(ReactorLoop loop, UblkDeviceInfo device, VolumeSession? session)
    {
        _device = device;
        _queue = new UblkQueue(loop, new UblkChannel(loop, device.Number, device.Depth), session);
    }

    /// <summary>The kernel's name of the disk, such as <c>ublkb0</c>.</summary>
    public string Name => UblkControl.DiskName(_device.Number);

    /// <summary>Somebody has removed the disk.</summary>
    public bool IsGone => _queue.WasAborted;

    /// <summary>Takes over the disk that has a cookie, or creates it.</summary>
    /// <param name="loop">The session's loop.</param>
    /// <param name="cookie">Tells the device from all others of this machine.</param>
    /// <param name="session">The volume. Null fails every request, and only suits a disk that exists.</param>
    /// <param name="blockSize">Bytes of a logical block of a new disk: 512 or 4096.</param>
    /// <param name="isReadOnly">A new disk refuses writes.</param>
    /// <exception cref="IoException">The driver refuses.</exception>
    public static async Task<UblkDisk> ServeAsync(
        ReactorLoop loop,
        ulong cookie,
        VolumeSession? session,
        int blockSize,
        bool isReadOnly
    )
    {
        // Commands to the driver block, and some wait for this loop: a new disk is searched for partitions at once.
        UblkDeviceInfo? found = await Task.Run(() => UblkControl.Find(cookie));
        bool isNew = found is not { State: not UblkState.Dead };
        UblkDeviceInfo device;
        if (isNew)
        {
            ArgumentNullException.ThrowIfNull(session);
            UblkParameters parameters = ParametersOf(session.Size, blockSize, isReadOnly || session.IsReadOnly);
            device = await Task.Run(() => Create(cookie, parameters));
        }
        else
        {
            device = found!.Value;
            while (!await Task.Run(() => TryStartRecovery(device.Number)))
            {
                await Task.Delay(s_poll, loop.TimeProvider);
            }
        }

        var disk = new UblkDisk(loop, device, session);
        UblkCommand start = isNew ? UblkCommand.StartDevice : UblkCommand.EndRecovery;
        UblkControl.Check(
            await Task.Run(() => UblkControl.Run(start, device.Number, Environment.ProcessId)),
            $"cannot start {disk.Name}"
        );
        return disk;
    }

    /// <summary>Gives the disk another size, in bytes.</summary>
    /// <returns>False if the kernel cannot do that.</returns>
    /// <exception cref="IoException">The driver refuses.</exception>
    public async Task<bool> TryResizeAsync(long size)
    {
        if (!_device.Features.HasFlag(UblkFeatures.UpdateSize))
        {
            return false;
        }

        long sectors = size >> UblkDescriptor.SectorShift;
        UblkControl.Check(
            await Task.Run(() => UblkControl.Run(UblkCommand.UpdateSize, _device.Number, sectors)),
            $"cannot resize {Name}"
        );
        return true;
    }

    /// <inheritdoc cref="UblkQueue.DrainAsync"/>
    public Task DrainAsync() => _queue.DrainAsync();

    // The disk reports no volatile cache, because the volume has none: each completed write is durable.
    private static UblkParameters ParametersOf(long size, int blockSize, bool isReadOnly) =>
        new()
        {
            Length = (uint)Unsafe.SizeOf<UblkParameters>(),
            Types = UblkParameters.BasicAndDiscard,
            Attributes = isReadOnly ? UblkParameters.ReadOnly : 0,
            LogicalBlockShift = (byte)BitOperations.Log2((uint)blockSize),
            PhysicalBlockShift = PageShift,
            SmallestTransferShift = PageShift,
            OptimalTransferShift = PageShift,
            MostSectors = LongestTransfer >> UblkDescriptor.SectorShift,
            Sectors = (size - (size % blockSize)) >> UblkDescriptor.SectorShift,
            DiscardGranularity = 1 << PageShift,
            MostDiscardSectors = MostSectorsWithoutData,
            MostZeroSectors = MostSectorsWithoutData,
            MostDiscardSegments = 1,
        };

    private static UblkDeviceInfo Create(ulong cookie, UblkParameters parameters)
    {
        UblkControl.Remove(cookie); // an earlier server may have ended before it had started its device
        UblkDeviceInfo device = UblkControl.Add(cookie, Depth);
        UblkControl.Check(
            UblkControl.Run(UblkCommand.SetParameters, device.Number, ref parameters),
            "cannot set the size of a ublk device"
        );
        return device;
    }

    // EBUSY: the driver has not finished with the last server yet. EINVAL: the last server has started the recovery
    // already, and has ended before it fetched a request.
    private static bool TryStartRecovery(int number)
    {
        int result = UblkControl.Run(UblkCommand.StartRecovery, number);
        if (result is not (-IoError.Busy or -IoError.InvalidArgument))
        {
            UblkControl.Check(result, $"cannot take over {UblkControl.DiskName(number)}");
        }

        return result != -IoError.Busy;
    }
}
