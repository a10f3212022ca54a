using System.Collections;
using System.Runtime.CompilerServices;
using Microsoft.Win32.SafeHandles;
using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.Cost.Bench;

/// <summary>A sparse file as flash on virtual time.</summary>
/// <param name="meter">Counts.</param>
/// <param name="path">The file.</param>
/// <param name="writeMicroseconds">What each write takes. The disk ends four in that time, and no more.</param>
internal sealed class CountedDisk(Meter meter, string path, int writeMicroseconds) : IBlockDevice
{
    private const int Block = 4096;
    private const int ReadMicroseconds = 80;

    private readonly BitArray _isFiller = new((int)(new FileInfo(path).Length / Block));
    private readonly SafeFileHandle _file = File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite);
    private readonly Queue<(BlockCompletion Completion, int Result)> _reads = [];
    private readonly Queue<(BlockCompletion Completion, int Result)> _writes = [];
    private TimeSpan _writesUntil;

    /// <summary>A large write that begins and ends with this block is taken to consist of it, and takes no room in the
    /// file.</summary>
    public static byte[] Filler { get; } = new Random(4).GetItems<byte>([.. "0123456789abcdef"u8], Block);

    public long Length => RandomAccess.GetLength(_file);

    public void Read(long offset, BufferSegment destination, BlockCompletion completion) =>
        LeaveOsdForDisk(offset, destination, writes: false, completion);

    public void Write(long offset, BufferSegment source, bool durable, BlockCompletion completion) =>
        LeaveOsdForDisk(offset, source, writes: true, completion);

    public void Flush(BlockCompletion completion) => LeaveOsdForDisk(0, default, writes: true, completion);

    public void Discard(long offset, long length, BlockCompletion completion) => Flush(completion);

    public void Dispose() => _file.Dispose();

    [MethodImpl(MethodImplOptions.NoInlining)]
    private static void EnterOsd((BlockCompletion Completion, int Result) done) => done.Completion.OnDone(done.Result);

    [MethodImpl(MethodImplOptions.NoInlining)]
    private void LeaveOsdForDisk(long offset, BufferSegment data, bool writes, BlockCompletion completion)
    {
        if (writes)
        {
            meter.DiskWrites++;
            Store(offset, data.Span);
        }
        else
        {
            meter.DiskReads++;
            Load(offset, data.Span);
        }

        Queue<(BlockCompletion, int)> underWay = writes ? _writes : _reads;
        underWay.Enqueue((completion, data.Length));
        meter.After(
            writes ? QueueWrite() : ReadMicroseconds,
            static queue => EnterOsd(((Queue<(BlockCompletion, int)>)queue!).Dequeue()),
            underWay
        );
    }

    private int QueueWrite()
    {
        double waits = (_writesUntil - meter.Loop.Now).TotalMicroseconds;
        int microseconds = (int)Math.Max(writeMicroseconds, waits + (writeMicroseconds / 4));
        _writesUntil = meter.Loop.Now + TimeSpan.FromMicroseconds(microseconds);
        return microseconds;
    }

    private void Store(long offset, ReadOnlySpan<byte> data)
    {
        bool isFiller = data.Length >= 16 * Block && data.StartsWith(Filler) && data.EndsWith(Filler);
        for (int block = 0; block < data.Length / Block; block++)
        {
            _isFiller[(int)(offset / Block) + block] = isFiller;
        }

        meter.DiskBytes += data.Length;
        meter.FileBytes += isFiller ? 0 : data.Length;
        RandomAccess.Write(_file, isFiller ? [] : data, offset);
    }

    private void Load(long offset, Span<byte> data)
    {
        if (RandomAccess.Read(_file, data, offset) != data.Length)
        {
            throw new IOException($"{path} ends within the {data.Length} bytes at {offset}");
        }

        for (int block = 0; block < data.Length / Block; block++)
        {
            if (_isFiller[(int)(offset / Block) + block])
            {
                Filler.CopyTo(data[(block * Block)..]);
            }
        }
    }
}
