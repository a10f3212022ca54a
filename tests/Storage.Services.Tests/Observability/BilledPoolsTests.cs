using Microsoft.Extensions.Logging.Abstractions;
using Storage.Block;
using Storage.Client;
using Storage.Contracts;
using Storage.Messaging;
using Storage.S3.Users;
using Storage.Tests.Kit.Client;
using Storage.Volumes;
using Xunit;

namespace Storage.Observability.Tests;

/// <summary>Pools that are not for volumes never stop a bill.</summary>
public sealed class BilledPoolsTests
{
    private const long Volumes = 1;
    private const long Library = 2;
    private const long Mirrors = 3;

    private readonly MemoryObjectClient _cluster = new("volumes:block", "app", "peers:mirror", "s3.index", "s3.data");
    private readonly StillTime _time = new();
    private readonly List<string> _warnings = [];

    [Theory]
    [InlineData("forbidden")]
    [InlineData("down")]
    [InlineData("foreign")]
    public async Task HoursAreClosedAndBilledWithoutAPoolOfAnotherProgram(string trouble)
    {
        var client = new Troubled(_cluster, _time);
        var store = new VolumeStore(client, _time, new Random(1));
        var ledger = new UsageLedger(_cluster, "gateway");
        long hour = UsageKey.HourOf(_time.GetUtcNow()) - 1;
        ledger.Add(Volumes, new(hour, UsageKey.Volume, "volumes", "volumes/a"), new(BytesIn: 5));
        ledger.Add(Library, new(hour, UsageKey.Volume, "app/acme", "app/acme/b"), new(BytesIn: 7));
        await ledger.WriteAsync(default);
        _cluster.Fault = (pool, _, _) =>
            pool == Mirrors || (pool == Library && trouble == "forbidden") ? ResultCode.NotPermitted : ResultCode.Ok;
        client.Trouble = trouble;
        if (trouble == "foreign")
        {
            await ChangeLedgerAsync(new ObjectOperation().Add(OperationCode.SetOmap, key: "mine"u8, value: "1"u8));
        }

        await CloseAsync(store);
        Assert.StartsWith("pool app is not for volumes", Assert.Single(_warnings));
        Assert.Equal([("volumes", 5L)], await BillAsync(store));
        Assert.Equal(2, _warnings.Count);

        // Its counts are entered later, and stay on the bill when it cannot be read again.
        (_cluster.Fault, client.Trouble) = (null, null);
        await ChangeLedgerAsync(new ObjectOperation().Add(OperationCode.RemoveOmapRange, key: "m"u8, value: "n"u8));
        await CloseAsync(store);
        Assert.Equal(2, _warnings.Count);
        _cluster.Fault = (pool, _, _) => pool == Library ? ResultCode.NotPermitted : ResultCode.Ok;
        Assert.Equal([("app/acme", 7L), ("volumes", 5L)], await BillAsync(store));
    }

    [Fact]
    public async Task ACensusDoesNotWaitForTheCountersOfAnotherProgramsPool()
    {
        var store = new VolumeStore(new Troubled(_cluster, _time) { Trouble = "partly down" }, _time, new Random(1));
        await CloseAsync(store);
        Assert.EndsWith("it does not answer", Assert.Single(_warnings));
    }

    [Fact]
    public async Task ABillLeavesOutAPoolForVolumesOfWhichOneGroupIsDown()
    {
        var client = new Troubled(_cluster, _time) { Trouble = "partly down", Pool = Volumes };
        List<string> leftOut = [];
        var store = new VolumeStore(client, _time, new Random(1));
        await UsageBill.MakeAsync(store, new(2027, 1, 1), BillGrouping.Tenant, _ => { }, default, leftOut.Add);
        Assert.Equal(["volumes"], leftOut);
    }

    [Fact]
    public async Task APoolForVolumesThatCannotBeReadStopsTheBill()
    {
        _cluster.Fault = (pool, _, _) => pool == Volumes ? ResultCode.NotPermitted : ResultCode.Ok;
        var store = new VolumeStore(_cluster, _time, new Random(1));
        await Assert.ThrowsAsync<ObjectOperationException>(() => BillAsync(store));
    }

    private async Task ChangeLedgerAsync(ObjectOperation change) =>
        Assert.Equal(ResultCode.Ok, await _cluster.TryRunAsync(Library, UsageLedger.ObjectName, change, default));

    private Task CloseAsync(VolumeStore store)
    {
        var buckets = new OperatorBuckets(_cluster, TimeProvider.System, NullLogger.Instance);
        var pools = new BilledPools(store, warn: _warnings.Add);
        return new UsageArchive(store.Client, buckets, token => Census.TakeAsync(store, buckets, token, pools))
        {
            Pools = pools,
        }.CloseAsync(_time.GetUtcNow(), default);
    }

    private async Task<(string Tenant, long BytesIn)[]> BillAsync(VolumeStore store)
    {
        var month = DateOnly.FromDateTime(_time.GetUtcNow().UtcDateTime);
        List<BillRow> rows = await UsageBill.MakeAsync(
            store,
            month,
            BillGrouping.Tenant,
            _ => { },
            default,
            Assert.Fail,
            _warnings.Add
        );
        return [.. rows.Select(row => (row.Tenant, row.BytesIn))];
    }

    // Only the timer that was made last fires, and only when the test says so.
    private sealed class StillTime : TimeProvider
    {
        public Action Expire { get; private set; } = () => { };

        public override DateTimeOffset GetUtcNow() => new(2027, 1, 15, 12, 30, 0, default);

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            Expire = () => callback(state);
            return System.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, period);
        }
    }

    // A PG that is down outlasts the time limit. It may hold none of the objects that are read by their names.
    private sealed class Troubled(IObjectClient client, StillTime time) : PassingClient(client), IObjectClient
    {
        public string? Trouble { get; set; }

        public long Pool { get; init; } = Library;

        public override ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            Outlast(pool == Pool && Trouble == "down", cancellation);
            return Inner.ExecuteAsync(pool, objectName, operation, context, cancellation);
        }

        ValueTask<StoredPage> IObjectClient.ListStoredAsync(
            long pool,
            StoredQuery query,
            CancellationToken cancellation
        )
        {
            Outlast(pool == Pool && Trouble == "partly down", cancellation);
            return Inner.ListStoredAsync(pool, query, cancellation);
        }

        private void Outlast(bool isDown, CancellationToken cancellation)
        {
            if (isDown)
            {
                time.Expire();
                cancellation.ThrowIfCancellationRequested();
                Assert.Fail("this would wait for ever");
            }
        }
    }
}
