using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>Brings writes to the units they were given: large ones before the batch that tells of them is written, and
/// side writes beside it. Loop only.</summary>
/// <param name="device">Where to.</param>
/// <param name="super">Says where a unit is.</param>
/// <param name="health">Learns of writes that fail.</param>
/// <param name="ready">Called when a batch has no more of one of these kinds under way.</param>
internal sealed class DataWriter(IBlockDevice device, Superblock super, StoreHealth health, Action ready)
{
    private const int BlockSize = StoreLimits.BlockSize;
    private readonly Stack<DirectCompletion> _pool = new();
    private readonly List<DirectCompletion> _inFlight = [];

    /// <summary>Writes under way.</summary>
    public int Count => _inFlight.Count;

    /// <summary>The data of a write under way, from a unit on; empty if none has that unit.</summary>
    public ReadOnlySpan<byte> Find(long unit)
    {
        foreach (DirectCompletion io in _inFlight)
        {
            if ((ulong)(unit - io.First) < io.Count)
            {
                return io.Data.Span[((int)(unit - io.First) * BlockSize)..];
            }
        }

        return default;
    }

    /// <summary>Starts the writes of one step.</summary>
    /// <param name="batch">The batch that waits for them.</param>
    /// <param name="runs">Where they go.</param>
    /// <param name="data">All blocks as they are, page-aligned.</param>
    /// <param name="packed">What goes to the runs that are blobs; null if none is.</param>
    /// <param name="isSideWrite">See <see cref="JournalBatch.PendingSideWrites"/>.</param>
    public void Write(
        JournalBatch batch,
        ReadOnlySpan<DirectRun> runs,
        BufferSegment data,
        PageBuffer? packed,
        bool isSideWrite = false
    )
    {
        int at = 0;
        for (int r = 0; r < runs.Length; r++)
        {
            DirectRun run = runs[r];
            if (run.Blob is null)
            {
                int bytes = (int)run.Count * BlockSize;
                Write(batch, run.Start, data.Slice(at, bytes), isSideWrite);
                at += bytes;
                continue;
            }

            // Blobs that lie one behind the other go out as one.
            uint count = run.Count;
            at += run.Blocks * BlockSize;
            while (
                r + 1 < runs.Length
                && runs[r + 1] is { Blob: not null } next
                && next.Start == run.Start + count
                && next.PackedAt == run.PackedAt + ((int)count * BlockSize)
            )
            {
                count += next.Count;
                at += next.Blocks * BlockSize;
                r++;
            }

            Write(batch, run.Start, packed!.Slice(run.PackedAt, (int)count * BlockSize), isSideWrite);
        }
    }

    private void Write(JournalBatch batch, long start, BufferSegment data, bool isSideWrite)
    {
        DirectCompletion io = _pool.TryPop(out DirectCompletion? pooled) ? pooled : new DirectCompletion(this);
        data.Buffer!.Retain();
        io.Start(batch, start, data, isSideWrite);
        _inFlight.Add(io);
        batch.BeginData(isSideWrite);
        device.Write(super.UnitOffset(start), data, durable: true, io);
    }

    private void OnWritten(DirectCompletion io, int result)
    {
        _inFlight.Remove(io);
        JournalBatch batch = io.Batch!;
        bool good = result == (int)io.Count * BlockSize;
        io.Data.Buffer!.Release();
        _pool.Push(io);
        if (health.IsClosed)
        {
            return;
        }

        if (!good)
        {
            health.Fail(DeviceResult.Failure("data write", io.Count * BlockSize, result));
        }

        if (good && batch.EndData(io.IsSideWrite))
        {
            ready();
        }
    }

    private sealed class DirectCompletion(DataWriter writer) : BlockCompletion
    {
        public JournalBatch? Batch { get; private set; }

        public long First { get; private set; }

        public uint Count => (uint)Data.Length / BlockSize;

        public bool IsSideWrite { get; private set; }

        public BufferSegment Data { get; private set; }

        public void Start(JournalBatch batch, long first, BufferSegment data, bool isSideWrite)
        {
            Batch = batch;
            First = first;
            IsSideWrite = isSideWrite;
            Data = data;
        }

        public override void OnDone(int result) => writer.OnWritten(this, result);
    }
}
