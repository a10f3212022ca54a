using System.Runtime.CompilerServices;
using Microsoft.Win32.SafeHandles;
using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.Cost.Bench;

/// <summary>A sparse file as flash on virtual time. A large write of equal blocks takes no room in the file.</summary>
/// <param name="meter">Counts.</param>
/// <param name="path">The file.</param>
/// <param name="writeMicroseconds">What each write takes. The disk ends four in that time, and no more.</param>
internal sealed class CountedDisk(Meter meter, string path, int writeMicroseconds) : IBlockDevice
{
    private const int Block = 4096;
    private const int ReadMicroseconds = 80;

    private readonly byte[]?[] _repeated = new byte[new FileInfo(path).Length / Block][]; // null where the file counts
    private readonly List<byte[]> _blocks = [];
    private readonly SafeFileHandle _file = File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite);
    private readonly Queue<(BlockCompletion Completion, int Result)> _reads = [];
    private readonly Queue<(BlockCompletion Completion, int Result)> _writes = [];
    private TimeSpan _writesUntil;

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
        // Comparing all of a large store's data would take longer than its rows.
        bool repeats = data.Length >= 16 * Block && data.EndsWith(meter.IsFilling ? data[..Block] : data[..^Block]);
        _repeated.AsSpan((int)(offset / Block), data.Length / Block).Fill(repeats ? Keep(data[..Block]) : null);
        meter.DiskBytes += data.Length;
        meter.FileBytes += repeats ? 0 : data.Length;
        RandomAccess.Write(_file, repeats ? [] : data, offset);
    }

    private byte[] Keep(ReadOnlySpan<byte> block)
    {
        foreach (byte[] known in _blocks)
        {
            if (block.SequenceEqual(known))
            {
                return known;
            }
        }

        _blocks.Add(block.ToArray());
        return _blocks[^1];
    }

    private void Load(long offset, Span<byte> data)
    {
        if (RandomAccess.Read(_file, data, offset) != data.Length)
        {
            throw new IOException($"{path} ends within the {data.Length} bytes at {offset}");
        }

        for (int block = 0; block < data.Length / Block; block++)
        {
            _repeated[(offset / Block) + block]?.CopyTo(data[(block * Block)..]);
        }
    }
}
