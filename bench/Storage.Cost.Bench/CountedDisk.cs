using System.Runtime.CompilerServices;
using Microsoft.Win32.SafeHandles;
using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.Cost.Bench;

/// <summary>A file as flash on virtual time: each request takes 200 µs.</summary>
internal sealed class CountedDisk(Meter meter, string path) : IBlockDevice
{
    private readonly SafeFileHandle _file = File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite);
    private readonly Queue<(BlockCompletion Completion, int Result)> _underWay = [];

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
        int result = data.Length;
        if (writes)
        {
            meter.DiskWrites++;
            RandomAccess.Write(_file, data.Span, offset);
        }
        else
        {
            meter.DiskReads++;
            result = RandomAccess.Read(_file, data.Span, offset);
        }

        _underWay.Enqueue((completion, result));
        meter.After(200, static disk => EnterOsd(((CountedDisk)disk!)._underWay.Dequeue()), this);
    }
}
