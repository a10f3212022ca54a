using Storage.ObjectStore.Device;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>Brings writes to the units they were given: large ones before the batch that tells of them is written, side
/// writes beside it, and staged ones as the disk gets to them. Loop only.</summary>
/// <param name="device">Where to.</param>
/// <param name="super">Says where a unit is.</param>
/// <param name="health">Learns of writes that fail.</param>
/// <param name="ready">Called when a waiter has no more of one of these kinds under way.</param>
internal sealed class DataWriter(IBlockDevice device, Superblock super, StoreHealth health, Action ready)
{
    private const int BlockSize = StoreLimits.BlockSize;

    // Enough to keep the disk busy. Reads and write-back would wait behind more.
    private const int MostStagedAtDevice = 8 << 20;
    private readonly Queue<DirectCompletion> _staged = new(); // in flight, but not given to the device yet
    private readonly Stack<DirectCompletion> _pool = new();
    private readonly List<DirectCompletion> _inFlight = [];
    private long _stagedAtDevice;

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
    /// <param name="waiter">The batch or the staged write that waits for them.</param>
    /// <param name="runs">Where they go.</param>
    /// <param name="data">All blocks as they are, page-aligned.</param>
    /// <param name="packed">What goes to the runs that are blobs; null if none is.</param>
    /// <param name="isSideWrite">See <see cref="JournalBatch.PendingSideWrites"/>.</param>
    public void Write(
        IDataWaiter waiter,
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
                Write(waiter, run.Start, data.Slice(at, bytes), isSideWrite);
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

            Write(waiter, run.Start, packed!.Slice(run.PackedAt, (int)count * BlockSize), isSideWrite);
        }
    }

    /// <summary>The store is closed: gives back the memory of the writes that the device has not got.</summary>
    public void Abandon()
    {
        while (_staged.TryDequeue(out DirectCompletion? io))
        {
            _inFlight.Remove(io);
            io.Data.Buffer!.Release();
        }
    }

    private void Write(IDataWaiter waiter, long start, BufferSegment data, bool isSideWrite)
    {
        DirectCompletion io = _pool.TryPop(out DirectCompletion? pooled) ? pooled : new DirectCompletion(this);
        data.Buffer!.Retain();
        io.Start(waiter, start, data, isSideWrite);
        _inFlight.Add(io);
        waiter.BeginData(isSideWrite);
        if (io.IsStaged)
        {
            _staged.Enqueue(io);
            SendStaged();
        }
        else
        {
            Send(io);
        }
    }

    private void Send(DirectCompletion io)
    {
        bool isFlushedLater = io is { IsSideWrite: true, Waiter: JournalBatch { NeedsFlush: true } };
        device.Write(super.UnitOffset(io.First), io.Data, durable: !isFlushedLater, io);
    }

    private void SendStaged()
    {
        while (_stagedAtDevice < MostStagedAtDevice && health.IsRunning && _staged.TryDequeue(out DirectCompletion? io))
        {
            _stagedAtDevice += WriteStaging.WeightOf(io.Data.Length);
            Send(io);
        }
    }

    private void OnWritten(DirectCompletion io, int result)
    {
        _inFlight.Remove(io);
        IDataWaiter waiter = io.Waiter!;
        _stagedAtDevice -= io.IsStaged ? WriteStaging.WeightOf(io.Data.Length) : 0;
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

        if (good && waiter.EndData(io.IsSideWrite))
        {
            ready();
        }

        SendStaged();
    }

    private sealed class DirectCompletion(DataWriter writer) : BlockCompletion
    {
        public IDataWaiter? Waiter { get; private set; }

        public bool IsStaged => Waiter is WriteStaging.StagedWrite;

        public long First { get; private set; }

        public uint Count => (uint)Data.Length / BlockSize;

        public bool IsSideWrite { get; private set; }

        public BufferSegment Data { get; private set; }

        public void Start(IDataWaiter waiter, long first, BufferSegment data, bool isSideWrite)
        {
            Waiter = waiter;
            First = first;
            IsSideWrite = isSideWrite;
            Data = data;
        }

        public override void OnDone(int result) => writer.OnWritten(this, result);
    }
}
