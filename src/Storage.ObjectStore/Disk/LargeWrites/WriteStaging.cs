using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// Decides when large writes are staged, and knows those that the data disk does not have yet. Loop only.
/// </summary>
/// <remarks>
/// A staged write gets its units and goes to the data disk like any large write. But its record in the journal is that
/// of a small write, with all of the data, so its commit and those behind it need not wait for that disk. Only a
/// checkpoint has to wait, because it makes the units the write's only place. A mount that comes before knows nothing
/// of these units, and writes the data back from the journal. Staging wears the fast device, so it is done only while
/// there are small writes that gain from it.
/// </remarks>
/// <param name="loop">The store's loop.</param>
/// <param name="journal">Tells how much of it is in use.</param>
/// <param name="memory">Tells how much may be.</param>
/// <param name="hasSeparateJournal">Commits do not use the data disk.</param>
/// <param name="atAnyLoad">See <see cref="DiskStoreOptions.StagesAtAnyLoad"/>.</param>
internal sealed class WriteStaging(
    IEventLoop loop,
    Journal journal,
    MemoryBudget memory,
    bool hasSeparateJournal,
    bool atAnyLoad
)
{
    // A write counts as at least so many bytes: a hard disk takes about as long for a shorter one.
    private const int LeastWeight = 256 << 10;
    private const long MostPendingBytes = 64 << 20;

    // Shares of what may be pending, between which the backlog rises. The rest is for writes that are already sent.
    private const double CalmPending = 1.0 / 8;
    private const double UrgentPending = 6.0 / 8;

    // Shares of the journal. What lies above the last one is left to small writes.
    private const double HurriedJournal = 8.0 / 16;
    private const double CalmJournal = 9.0 / 16;
    private const double FullJournal = 13.0 / 16;

    // Small writes can fill the journal by themselves, and must not stop the large ones by that.
    private const double MostBacklogOfJournal = 0.75;

    // Two a second: a guest that waits for each answer spreads few writes over many disks.
    private const int LeastSmallWrites = 8;
    private static readonly TimeSpan s_recent = TimeSpan.FromSeconds(4);

    private readonly TimeSpan[] _countsUntil = new TimeSpan[LeastSmallWrites]; // of the last small writes, in a ring
    private readonly Queue<StagedWrite> _pending = new(); // by transaction; the first one has not ended
    private readonly Stack<StagedWrite> _spares = new();
    private int _oldest;
    private long _pendingBytes;
    private TimeSpan _streamsUntil;

    /// <inheritdoc cref="IStagingStore.MayStage"/>
    public bool IsAllowed { get; set; }

    /// <summary>Bytes that were staged since the store was opened.</summary>
    public long Bytes { get; private set; }

    /// <inheritdoc cref="IStagingStore.Backlog"/>
    public byte Backlog =>
        IsStreaming
            ? (byte)(
                byte.MaxValue
                * Math.Max(
                    Between(CalmPending, UrgentPending, (double)_pendingBytes / PendingLimit),
                    Between(CalmJournal, FullJournal, JournalShare) * MostBacklogOfJournal
                )
            )
            : default;

    /// <summary>True if staged writes would soon find no room in the journal without a checkpoint.</summary>
    public bool NeedsCheckpoint => IsStreaming && JournalShare > HurriedJournal;

    private bool IsStreaming => _streamsUntil > TimeSpan.Zero && loop.Now < _streamsUntil;

    private long PendingLimit => Math.Min(MostPendingBytes, memory.JournalLimit / 4);

    private double JournalShare => (double)journal.BytesInUse / memory.JournalLimit;

    /// <summary>What a write of so many bytes counts among those that wait for the data disk.</summary>
    public static int WeightOf(int bytes) => Math.Max(bytes, LeastWeight);

    /// <summary>A transaction with only a little data has arrived.</summary>
    public void OnSmallWrite()
    {
        if (hasSeparateJournal)
        {
            _countsUntil[_oldest] = loop.Now + s_recent;
            _oldest = (_oldest + 1) % LeastSmallWrites;
        }
    }

    /// <summary>A transaction with so many bytes of data has arrived.</summary>
    /// <returns>True if its large writes are to be staged.</returns>
    public bool OnLargeWrite(long bytes)
    {
        if (!IsAllowed || !(atAnyLoad || loop.Now < _countsUntil[_oldest]))
        {
            return false;
        }

        _streamsUntil = loop.Now + s_recent;
        return bytes <= StoreLimits.LargestInlineData
            && _pendingBytes + bytes <= PendingLimit
            && journal.BytesInUse + bytes <= memory.JournalLimit * FullJournal;
    }

    /// <summary>Notes a write of the newest transaction. The caller starts it at once.</summary>
    public StagedWrite Begin(ulong transaction, int bytes)
    {
        StagedWrite write = _spares.TryPop(out StagedWrite? spare) ? spare : new StagedWrite(this);

        // A small journal has room for a few writes all the same.
        (write.Transaction, write.Weight) = (transaction, Math.Max(bytes, Math.Min(LeastWeight, PendingLimit / 16)));
        _pending.Enqueue(write);
        _pendingBytes += write.Weight;
        Bytes += bytes;
        return write;
    }

    /// <summary>True while the data disk lacks a staged write of a transaction up to one.</summary>
    public bool IsAwaited(ulong lastTransaction) =>
        _pending.TryPeek(out StagedWrite? first) && first.Transaction <= lastTransaction;

    private static double Between(double low, double high, double value) =>
        Math.Clamp((value - low) / (high - low), 0, 1);

    private void OnEnded(StagedWrite write)
    {
        _pendingBytes -= write.Weight;
        while (_pending.TryPeek(out StagedWrite? first) && first.HasEnded)
        {
            _spares.Push(_pending.Dequeue());
        }
    }

    /// <summary>One staged write, until it is compressed and all of its runs are durable on the data disk.</summary>
    internal sealed class StagedWrite(WriteStaging staging) : IDataWaiter
    {
        private int _parts;

        public ulong Transaction { get; set; }

        public long Weight { get; set; }

        public bool HasEnded => _parts == 0;

        public void BeginData(bool isSideWrite) => _parts++;

        public bool EndData(bool isSideWrite)
        {
            if (--_parts == 0)
            {
                staging.OnEnded(this);
            }

            return HasEnded;
        }
    }
}
