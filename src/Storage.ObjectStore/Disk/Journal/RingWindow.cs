using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>Reads the journal's ring in long pieces. A block that the disk cannot read appears as zeroes.</summary>
internal sealed class RingWindow(IBlockDevice device, Superblock super, BufferPool pool) : IDisposable
{
    /// <summary>Bytes of a piece. A read for each batch would cost a hard disk a turn each.</summary>
    public const int Bytes = 1 << 20;

    private const int BlockSize = StoreLimits.BlockSize;

    // More than this is a failing device or cable, which may work again. A mount must not cut the journal for that.
    private const int MostUnreadable = 32;

    private readonly PageBuffer _buffer = pool.Rent(Bytes);
    private readonly HashSet<long> _unreadable = [];
    private long _at;
    private int _length;

    public void Dispose() => _buffer.Release();

    /// <summary>Whether the disk has refused the block at a position.</summary>
    public bool IsUnreadable(long position) => _unreadable.Contains(position % super.RingLength);

    /// <summary>Bytes from a block's position on: at least that block. Valid until the next call.</summary>
    /// <exception cref="IOException">The disk refuses more than a few blocks.</exception>
    public async ValueTask<BufferSegment> ReadFromAsync(long position)
    {
        long at = position % super.RingLength;
        if (at < _at || at >= _at + _length)
        {
            _at = at / Bytes * Bytes;
            _length = (int)Math.Min(Bytes, super.RingLength - _at);
            if (await ReadAsync(0, _length) != _length)
            {
                await ReadEachBlockAsync();
            }
        }

        return _buffer.Slice((int)(at - _at), _length - (int)(at - _at));
    }

    private async Task ReadEachBlockAsync()
    {
        for (int start = 0; start < _length; start += BlockSize)
        {
            int result = await ReadAsync(start, BlockSize);
            if (result != BlockSize)
            {
                _buffer.Span.Slice(start, BlockSize).Clear();
                _unreadable.Add(_at + start);
            }

            if (_unreadable.Count > MostUnreadable)
            {
                throw DeviceResult.Failure("journal read", BlockSize, result);
            }
        }
    }

    private Task<int> ReadAsync(int start, int length)
    {
        var io = new AwaitableCompletion();
        device.Read(super.RingOffset + _at + start, _buffer.Slice(start, length), io);
        return io.Task;
    }
}
