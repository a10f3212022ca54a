using Storage.Invariants;

namespace Storage.Hosting.Flight;

/// <summary>
/// Keeps a daemon's newest events. Any thread may record one; that touches only memory, and never waits for a disk. A
/// <see cref="FlightWriter"/> takes the records to the daemon's folder.
/// </summary>
public sealed class FlightRecorder
{
    /// <summary>Records that stay in memory. If the writer is further behind, the oldest never reach the file.
    /// </summary>
    internal const int Capacity = 4096;

    private readonly FlightRecord[] _ring = new FlightRecord[Capacity];

    // Guards the ring and the count, and wakes the writer. Nobody holds it during a call to a file.
    private readonly object _gate = new();
    private long _count;
    private bool _isClosed;
    private FlightWriter? _writer;

    /// <summary>How many events it has recorded.</summary>
    public long Count => Volatile.Read(ref _count);

    /// <summary>Why records do not reach the file now; null if they do, or if there is no file.</summary>
    public string? Problem => _writer?.Problem;

    /// <summary>Records the daemon's start, and begins to write the file.</summary>
    /// <param name="folder">The daemon's folder; null keeps the records in memory only.</param>
    /// <param name="warn">Told when the file cannot be written.</param>
    public void Start(string? folder, Action<string> warn) =>
        Start(folder is null ? null : new FlightWriter(this, () => FlightWriter.Open(folder), warn));

    /// <summary>Records an event that happens now. <see cref="FlightKind"/> says what the values mean.</summary>
    public void Record(FlightKind kind, uint epoch = 0, long a = 0, long b = 0, long c = 0, long d = 0)
    {
        var record = new FlightRecord(FlightRecord.Now, kind, epoch, a, b, c, d);
        lock (_gate)
        {
            if (!_isClosed)
            {
                _ring[_count++ % Capacity] = record;
                System.Threading.Monitor.Pulse(_gate);
            }
        }
    }

    /// <summary>Records the daemon's end, and waits at most a second until the file has it. Later events are not
    /// recorded.</summary>
    /// <param name="failure">What ends the daemon; null for a stop in order.</param>
    public void Close(Exception? failure = null)
    {
        lock (_gate)
        {
            Record(failure is null ? FlightKind.Stopped : FlightKind.Failed, a: (long)CauseOf(failure));
            _isClosed = true;
        }

        _writer?.AwaitEnd(TimeSpan.FromSeconds(1));
    }

    /// <summary>The records that are still in memory, oldest first.</summary>
    public FlightRecord[] Recent()
    {
        var records = new FlightRecord[Capacity];
        return records[..Copy(0, records, out _)];
    }

    internal void Start(FlightWriter? writer)
    {
        Record(FlightKind.Started, a: Environment.ProcessId);
        _writer = writer;
        writer?.Start();
    }

    /// <summary>Waits until there are more records than a number. Returns false if there never will be.</summary>
    internal bool AwaitMoreThan(long count)
    {
        lock (_gate)
        {
            while (_count == count && !_isClosed)
            {
                System.Threading.Monitor.Wait(_gate);
            }

            return _count > count;
        }
    }

    internal bool IsClosed => Volatile.Read(ref _isClosed);

    /// <summary>Copies records, and returns how many.</summary>
    /// <param name="from">The number of the first record that is wanted.</param>
    /// <param name="target">Filled from its start.</param>
    /// <param name="first">The number of the first record that was copied; later if the wanted one is gone.</param>
    internal int Copy(long from, Span<FlightRecord> target, out long first)
    {
        lock (_gate)
        {
            first = Math.Max(from, _count - Capacity);
            int length = (int)Math.Min(target.Length, _count - first);
            for (int i = 0; i < length; i++)
            {
                target[i] = _ring[(first + i) % Capacity];
            }

            return length;
        }
    }

    private static FailureCause CauseOf(Exception? failure) =>
        failure switch
        {
            null => FailureCause.Other,
            InvariantException => FailureCause.Assertion,
            IOException => FailureCause.Disk,
            _ => CauseOf(failure.InnerException),
        };
}
