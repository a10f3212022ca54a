using System.Diagnostics;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Grpc.Core.Interceptors;
using Microsoft.Extensions.Logging;
using Storage.Reactor.Metrics;
using AuditEntry = Storage.Rpc.Admin.AuditEntry;
using AuditResults = Storage.Rpc.Admin.AuditResults;

namespace Storage.Csi.Hosting;

/// <summary>Stands before every method: gives its failure a status, counts it, and logs it unless it only reads.
/// </summary>
internal sealed class CallRecorder(ILogger log, Action<AuditEntry> audit) : Interceptor
{
    // Requests hold secrets too, so only these fields reach the log.
    private static readonly string[] s_subjects =
    [
        "name",
        "volume_id",
        "source_volume_id",
        "snapshot_id",
        "group_snapshot_id",
        "node_id",
        "staging_target_path",
        "target_path",
    ];

    private static readonly string[] s_reads = ["Get", "List", "Probe", "Validate"];

    private readonly SortedDictionary<(string Method, StatusCode Code), (long Calls, TimeSpan Time)> _counts = [];
    private int _running;

    /// <summary>Adds the counters to a page of metrics.</summary>
    public void WriteMetrics(MetricPage page)
    {
        page.Gauge("storage_csi_calls_running", "Calls of the CSI driver that are under way").Add(_running);
        MetricFamily calls = page.Counter("storage_csi_calls_total", "Calls of the CSI driver, by their outcome");
        MetricFamily time = page.Counter("storage_csi_call_seconds_total", "Time that calls of the CSI driver took");
        lock (_counts)
        {
            foreach (((string method, StatusCode code), (long count, TimeSpan took)) in _counts)
            {
                (string, string)[] labels = [("method", method), ("code", code.ToString())];
                calls.Add(count, labels);
                time.Add(took.TotalSeconds, labels);
            }
        }
    }

    public override async Task<TResponse> UnaryServerHandler<TRequest, TResponse>(
        TRequest request,
        ServerCallContext context,
        UnaryServerMethod<TRequest, TResponse> continuation
    )
    {
        TResponse response = null!;
        await RunAsync((IMessage)request, context, async () => response = await continuation(request, context));
        return response;
    }

    public override Task ServerStreamingServerHandler<TRequest, TResponse>(
        TRequest request,
        IServerStreamWriter<TResponse> responseStream,
        ServerCallContext context,
        ServerStreamingServerMethod<TRequest, TResponse> continuation
    ) => RunAsync((IMessage)request, context, () => continuation(request, responseStream, context));

    private static string SubjectOf(IMessage request) =>
        string.Join(
            ' ',
            from name in s_subjects
            let field = request.Descriptor.FindFieldByName(name)
            where field is { FieldType: FieldType.String, IsRepeated: false }
            let value = (string)field.Accessor.GetValue(request)
            where value.Length > 0
            select $"{name}={CsiErrors.Quote(value)}"
        );

    private async Task RunAsync(IMessage request, ServerCallContext call, Func<Task> work)
    {
        string method = call.Method[(call.Method.LastIndexOf('/') + 1)..];
        long began = Stopwatch.GetTimestamp();
        Interlocked.Increment(ref _running);
        try
        {
            await work();
            Record(method, request, began, Status.DefaultSuccess, null);
        }
        catch (Exception failure)
        {
            RpcException refusal =
                failure is OperationCanceledException && call.CancellationToken.IsCancellationRequested
                    ? CsiErrors.Of(StatusCode.Cancelled, "the caller has given up")
                    : CsiErrors.Translate(failure);
            Record(method, request, began, refusal.Status, failure);
            throw refusal;
        }
        finally
        {
            Interlocked.Decrement(ref _running);
        }
    }

    private void Record(string method, IMessage request, long began, Status status, Exception? failure)
    {
        TimeSpan took = Stopwatch.GetElapsedTime(began);
        lock (_counts)
        {
            (long calls, TimeSpan time) = _counts.GetValueOrDefault((method, status.StatusCode));
            _counts[(method, status.StatusCode)] = (calls + 1, time + took);
        }

        bool isFault = status.StatusCode == StatusCode.Internal;
        bool isRead = s_reads.Any(word => method.Contains(word, StringComparison.Ordinal));

        // A node's calls only mount what the controller has attached.
        if (!isRead && !method.StartsWith("Node", StringComparison.Ordinal))
        {
            audit(
                new AuditEntry
                {
                    Face = "csi",
                    Action = method,
                    Subject = SubjectOf(request),
                    Result =
                        failure is null ? AuditResults.Ok
                        : status.StatusCode == StatusCode.PermissionDenied ? AuditResults.Refused
                        : AuditResults.Failed,
                    Reason = status.Detail,
                }
            );
        }

        LogLevel level =
            isFault ? LogLevel.Error
            : isRead ? LogLevel.Debug
            : failure is null ? LogLevel.Information
            : LogLevel.Warning;
        if (log.IsEnabled(level))
        {
            log.Log(
                level,
                isFault ? failure : null,
                "{Method} {Subject}: {Outcome} after {Milliseconds} ms",
                method,
                SubjectOf(request),
                failure is null ? "OK" : $"{status.StatusCode} ({status.Detail.ReplaceLineEndings(" ")})",
                (long)took.TotalMilliseconds
            );
        }
    }
}
