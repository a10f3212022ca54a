using System.Diagnostics.CodeAnalysis;
using System.Text;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Storage.Reactor;
using Storage.S3.Access;
using Storage.S3.Backend;
using Storage.S3.Buckets;
using Storage.S3.Protocol;

namespace Storage.S3.Events;

/// <summary>
/// Writes buckets' access logs to the buckets that take them. Lines wait in memory for <see cref="S3Options.LogDelay"/>
/// and become one object then, so those of a gateway that is killed are lost, as S3 has it.
/// </summary>
/// <param name="buckets">Finds the buckets.</param>
/// <param name="put">Writes an object: bucket, key and content.</param>
/// <param name="options">The delay and the region.</param>
/// <param name="time">The clock.</param>
/// <param name="logger">Takes failures.</param>
internal sealed partial class AccessLog(
    BucketStore buckets,
    Func<string, string, byte[], CancellationToken, Task> put,
    S3Options options,
    TimeProvider time,
    ILogger logger
)
{
    // Characters: of one object, and of all that are not written yet.
    private const int LargestBatch = 4 << 20;
    private const int MostWaiting = 32 << 20;

    private static readonly TimeSpan s_lastWrite = TimeSpan.FromSeconds(5);

    // Those that take lines; also the lock of the other fields.
    private readonly Dictionary<(LoggingSetting Setting, string Source), Batch> _open = [];
    private readonly HashSet<Batch> _unwritten = [];
    private long _waiting;

    private sealed class Batch((LoggingSetting Setting, string Source) name, BucketRecord source)
    {
        internal (LoggingSetting Setting, string Source) Name => name;

        internal BucketRecord Source => source;

        /// <summary>The lines of each bucket that shares it, by the bucket's id: each needs the target's
        /// consent.</summary>
        internal Dictionary<string, (BucketRecord Source, StringBuilder Text)> Lines { get; } = [];

        /// <summary>Characters of all lines.</summary>
        internal int Length { get; set; }

        internal int RefusedRequests { get; set; }

        /// <summary>Ends its wait.</summary>
        internal TaskCompletionSource Due { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        internal TaskCompletionSource Ended { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }

    /// <summary>Notes a request that was answered, if its bucket has a log.</summary>
    internal void Add(HttpContext context, RequestOutcome outcome, DateTimeOffset began)
    {
        if (outcome.Bucket is { } source && LoggingSetting.Of(source.Settings) is not null)
        {
            Add(RequestSummary.Of(context, outcome), outcome, began);
        }
    }

    /// <summary>The same for a request that did not come over HTTP.</summary>
    internal void Add(RequestSummary request, RequestOutcome outcome, DateTimeOffset began)
    {
        if (
            outcome is not { Access: not null, Bucket: { } source }
            || LoggingSetting.Of(source.Settings) is not { } setting
        )
        {
            return;
        }

        // Sources that share a target and a prefix share its objects, unless each has a folder of its own.
        (LoggingSetting, string) name = (setting, setting.IsPartitioned ? source.Name : "");
        string lines = string.Concat(LogRecord.Of(request, outcome, began, time.GetUtcNow() - began));
        Batch? begun = null;
        lock (_open)
        {
            if (!_open.TryGetValue(name, out Batch? batch))
            {
                _unwritten.Add(_open[name] = batch = begun = new Batch(name, source));
            }

            Append(batch, source, lines);
        }

        if (begun is not null)
        {
            DeliverAsync(begun).Watch(); // it reports what goes wrong itself
        }
    }

    /// <summary>Waits for the gateway's end, and writes then what is left.</summary>
    internal async Task RunAsync(CancellationToken cancellation)
    {
        await Task.Delay(Timeout.InfiniteTimeSpan, time, cancellation).Ended();
        Batch[] left;
        lock (_open)
        {
            left = [.. _unwritten];
        }

        Array.ForEach(left, batch => batch.Due.TrySetResult());
        await Task.WhenAll(left.Select(batch => batch.Ended.Task))
            .WaitAsync(s_lastWrite, time, CancellationToken.None)
            .Ended();
    }

    private void Append(Batch batch, BucketRecord source, string lines)
    {
        if (_waiting + lines.Length > MostWaiting)
        {
            batch.RefusedRequests++;
            return;
        }

        _waiting += lines.Length;
        StringBuilder text = batch.Lines.GetValueOrDefault(source.Id).Text ?? new();
        batch.Lines[source.Id] = (source, text.Append(lines));
        if ((batch.Length += lines.Length) >= LargestBatch)
        {
            _open.Remove(batch.Name);
            batch.Due.TrySetResult();
        }
    }

    [SuppressMessage("Design", "CA1031", Justification = "Nobody waits for it: what goes wrong is logged.")]
    private async Task DeliverAsync(Batch batch)
    {
        await batch.Due.Task.WaitAsync(options.LogDelay, time).Ended();
        lock (_open)
        {
            if (_open.GetValueOrDefault(batch.Name) == batch)
            {
                _open.Remove(batch.Name);
            }
        }

        LoggingSetting setting = batch.Name.Setting;
        if (batch.RefusedRequests > 0)
        {
            LogLost(logger, batch.Source.Name, setting.Target, $"{batch.RefusedRequests} lines found no room to wait");
        }

        try
        {
            await (batch.Length > 0 ? WriteAsync(batch, setting) : Task.CompletedTask);
        }
        catch (Exception error)
        {
            LogLost(logger, batch.Source.Name, setting.Target, error.Message);
        }

        lock (_open)
        {
            _waiting -= batch.Length;
            _unwritten.Remove(batch);
        }

        batch.Ended.SetResult();
    }

    private async Task WriteAsync(Batch batch, LoggingSetting setting)
    {
        BucketRecord target = await buckets.FindNowAsync(setting.Target, CancellationToken.None);
        string key = setting.KeyOf(batch.Source, options.Region, time.GetUtcNow());
        var text = new StringBuilder();
        foreach ((BucketRecord source, StringBuilder lines) in batch.Lines.Values)
        {
            if (!DestinationOwner.IsUnchanged(source, LoggingSetting.Setting, target))
            {
                LogLost(logger, source.Name, setting.Target, "the target has another owner now; set the log again");
            }
            else if (!setting.IsAllowed(source, target, key))
            {
                LogLost(logger, source.Name, setting.Target, "the target's policy does not allow it any more");
            }
            else
            {
                text.Append(lines);
            }
        }

        if (text.Length > 0)
        {
            await put(setting.Target, key, Encoding.UTF8.GetBytes(text.ToString()), CancellationToken.None);
        }
    }

    [LoggerMessage(
        12,
        LogLevel.Warning,
        "A part of the access log of bucket {Source} was not written to {Target}: {Reason}"
    )]
    private static partial void LogLost(ILogger logger, string source, string target, string reason);
}
