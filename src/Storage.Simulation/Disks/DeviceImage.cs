using Storage.ObjectStore;

namespace Storage.Simulation.Disks;

/// <summary>The bytes of a simulated device, and the ways in which it fails to keep them.</summary>
internal sealed class DeviceImage(Random random)
{
    public const long Length = 128 << 20;

    private const int Block = StoreLimits.BlockSize;
    private const int Sector = 512;
    private const int CachedWrites = 24;
    private static readonly byte[] s_zeroes = new byte[Block];

    // A block's array is never changed, so a copy of the image shares them.
    private Dictionary<long, byte[]> _blocks = [];

    // The newest writes, and all that no flush has covered yet; the oldest first.
    private readonly List<DeviceWrite> _recent = [];

    /// <summary>The next write lands where a recent one did.</summary>
    public bool MisdirectsNext { get; set; }

    public DeviceImage Copy() => new(random) { _blocks = new(_blocks) };

    public void Read(long offset, Span<byte> destination)
    {
        for (int at = 0; at < destination.Length; at += Block)
        {
            _blocks.GetValueOrDefault(offset + at, s_zeroes).CopyTo(destination[at..]);
        }
    }

    /// <summary>Begins a write. A crash may tear it until the caller marks it as durable.</summary>
    public DeviceWrite Write(long offset, ReadOnlySpan<byte> source)
    {
        if (MisdirectsNext && _recent.Count > 0)
        {
            (offset, MisdirectsNext) = (_recent[random.Next(_recent.Count)].Offset, false);
        }

        var write = new DeviceWrite(offset, new byte[source.Length], source.ToArray());
        Read(offset, write.Before);
        Put(offset, source);
        _recent.Add(write);
        while (_recent.Count > CachedWrites && _recent[0].IsDurable)
        {
            _recent.RemoveAt(0);
        }

        return write;
    }

    /// <summary>Changes bytes for good.</summary>
    public void Put(long offset, ReadOnlySpan<byte> source)
    {
        for (int at = 0; at < source.Length; at += Block)
        {
            _blocks[offset + at] = source.Slice(at, Block).ToArray();
        }
    }

    /// <summary>Confirmed writes were still in a volatile cache: the newest ones, or some of those.</summary>
    public void BreakPromises()
    {
        bool isInOrder = random.Next(2) == 0;
        foreach (DeviceWrite write in _recent.TakeLast(random.Next(1, CachedWrites)))
        {
            write.IsDurable &= !isInOrder && random.Next(4) > 0;
            write.IsLost = isInOrder;
        }
    }

    /// <summary>The power fails: a write that is not durable stays, goes, or stays in some of its sectors.</summary>
    public void CutPower()
    {
        foreach (DeviceWrite write in Enumerable.Reverse(_recent))
        {
            Put(write.Offset, write.Before);
        }

        foreach (DeviceWrite write in _recent.Where(write => !write.IsLost))
        {
            double keptShare = write.IsDurable ? 1 : random.GetItems<double>([0, 0.5, 0.9, 1], 1)[0];
            byte[] bytes = new byte[write.After.Length];
            Read(write.Offset, bytes);
            for (int at = 0; at < bytes.Length; at += Sector)
            {
                if (random.NextDouble() < keptShare)
                {
                    write.After.AsSpan(at, Sector).CopyTo(bytes.AsSpan(at));
                }
            }

            Put(write.Offset, bytes);
        }

        _recent.Clear();
        MisdirectsNext = false;
    }
}

/// <summary>A write to a <see cref="DeviceImage"/>, with the bytes that it has replaced.</summary>
internal sealed record DeviceWrite(long Offset, byte[] Before, byte[] After)
{
    /// <summary>A power cut leaves all of it.</summary>
    public bool IsDurable { get; set; }

    /// <summary>A power cut leaves nothing of it.</summary>
    public bool IsLost { get; set; }
}
