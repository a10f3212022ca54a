using System.IO.Pipelines;
using System.Threading.Tasks.Sources;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Messaging;
using Storage.S3.Metering;
using Storage.S3.Protocol;
using Storage.S3.Tests.Kit;
using Storage.S3.Users;
using Xunit;

namespace Storage.S3.Tests;

/// <summary>Requests, traffic and what is stored over time are counted, each once.</summary>
public sealed class UsageTests(GatewayFixture gateway) : IClassFixture<GatewayFixture>
{
    [Fact]
    public async Task RequestsCountByClassAlsoWhenTheBookCouldNotBeWrittenForAWhile()
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.PutAsync(bucket, "k", new byte[1000]);
        await gateway.Gateway.ReportOnceAsync(default);
        await gateway.GetAsync(bucket, "k");
        await gateway.Client.GetObjectMetadataAsync(bucket, "k");
        await gateway.Client.ListObjectsAsync(bucket);
        await gateway.Client.DeleteObjectAsync(bucket, "k");
        gateway.Cluster.Fault = (_, name, _) =>
            name.StartsWith(UsageBook.Prefix, StringComparison.Ordinal) ? ResultCode.IoError : ResultCode.Ok;
        await Assert.ThrowsAsync<S3Exception>(() => gateway.Gateway.ReportOnceAsync(default).AsTask());
        gateway.Cluster.Fault = null;

        // A request is counted after its client has the answer.
        var expected = new S3Activity(Reads: 2, Writes: 1, Lists: 1, Deletes: 1, BytesIn: 1000, BytesOut: 1000);
        S3Activity counted = default;
        for (int look = 0; look < 500 && counted != expected; look++)
        {
            await Task.Delay(20);
            await gateway.Gateway.ReportOnceAsync(default);
            counted = await ReadAsync(bucket) with { GibHours = 0 };
        }

        Assert.Equal(expected, counted);
    }

    [Fact]
    public async Task APieceWhoseFlushEndsAtThatMomentIsBilled()
    {
        var outcome = new RequestOutcome();
        var memory = new Objects.MemoryBudget(1 << 20, TimeSpan.FromMinutes(1), TimeProvider.System);

        await new Objects.ObjectReads.ResponseSink(new JustInTime(), memory, outcome).TakeAsync(
            "piece"u8.ToArray(),
            default
        );

        Assert.Equal(5, outcome.BytesOut);
    }

    [Fact]
    public async Task AClientThatHangsUpBeforeItsErrorIsWrittenLetsTheRequestEndInOrder()
    {
        string bucket = await gateway.NewBucketAsync();
        using var hangUp = new CancellationTokenSource();
        var context = new DefaultHttpContext { RequestAborted = hangUp.Token };
        IHttpRequestFeature request = context.Features.GetRequiredFeature<IHttpRequestFeature>();
        (request.Method, request.Path, request.RawTarget) = ("GET", $"/{bucket}/k", $"/{bucket}/k");
        request.Headers.Host = "localhost";
        context.Response.Body = new HangingUp(hangUp);

        await gateway.Gateway.HandleAsync(context);

        Assert.Equal(
            (StatusCodes.Status403Forbidden, true),
            (context.Response.StatusCode, hangUp.IsCancellationRequested)
        );
    }

    [Fact]
    public async Task WhatIsStoredAddsUpOverTimeHoweverManyGatewaysCount()
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.PutAsync(bucket, "k", new byte[1 << 20]);
        foreach (int hours in (int[])[0, 512, 512, 1024])
        {
            var clock = new TestClock(TimeSpan.FromHours(hours), 1);
            await new S3Gateway(gateway.Cluster, gateway.Options, clock, NullLogger.Instance).ReportOnceAsync(default);
        }

        Assert.Equal(1, (await ReadAsync(bucket)).GibHours, precision: 3);
    }

    [Fact]
    public async Task HoursThatAClockWhichWasAheadHasBilledAreTakenBack()
    {
        string bucket = await gateway.NewBucketAsync();
        await gateway.PutAsync(bucket, "k", new byte[1 << 20]);
        DateTimeOffset month = new(UsageBook.MonthOf(DateTimeOffset.UtcNow).AddMonths(1), default, TimeSpan.Zero);
        await CountAsync(month.AddHours(100));
        double before = (await ReadAsync(bucket)).GibHours;
        await CountAsync(month.AddHours(600));
        await CountAsync(month.AddHours(356));
        Assert.Equal(before + 0.25, (await ReadAsync(bucket)).GibHours, precision: 3);

        ValueTask CountAsync(DateTimeOffset at) =>
            new S3Gateway(
                gateway.Cluster,
                gateway.Options,
                new TestClock(at - DateTimeOffset.UtcNow, 1),
                NullLogger.Instance
            ).ReportOnceAsync(default);
    }

    private async Task<S3Activity> ReadAsync(string bucket)
    {
        var admin = new S3Admin(gateway.Cluster, gateway.Options, TimeProvider.System);
        DateOnly now = UsageBook.MonthOf(DateTimeOffset.UtcNow);
        S3Activity sum = default;
        for (int month = -1; month <= 2; month++)
        {
            sum = sum.Plus(
                (await admin.ReadActivityAsync(gateway.User.Id, now.AddMonths(month), default)).GetValueOrDefault(
                    bucket
                )
            );
        }

        return sum;
    }

    // The connection of a client that leaves when the answer begins.
    // Its flush is pending at the first look, and has succeeded at the second.
    private sealed class JustInTime : PipeWriter, IValueTaskSource<FlushResult>
    {
        private readonly byte[] _room = new byte[4096];
        private int _looks;

        public override Memory<byte> GetMemory(int sizeHint = 0) => _room;

        public override Span<byte> GetSpan(int sizeHint = 0) => _room;

        public override void Advance(int bytes) => _looks = 0;

        public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default) =>
            new(this, 0);

        public ValueTaskSourceStatus GetStatus(short token) =>
            _looks++ == 0 ? ValueTaskSourceStatus.Pending : ValueTaskSourceStatus.Succeeded;

        public FlushResult GetResult(short token) => default;

        public void OnCompleted(
            Action<object?> continuation,
            object? state,
            short token,
            ValueTaskSourceOnCompletedFlags flags
        ) => continuation(state);

        public override void CancelPendingFlush() => throw new NotSupportedException();

        public override void Complete(Exception? exception = null) => throw new NotSupportedException();
    }

    private sealed class HangingUp(CancellationTokenSource hangUp) : MemoryStream
    {
        public override async ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken)
        {
            await hangUp.CancelAsync();
            throw new OperationCanceledException(hangUp.Token);
        }
    }
}
