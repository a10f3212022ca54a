using Storage.Invariants;
using Storage.Reactor;

namespace Storage.Files;

/// <summary>
/// Appends transactions to a share's log. Only one batch is written at a time, so a crash can tear only the last one,
/// and the transactions that come meanwhile share the next. Nothing is written before somebody waits for it.
/// </summary>
/// <param name="disk">The volume.</param>
/// <param name="superblock">Says where the ring lies, and where the last checkpoint ends.</param>
/// <param name="end">Where the next batch goes.</param>
/// <param name="background">Runs the writing, and stops the file system if that fails.</param>
internal sealed class ShareLog(ShareDisk disk, ShareSuperblock superblock, LogPlace end, BackgroundWork background)
{
    private readonly int _ringBytes = superblock.Layout.RingBytes;
    private readonly Queue<Batch> _sealed = new();
    private Batch? _open;
    private LogPlace _end = end;
    private long _start = superblock.Log.Position;
    private long _durable;
    private long _wanted;
    private bool _isWriting;

    /// <summary>The number of the last record. Records are counted from 1 at each mount.</summary>
    public long LastRecord { get; private set; }

    /// <summary>Whether the batches that are sealed from now on get a <see cref="LogParity"/>.</summary>
    public bool HasParity { get; set; } = superblock.IsRedundant;

    /// <summary>Whether a further record fits, however long it is.</summary>
    public bool HasRoom => UsedBytes + (2 * LogParity.MostBytes) <= _ringBytes;

    /// <summary>Whether a checkpoint should begin, so that the ring does not fill and a replay stays short.</summary>
    public bool IsLong => UsedBytes >= _ringBytes / 4;

    private long UsedBytes => _end.Position - _start;

    /// <summary>Adds a transaction, and returns the number of its record.</summary>
    public long Append(List<TreeChange> changes)
    {
        int bytes = 0;
        changes.ForEach(change => bytes += LogBatch.BytesOf(change));
        Invariant.Holds(HasRoom && LogBatch.HeaderBytes + bytes <= LogBatch.MostBytes);
        if (_open is not null && _open.Length + bytes > LogBatch.MostBytes)
        {
            Seal();
        }

        _open ??= new Batch();
        foreach (TreeChange change in changes)
        {
            LogBatch.Write(change, _open.Reserve(LogBatch.BytesOf(change)));
        }

        return _open.LastRecord = ++LastRecord;
    }

    /// <summary>Lets the next record begin a new batch, and returns where that batch will begin.</summary>
    public LogPlace Seal()
    {
        if (_open is { } batch)
        {
            batch.Position = _end.Position;
            _end = LogBatch.Seal(batch.Buffer.Span[..batch.Length], superblock.Salt, _end, HasParity);
            batch.Reserve(LogBatch.Pad(batch.Length) - batch.Length).Clear();
            if (HasParity)
            {
                batch.Reserve(FileLimits.BlockBytes);
                LogParity.Write(batch.Buffer.Span[..batch.Length]);
            }

            _sealed.Enqueue(batch);
            _open = null;
        }

        return _end;
    }

    /// <summary>Waits until a record and all before it are durable.</summary>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public Task WhenDurableAsync(long record)
    {
        if (record <= _durable)
        {
            return Task.CompletedTask;
        }

        background.ThrowIfStopped();
        Task durable = (_sealed.FirstOrDefault(batch => batch.LastRecord >= record) ?? _open!).Durable.Task;
        _wanted = Math.Max(_wanted, record);
        if (!_isWriting)
        {
            _isWriting = true;
            background.Run(WriteAsync);
        }

        return durable;
    }

    /// <summary>A checkpoint holds all that lies before a position.</summary>
    public void Release(long position) => _start = position;

    /// <summary>Ends all waits. Nothing more is written.</summary>
    public void Stop(ShareStoppedException reason)
    {
        Seal();
        while (_sealed.TryDequeue(out Batch? batch))
        {
            batch.Buffer.Release();
            batch.Durable.SetException(reason);
            _ = batch.Durable.Task.Exception; // it may have no waiter
        }
    }

    private async Task WriteAsync()
    {
        while (_durable < _wanted)
        {
            if (_sealed.Count == 0)
            {
                Seal();
            }

            Batch batch = _sealed.Peek();
            long offset = batch.Position % _ringBytes;
            int first = (int)Math.Min(batch.Length, _ringBytes - offset);
            await disk.WriteAsync(ShareLayout.Ring + offset, batch.Buffer.Retain().Slice(0, first));
            background.ThrowIfStopped();
            if (first < batch.Length)
            {
                await disk.WriteAsync(ShareLayout.Ring, batch.Buffer.Retain().Slice(first, batch.Length - first));
                background.ThrowIfStopped();
            }

            _sealed.Dequeue().Buffer.Release();
            _durable = batch.LastRecord;
            batch.Durable.SetResult();
            background.ThrowIfStopped();
        }

        _isWriting = false;
    }

    private sealed class Batch
    {
        public PageBuffer Buffer { get; private set; } = BufferPool.Shared.Rent(FileLimits.BlockBytes);

        public int Length { get; private set; } = LogBatch.HeaderBytes;

        public long Position { get; set; }

        public long LastRecord { get; set; }

        public TaskCompletionSource Durable { get; } = new();

        public Span<byte> Reserve(int bytes)
        {
            if (Length + bytes > Buffer.Capacity)
            {
                PageBuffer larger = BufferPool.Shared.Rent(Length + bytes);
                Buffer.Span[..Length].CopyTo(larger.Span);
                Buffer.Release();
                Buffer = larger;
            }

            Length += bytes;
            return Buffer.Span.Slice(Length - bytes, bytes);
        }
    }
}
