using System.Collections.Concurrent;
using Storage.Hosting.Flight;
using Storage.Hosting.Incidents;
using Xunit;

namespace Storage.Hosting.Tests;

public sealed class FlightRecorderTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("storage-flight-").FullName;
    private readonly ConcurrentQueue<string> _warnings = new();

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public void RecordsReachTheFileWithoutAStopAndTheNextLifeGoesOnBehindThem()
    {
        FlightRecorder first = StartOn(OpenUnlocked);
        first.Record(FlightKind.OsdDown, 7, 1, 2, 3, -4);
        Await(() => Stored().Count == 2);

        FlightRecorder second = StartOn(OpenUnlocked);
        second.Close(new InvalidOperationException("outer", new IOException("disk")));
        Await(() => Stored().Count == 4);
        Assert.Equal([.. first.Recent(), .. second.Recent()], Stored());
        Assert.Equal((FlightKind.Failed, (long)FailureCause.Disk), (Stored()[^1].Kind, Stored()[^1].A));
        Assert.Equal(FlightFile.Bytes, new FileInfo(Path.Combine(_folder, FlightFile.Name)).Length);
    }

    [Fact]
    public void TheFileKeepsTheNewestRecordsInOrderWhenItsRingWraps()
    {
        FlightRecorder recorder = StartOn(OpenUnlocked);
        const int Count = FlightFile.Slots + 4000;
        for (int i = 1; i <= Count; i++)
        {
            recorder.Record(FlightKind.Load, a: i);
            if (i % 4000 == 0 || i == Count)
            {
                Await(() => Stored() is [.., var last] && last.A == i);
            }
        }

        Assert.Equal(Enumerable.Range(4001, FlightFile.Slots), Stored().Select(one => (int)one.A));
        recorder.Close();
    }

    [Fact]
    public void ADiskThatHangsStopsNobodyAndTheFileThenTellsWhatItLacks()
    {
        using var hanging = new ManualResetEventSlim();
        FlightRecorder recorder = StartOn(() =>
        {
            hanging.Wait();
            return OpenUnlocked();
        });
        for (int i = 0; i < FlightRecorder.Capacity + 9; i++)
        {
            recorder.Record(FlightKind.Load, a: i);
        }

        hanging.Set();
        Await(() => Stored().Count == FlightRecorder.Capacity + 1);
        Assert.Equal((FlightKind.Dropped, 10), (Stored()[0].Kind, Stored()[0].A));
        recorder.Close();
    }

    [Fact]
    public async Task WhileTheDiskIsFullTheDaemonAnswersFromMemoryAndWarnsOnce()
    {
        int attempts = 0;
        using var room = new ManualResetEventSlim();
        FlightRecorder recorder = StartOn(() =>
        {
            Interlocked.Increment(ref attempts);
            return room.IsSet ? OpenUnlocked() : new FullDisk();
        });
        recorder.Record(FlightKind.Damage, a: 3);
        Await(() => Volatile.Read(ref attempts) > 2);
        Assert.Contains("No space", recorder.Problem, StringComparison.Ordinal);
        Assert.Single(_warnings);
        DaemonEvidence evidence = await new EvidenceSource(_folder, null) { Recorder = recorder }.ReadAsync(0, default);
        Assert.Equal(recorder.Recent(), FlightFile.Decode(evidence.Records.Span, out _));
        Assert.Single(evidence.Problems);

        room.Set();
        Await(() => recorder.Problem is null);
        Assert.Equal(recorder.Recent(), Stored());
        recorder.Close();
    }

    [Fact]
    public void ASecondDaemonInTheSameFolderCannotOpenTheFile()
    {
        using Stream first = FlightWriter.Open(_folder);
        Assert.Throws<IOException>(() => FlightWriter.Open(_folder));
        Assert.Empty(FlightFile.Load(_folder));
    }

    [Fact]
    public void RecordingAllocatesNothing()
    {
        var recorder = new FlightRecorder();
        recorder.Record(FlightKind.Alive);
        long before = GC.GetAllocatedBytesForCurrentThread();
        recorder.Record(FlightKind.Load, 1, 2, 3);
        Assert.Equal(before, GC.GetAllocatedBytesForCurrentThread());
    }

    [Fact]
    public void ADamagedOrCutFileGivesExactlyTheRecordsThatWereNotHit()
    {
        for (int seed = 0; seed < 500; seed++)
        {
            var random = new Random(seed);
            FlightRecord[] records =
            [
                .. Enumerable
                    .Range(0, 50)
                    .Select(i => new FlightRecord(i, (FlightKind)random.Next(256), 5, random.NextInt64(), -i)),
            ];
            byte[] whole = FlightFile.Encode(records);
            byte[] file = whole[..random.Next(1, whole.Length + 1)];
            for (int blows = random.Next(4); blows > 0; blows--)
            {
                int at = random.Next(file.Length);
                random.NextBytes(file.AsSpan(at, Math.Min(file.Length - at, 1 << random.Next(9))));
            }

            IEnumerable<FlightRecord> spared = records.Where(
                (_, i) =>
                    (i + 1) * FlightFile.SlotBytes <= file.Length
                    && file.AsSpan(i * FlightFile.SlotBytes, FlightFile.SlotBytes)
                        .SequenceEqual(whole.AsSpan(i * FlightFile.SlotBytes, FlightFile.SlotBytes))
            );
            Assert.True(spared.SequenceEqual(FlightFile.Decode(file, out _)), $"seed {seed}");
        }
    }

    [Theory]
    [InlineData("cannot reach https://bob:hunter2@example.com/x")]
    [InlineData("Events for https://example.com/hooks/hunter2 wait")]
    [InlineData("GET /b/k?X-Amz-Signature=hunter2")]
    [InlineData("{\"secret_key\":\"hunter2\"}")]
    [InlineData("Authorization: Bearer hunter2")]
    [InlineData("bad -----BEGIN PRIVATE KEY-----\nhunter2\n-----END PRIVATE KEY----- given")]
    public void ALogLosesWhatLooksLikeASecret(string text)
    {
        LogLine line = Assert.Single(LogExcerpt.Parse($"2026-01-02T03:04:05.678Z warn: s3[0] {text}\n", 0));
        Assert.DoesNotContain("hunter2", line.Text, StringComparison.Ordinal);
        Assert.Contains("[removed]", line.Text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("1970-01-01T00:00:01.000Z info: old\n1970-01-01T00:00:02.500Z fail: new\n   at Here()\n", true)]
    [InlineData("{\"Timestamp\":\"1970-01-01T00:00:02.500Z\",\"LogLevel\":\"Error\"}\nmore\n", true)]
    [InlineData("-- Boot 1 --\n1970-01-01T01:00:02.500000+0100 storage[7]: new\n  more\n", false)]
    public void ALogGivesItsLinesFromATimeOn(string log, bool isWarning) =>
        Assert.Equal(
            [(2_500_000L, isWarning), (2_500_000L, false)],
            LogExcerpt.Parse(log, 2_000_000).Select(line => (line.UnixUs, line.IsWarning))
        );

    private static void Await(Func<bool> condition) => Assert.True(SpinWait.SpinUntil(condition, 60_000));

    // Without the lock, the test's next life can begin as after a kill.
    private Stream OpenUnlocked() =>
        new FileStream(
            Path.Combine(_folder, FlightFile.Name),
            FileMode.OpenOrCreate,
            FileAccess.ReadWrite,
            FileShare.ReadWrite,
            bufferSize: 0
        );

    private FlightRecorder StartOn(Func<Stream> open)
    {
        var recorder = new FlightRecorder();
        recorder.Start(
            new FlightWriter(recorder, open, _warnings.Enqueue) { RetryAfter = TimeSpan.FromMilliseconds(1) }
        );
        return recorder;
    }

    private List<FlightRecord> Stored() =>
        File.Exists(Path.Combine(_folder, FlightFile.Name)) ? FlightFile.Decode(FlightFile.Load(_folder), out _) : [];

    private sealed class FullDisk : MemoryStream
    {
        public override void Write(byte[] buffer, int offset, int count) =>
            throw new IOException("No space left on device");
    }
}
