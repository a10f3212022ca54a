using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Sizes the read cache once a second. The cache's device is a sparse file beside the database, so the cache takes what
/// the database does not need, and gives space back when the database grows. A device that keeps failing is emptied and
/// left alone for a while. Loop only.
/// </summary>
/// <param name="loop">The store's loop.</param>
/// <param name="device">The cache's device; disposed here.</param>
/// <param name="index">What the cache holds.</param>
/// <param name="admission">Is told how many slots it may use.</param>
/// <param name="room">Tells what the database has left, and is told what the cache takes of that.</param>
/// <param name="memory">Tells the memory target, of which the index may take a share.</param>
internal sealed class ReadCacheSpace(
    IEventLoop loop,
    IBlockDevice device,
    ReadCacheIndex index,
    ReadCacheAdmission admission,
    MetadataRoom room,
    MemoryBudget memory
) : BlockCompletion, IDisposable
{
    /// <summary>The most memory that a slot takes, with its share of the tables of heat.</summary>
    public const int MemoryPerSlot = 32;

    private const int MemoryShare = 8; // the cache takes at most an eighth of the memory target
    private const long LeastReserve = 4L << 30;
    private const int SizeSteps = 64; // of the device; the database's small changes should not change the size
    private const int SlotsDiscardedAtOnce = 1024;
    private const int MostErrorsPerMinute = 32;
    private static readonly TimeSpan s_check = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_suspension = TimeSpan.FromMinutes(10);
    private ILoopTimer? _timer;
    private int _discarding; // slots behind the index's last one whose space is being given back
    private int _recentErrors;
    private TimeSpan _recentSince;
    private TimeSpan _suspendedUntil;

    /// <summary>The most bytes that the operator allows.</summary>
    public long LimitBytes { get; set; } = long.MaxValue;

    /// <summary>Slots that may be used. No operation may begin on any other.</summary>
    public int Capacity { get; private set; }

    /// <summary>True once the device is closed.</summary>
    public bool IsClosed { get; private set; }

    /// <summary>True while the cache is off because of errors.</summary>
    public bool IsSuspended => IsClosed || loop.Now < _suspendedUntil;

    /// <summary>Operations of the device that have failed, and copies that did not match their checksums.</summary>
    public long Errors { get; private set; }

    /// <summary>Sets the capacity, now and every second.</summary>
    public void Watch()
    {
        Resize();
        _timer = IsClosed ? null : loop.Schedule(s_check, static state => ((ReadCacheSpace)state!).Watch(), this);
    }

    public void CountError()
    {
        if (loop.Now - _recentSince > TimeSpan.FromMinutes(1))
        {
            (_recentErrors, _recentSince) = (0, loop.Now);
        }

        Errors++;
        if (++_recentErrors == MostErrorsPerMinute)
        {
            _suspendedUntil = loop.Now + s_suspension;
            Resize();
        }
    }

    /// <summary>Tells the database's figures what the slots in use take.</summary>
    public void ReportUse() => room.LentBytes = IsClosed ? 0 : (long)(index.Count + _discarding) * CacheLine.Bytes;

    /// <summary>A discard has ended.</summary>
    public override void OnDone(int result)
    {
        _discarding = 0;
        if (result < 0)
        {
            // The file has no name, so closing it is the other way to give its space to the database.
            Errors++;
            Dispose();
        }

        Resize();
    }

    public void Dispose()
    {
        if (!IsClosed)
        {
            (IsClosed, Capacity) = (true, 0);
            _timer?.Cancel();
            device.Dispose();
        }
    }

    private void Resize()
    {
        // A slot whose space is being given back must not be filled: the discard could come after the write.
        Capacity = Math.Min(WantedSlots(), _discarding > 0 ? index.Count : int.MaxValue);
        admission.SetCapacity(Capacity);
        if (_discarding == 0 && !IsClosed)
        {
            Shrink();
        }

        ReportUse();
    }

    private void Shrink()
    {
        while (index.Count > Capacity && _discarding < SlotsDiscardedAtOnce && index[index.Count - 1].Users == 0)
        {
            index.RemoveLast();
            _discarding++;
        }

        if (_discarding > 0)
        {
            device.Discard((long)index.Count * CacheLine.Bytes, (long)_discarding * CacheLine.Bytes, this);
        }
    }

    private int WantedSlots()
    {
        if (IsSuspended)
        {
            return 0;
        }

        // The reserve is for what the database writes between two measurements of its room.
        long reserve = Math.Max(device.Length / 8, Math.Min(LeastReserve, device.Length / 2));
        long step = Math.Max(1, device.Length / SizeSteps);
        long spare = Math.Max(0, room.Figures.RoomBytes - reserve) / step * step;
        long slots = Math.Min(Math.Min(spare, device.Length), LimitBytes) / CacheLine.Bytes;
        return (int)Math.Min(slots, memory.TargetBytes > 0 ? memory.TargetBytes / MemoryShare / MemoryPerSlot : slots);
    }
}
