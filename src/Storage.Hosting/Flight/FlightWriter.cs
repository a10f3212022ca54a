namespace Storage.Hosting.Flight;

/// <summary>
/// The thread that writes a recorder's records into its file as they come. They are then in the kernel's cache, which
/// outlives the process.
/// </summary>
/// <remarks>
/// The file is not mapped into memory. A store into a mapping raises SIGBUS when the disk is full or gone, or when
/// somebody has cut the file, and .NET cannot catch that. Such a store also waits while its page is written back, and
/// the next garbage collection would stop every loop until then. A write call only fails, or stops this one thread.
/// </remarks>
/// <param name="recorder">Whose records it writes.</param>
/// <param name="open">Opens the file; called on the thread, and again after each failure.</param>
/// <param name="warn">Told once when writing begins to fail.</param>
internal sealed class FlightWriter(FlightRecorder recorder, Func<Stream> open, Action<string> warn)
{
    private const int Batch = 256;

    // Events come in bursts. With a rest after each write a burst costs few calls, and a kill loses about 2 ms.
    private static readonly TimeSpan s_rest = TimeSpan.FromMilliseconds(2);

    private readonly FlightRecord[] _records = new FlightRecord[Batch];
    private readonly byte[] _slots = new byte[Batch * FlightFile.SlotBytes];
    private Thread? _thread;
    private volatile string? _problem;
    private long _written; // the number of the recorder's first record that the file lacks
    private ulong _sequence;

    /// <summary>How long it waits after a failure.</summary>
    public TimeSpan RetryAfter { get; init; } = TimeSpan.FromSeconds(5);

    public string? Problem => _problem;

    /// <summary>Opens a folder's file, unless another process writes it.</summary>
    public static Stream Open(string folder) => LockedFile.Open(Path.Combine(folder, FlightFile.Name));

    public void Start()
    {
        _thread = new Thread(Run, 256 << 10) { Name = "flight recorder", IsBackground = true };
        _thread.Start();
    }

    public void AwaitEnd(TimeSpan patience)
    {
        if (_problem is null)
        {
            _thread!.Join(patience);
        }
    }

    private void Run()
    {
        for (int failures = 0; ; failures++)
        {
            try
            {
                using Stream file = open();
                Prepare(file);
                while (recorder.AwaitMoreThan(_written))
                {
                    WriteWaiting(file);
                    (_problem, failures) = (null, 0);
                    Thread.Sleep(s_rest);
                }

                return;
            }
#pragma warning disable CA1031 // told and tried again: whatever is wrong with this file must not end the daemon
            catch (Exception e)
#pragma warning restore CA1031
            {
                _problem = e.Message;
                if (recorder.IsClosed)
                {
                    return;
                }

                if (failures == 0)
                {
                    warn($"the flight recorder keeps events in memory until it can write its file: {e.Message}");
                }

                Thread.Sleep(RetryAfter);
            }
        }
    }

    // The file gets all its blocks now, so that it can still be written when the disk has run full.
    private void Prepare(Stream file)
    {
        byte[] before = FlightFile.Load(file);
        _sequence = FlightFile.NextSequence(before);
        Array.Clear(_slots);
        for (int at = before.Length; at < FlightFile.Bytes; at += _slots.Length)
        {
            file.Write(_slots, 0, Math.Min(_slots.Length, FlightFile.Bytes - at));
        }
    }

    private void WriteWaiting(Stream file)
    {
        while (recorder.Copy(_written, _records, out long first) is > 0 and int count)
        {
            if (first > _written)
            {
                Append(file, [new FlightRecord(_records[0].UnixMicroseconds, FlightKind.Dropped, A: first - _written)]);
            }

            Append(file, _records.AsSpan(0, count));
            _written = first + count;
        }
    }

    private void Append(Stream file, ReadOnlySpan<FlightRecord> records)
    {
        while (!records.IsEmpty)
        {
            int slot = (int)(_sequence % FlightFile.Slots);
            int count = Math.Min(records.Length, FlightFile.Slots - slot);
            for (int i = 0; i < count; i++)
            {
                FlightFile.Write(_slots.AsSpan(i * FlightFile.SlotBytes), _sequence++, records[i]);
            }

            file.Position = (long)slot * FlightFile.SlotBytes;
            file.Write(_slots, 0, count * FlightFile.SlotBytes);
            records = records[count..];
        }
    }

    // A daemon that is started a second time by mistake must not write into the records of the one that runs. The lock
    // is on a file of its own, since .NET's readers take a shared lock on the file that they read.
    private sealed class LockedFile(string path, IDisposable held)
        : FileStream(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.ReadWrite, bufferSize: 0)
    {
        public static LockedFile Open(string path)
        {
            var held = File.OpenHandle(path + ".lock", FileMode.OpenOrCreate, FileAccess.Write, FileShare.None);
            try
            {
                return new LockedFile(path, held);
            }
            catch
            {
                held.Dispose();
                throw;
            }
        }

        protected override void Dispose(bool disposing)
        {
            base.Dispose(disposing);
            if (disposing)
            {
                held.Dispose();
            }
        }
    }
}
