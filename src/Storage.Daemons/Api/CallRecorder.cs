using Google.Protobuf;
using Google.Protobuf.Reflection;
using Microsoft.Extensions.Logging;
using Storage.Api.Description;
using Storage.Cluster;
using Storage.Reactor.Metrics;
using Storage.Rpc.Admin;
using Storage.Services;

namespace Storage.Api;

/// <summary>Counts the API's calls, and logs who has changed what. Any thread may use it.</summary>
/// <param name="log">The gateway's log.</param>
public sealed class CallRecorder(ILogger log)
{
    private readonly SortedDictionary<(string Method, ErrorCode? Code), (long Calls, TimeSpan Time)> _counts = [];

    /// <summary>Takes the entries for the audit log.</summary>
    public Action<AuditEntry> Audit { get; init; } = static _ => { };

    /// <summary>Adds the counters to a page of metrics.</summary>
    public void WriteMetrics(MetricPage page)
    {
        MetricFamily calls = page.Counter("storage_api_calls_total", "Calls of the API, by their outcome");
        MetricFamily time = page.Counter("storage_api_call_seconds_total", "Time that calls of the API took");
        lock (_counts)
        {
            foreach (((string method, ErrorCode? code), (long count, TimeSpan took)) in _counts)
            {
                (string, string)[] labels = [("method", method), ("code", NameOf(code))];
                calls.Add(count, labels);
                time.Add(took.TotalSeconds, labels);
            }
        }
    }

    internal void Record(
        Principal who,
        string from,
        string path,
        IMessage request,
        TimeSpan took,
        ErrorCode? code = null,
        Exception? failure = null
    )
    {
        ApiMethod method = ApiContract.OfGrpcPath(path);
        lock (_counts)
        {
            (long calls, TimeSpan time) = _counts.GetValueOrDefault((method.Name, code));
            _counts[(method.Name, code)] = (calls + 1, time + took);
        }

        bool isRefused = code is ErrorCode.NotPermitted or ErrorCode.Unauthenticated;
        if (!method.IsRead || isRefused)
        {
            AuditEntry entry = AuditText.Describe("api", method.Name, request);
            (entry.Who, entry.From) = (who.Name, from);
            entry.Result =
                code is null ? AuditResults.Ok
                : isRefused ? AuditResults.Refused
                : AuditResults.Failed;
            entry.Reason =
                code is null ? ""
                : code == ErrorCode.Internal ? NameOf(code)
                : failure?.Message ?? NameOf(code);
            Audit(entry);
        }

        if (code == ErrorCode.Internal)
        {
            log.LogError(failure, "API: {Method} of {Caller} has failed", method.Name, who.Name);
        }
        else if (!method.IsRead && code is null or ErrorCode.Cancelled)
        {
            // A call that was given up may have changed something too. Refusals stay out of this log: they cost a
            // caller nothing, and would fill it.
            log.LogInformation(
                "API: {Caller} {Method} {Subject}: {Outcome}",
                who.Name,
                method.Name,
                SubjectOf(request),
                NameOf(code)
            );
        }
    }

    /// <summary>Logs a backup's removal at once, because the rest of its call may yet fail.</summary>
    internal void RecordRemoval(Principal who, IMessage request, string backup) =>
        log.LogInformation(
            "API: {Caller} has removed backup {Backup} of {Subject}",
            who.Name,
            Quote(backup),
            SubjectOf(request)
        );

    private static string NameOf(ErrorCode? code) => code is { } known ? ApiErrors.NameOf(known) : "OK";

    // Requests hold passphrases and secret keys too, so only these fields reach the log. The first stands by itself,
    // and the others behind the names of their fields.
    private static string SubjectOf(IMessage request) =>
        string.Join(
            ' ',
            AuditText
                .SubjectFields.Select(request.Descriptor.FindFieldByName)
                .Where(field => field is { FieldType: FieldType.String, IsRepeated: false })
                .Select(field => (field.Name, Value: (string)field.Accessor.GetValue(request)))
                .Where(field => field.Value.Length > 0)
                .Select((field, index) => (index == 0 ? "" : field.Name + "=") + Quote(field.Value))
                .DefaultIfEmpty(Quote(""))
        );

    // As in JSON, so that no name can begin a line of its own.
    private static string Quote(string text) =>
        JsonFormatter.Default.Format(
            new Google.Protobuf.WellKnownTypes.StringValue { Value = ApiErrors.Shorten(text, 400) }
        );
}
