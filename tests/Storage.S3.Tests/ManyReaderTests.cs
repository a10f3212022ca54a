using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Objects;
using Storage.S3.Tests.Kit;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Readers share a gateway's memory by waiting for whole chunks. Only slow ones get pieces.</summary>
public sealed class ManyReaderTests
{
    private const int Chunk = 4 << 20;
    private const int ObjectBytes = 4 * Chunk;

    private static readonly Segment[] s_segments =
    [
        new()
        {
            Id = "object",
            Size = ObjectBytes,
            Chunk = Chunk,
        },
    ];

    private readonly S3Options _options = new();
    private readonly OneChunk _cluster = new(new MemoryObjectClient("s3.data"));
    private readonly Interleaving _run;
    private readonly MemoryBudget _memory;
    private long _mostInUse;

    public ManyReaderTests()
    {
        _run = new Interleaving(1, _cluster);
        _memory = new MemoryBudget(_options.MemoryBytes, _options.ClientPatience, _run.Time);
    }

    [Theory]
    [InlineData(64)]
    [InlineData(256)]
    public void AGibibyteOfGetsTakesAtMost300Requests(int readers)
    {
        _run.Run(() => Task.WhenAll(Enumerable.Range(0, readers).Select(_ => ReadAsync(TimeSpan.FromMilliseconds(2)))));
        double gibibytes = (double)readers * ObjectBytes / (1 << 30);
        Assert.InRange(_cluster.Reads / gibibytes, 256, 300);
        Assert.InRange(_mostInUse, _options.MemoryBytes * 3 / 4, _options.MemoryBytes);
        Assert.Equal(0, _memory.InUse);
    }

    [Fact]
    public void ALonelyReaderReadsAhead()
    {
        _run.Run(() => ReadAsync(TimeSpan.FromMilliseconds(2)));
        Assert.Equal(_options.ChunksInFlight * Chunk, _mostInUse);
    }

    // The first kind never takes longer for one step than the gateway's patience. The second stalls.
    [Theory]
    [InlineData(0.9)]
    [InlineData(1000)]
    public void AQuickReaderIsServedWithinSecondsBehindHundredsOfSlowOnes(double secondsPerStep) =>
        _run.Run(async () =>
        {
            using var stop = new CancellationTokenSource();
            Task[] slow =
            [
                .. Enumerable.Range(0, 500).Select(_ => ReadAsync(TimeSpan.FromSeconds(secondsPerStep), stop.Token)),
            ];
            long began = _run.Time.GetTimestamp();
            await ReadAsync(TimeSpan.FromMilliseconds(1));
            Assert.InRange(_run.Time.GetElapsedTime(began).TotalSeconds, 0, 5);
            Assert.InRange(_mostInUse, 0, _options.MemoryBytes);

            stop.Cancel();
            await Task.WhenAll(slow).Ended();
            Assert.Equal(0, _memory.InUse);
        });

    private async Task ReadAsync(TimeSpan step, CancellationToken cancellation = default)
    {
        var data = new ObjectData(Pool.OfData(_run.Client, _options), _memory, _options, null!);

        // Awaited here, because a cancelled delay would run what WaitAsync hangs on it in the thread pool.
        var client = new PacedClient(async () =>
        {
            _mostInUse = Math.Max(_mostInUse, _memory.InUse);
            await Task.Delay(step, _run.Time, cancellation);
        });
        var sink = new StreamSink(client, _memory);
        await new ObjectReader(data, "bucket", null).ReadAsync(s_segments, 0, ObjectBytes, sink, cancellation);
        Assert.Equal(ObjectBytes, client.Taken);
    }

    private sealed class PacedClient(Func<Task> step) : MemoryStream
    {
        public long Taken { get; private set; }

        public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            Taken += buffer.Length;
            return new ValueTask(step());
        }
    }

    // Answers all reads from one buffer, so that gibibytes cost no memory.
    private sealed class OneChunk(IObjectClient inner) : PassingClient(inner)
    {
        private static readonly Reactor.PageBuffer s_bytes = new Reactor.BufferPool().Rent(Chunk);

        public int Reads { get; private set; }

        public override ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            Reads++;
            var steps = new Wire.WireReader(operation.EncodedSteps);
            int length = (int)OperationStep.Decode(ref steps).Length;
            var answer = new Wire.WireWriter();
            OperationReply.EncodeStep(answer, ResultCode.Ok, length, default);
            return new(OperationResult.Create(ResultCode.Ok, default, 1, answer.WrittenSpan, s_bytes.Slice(0, length)));
        }
    }
}
