using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Reactor;
using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Inventory;
using Storage.S3.Lifecycle;
using Storage.S3.Metering;
using Storage.S3.Objects;
using Storage.S3.Replication;

namespace Storage.S3;

/// <summary>Creates and runs a gateway's work on buckets that no client waits for.</summary>
internal sealed partial class BackgroundWork
{
    private readonly ObjectStack _stack;
    private readonly LifecycleRunner _lifecycle;
    private readonly IBucketChore[] _reports;
    private readonly BucketRounds _rounds;
    private readonly PendingCounts _counts;
    private readonly BusyRanges _busy;

    internal BackgroundWork(ObjectStack stack, ICallerDirectory callers, ILogger logger)
    {
        (Pool pool, TimeProvider time) = (stack.IndexPool.For(DataUsage.Background), stack.Time);
        ObjectData data = stack.Data.Cold;
        _stack = stack;
        Chores = new ChoreRunner(time, (line, failure) => LogFailed(logger, line, failure));
        var mover = new StorageClassMover(stack.Index, data, time);
        _lifecycle = new LifecycleRunner(
            pool,
            stack.Changes,
            stack.Uploads,
            mover,
            stack.Classes,
            stack.Notifier,
            time,
            logger
        );
        _reports =
        [
            new InventoryWriter(pool, stack.Buckets, callers, stack.Put.StoreReportAsync, time),
            new SizeMeter(pool, time),
        ];
        _rounds = new BucketRounds(pool, stack.Options, time, Chores);
        _counts = new PendingCounts(pool, time, Chores, logger);
        Meter = new RequestMeter(pool, time, Chores);
        Garbage = new GarbageCollector(
            pool,
            stack.Data.Pool.For(DataUsage.Background),
            stack.Options,
            time,
            Chores,
            logger
        )
        {
            Changed = stack.Index.ChangedShards,
        };
        Replicator = new Replicator(
            pool,
            stack.Index,
            new LocalReplicas(
                stack.Buckets,
                stack.Index,
                stack.Copies,
                data,
                stack.Secret,
                stack.Encryption,
                stack.Notifier,
                time
            ),
            new RemoteReplicas(new RemoteStores(pool), data, stack.Secret, time),
            time,
            Chores,
            logger
        );
        stack.Index.Logged = Replicator.Wake;
        _busy = new BusyRanges(pool, stack.Options, time, logger);
        stack.Index.Changed = _busy.OnChanged;
    }

    internal ChoreRunner Chores { get; }

    internal RequestMeter Meter { get; }

    internal GarbageCollector Garbage { get; }

    internal Replicator Replicator { get; }

    /// <summary>Does all of it, round after round, until it is told to end.</summary>
    internal Task RunAsync(CancellationToken cancellation) =>
        Task.WhenAll(
            Garbage.RunAsync(_stack.Options.GarbageInterval, cancellation),
            _rounds.RunAsync([_lifecycle, .. _reports], cancellation),
            _counts.RunAsync(cancellation),
            _busy.RunAsync(Chores, cancellation),
            Meter.RunAsync(cancellation),
            Replicator.RunAsync(cancellation),
            _stack.Log.RunAsync(cancellation)
        );

    internal ValueTask RunLifecycleOnceAsync(CancellationToken cancellation) =>
        _rounds.RunOnceAsync([_lifecycle], cancellation);

    /// <summary>Writes inventories and usage once; not beside <see cref="RunAsync"/>.</summary>
    internal async ValueTask ReportOnceAsync(CancellationToken cancellation)
    {
        await _rounds.RunOnceAsync(_reports, cancellation);
        await Meter.WriteAsync(cancellation);
    }

    [LoggerMessage(2, LogLevel.Warning, "{Line}")]
    private static partial void LogFailed(ILogger logger, string line, Exception error);
}
