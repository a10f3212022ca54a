using System.Globalization;
using OpenTelemetry;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;
using Storage.Client;

namespace Storage.Observability;

/// <summary>Sends sampled requests' spans by OTLP, if OpenTelemetry's variables say where.</summary>
public static class TraceExport
{
    private const string EveryVariable = "STORAGE_TRACE_EVERY";

    /// <summary>Begins to trace.</summary>
    /// <returns>What sends the last spans when it is disposed of; null if tracing is off.</returns>
    /// <exception cref="FormatException">A variable is wrong.</exception>
    public static IDisposable? Start(string daemon) =>
        IsSet("OTEL_EXPORTER_OTLP_ENDPOINT") || IsSet("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") ? Build(daemon) : null;

    private static bool IsSet(string variable) => Environment.GetEnvironmentVariable(variable) is { Length: > 0 };

    private static TracerProvider Build(string daemon)
    {
        string text = Environment.GetEnvironmentVariable(EveryVariable) ?? "1000";
        Tracing.Every = int.TryParse(text, NumberStyles.None, null, out int every)
            ? every
            : throw new FormatException(
                $"{EveryVariable} is '{text}'; write 1000 to trace one request in a thousand, 0 for none"
            );
        return Sdk.CreateTracerProviderBuilder()
            .AddSource(Tracing.SourceName)
            .SetSampler(new AlwaysOnSampler())
            .ConfigureResource(resource =>
                resource
                    .AddService("storage", serviceInstanceId: $"{daemon}@{Environment.MachineName}")
                    .AddEnvironmentVariableDetector()
            )
            .AddOtlpExporter()
            .Build();
    }
}
