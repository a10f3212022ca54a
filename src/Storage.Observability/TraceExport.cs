using System.Globalization;
using OpenTelemetry;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;
using Storage.Client;
using Storage.Security;

namespace Storage.Observability;

/// <summary>Sends sampled requests' spans by OTLP, if OpenTelemetry's variables say where.</summary>
public static class TraceExport
{
    private const string EveryVariable = "STORAGE_TRACE_EVERY";
    private const string AuthorityVariable = "OTEL_EXPORTER_OTLP_CERTIFICATE";

    /// <summary>Begins to trace.</summary>
    /// <param name="daemon">The daemon's name.</param>
    /// <param name="warn">Hears once that the collector's certificate is refused; or null.</param>
    /// <returns>What sends the last spans when it is disposed of; null if tracing is off.</returns>
    /// <exception cref="FormatException">A variable is wrong.</exception>
    public static IDisposable? Start(string daemon, Action<string>? warn = null) =>
        IsSet("OTEL_EXPORTER_OTLP_ENDPOINT") || IsSet("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
            ? Build(daemon, warn)
            : null;

    private static bool IsSet(string variable) => Environment.GetEnvironmentVariable(variable) is { Length: > 0 };

    private static TracerProvider Build(string daemon, Action<string>? warn)
    {
        string text = Environment.GetEnvironmentVariable(EveryVariable) ?? "1000";
        Tracing.Every = int.TryParse(text, NumberStyles.None, null, out int every)
            ? every
            : throw new FormatException(
                $"{EveryVariable} is '{text}'; write 1000 to trace one request in a thousand, 0 for none"
            );
        string? file = IsSet(AuthorityVariable) ? Environment.GetEnvironmentVariable(AuthorityVariable) : null;
        var trust = new OutsideTrust(OutsideTrust.ReadFile(file, longest: 1 << 20), AuthorityVariable)
        {
            Refused = fault => Interlocked.Exchange(ref warn, null)?.Invoke($"the collector gets no traces: {fault}"),
        };
        return Sdk.CreateTracerProviderBuilder()
            .AddSource(Tracing.SourceName)
            .SetSampler(new AlwaysOnSampler())
            .ConfigureResource(resource =>
                resource
                    .AddService("storage", serviceInstanceId: $"{daemon}@{Environment.MachineName}")
                    .AddEnvironmentVariableDetector()
            )
            .AddOtlpExporter(exporter =>
            {
                // The library's own client tells nobody of a refused certificate, but only it can show one of ours.
                if (!IsSet("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE"))
                {
                    exporter.HttpClientFactory = () =>
                        new HttpClient(new SocketsHttpHandler { SslOptions = trust.NewOptions() })
                        {
                            Timeout = TimeSpan.FromMilliseconds(exporter.TimeoutMilliseconds),
                        };
                }
            })
            .Build();
    }
}
