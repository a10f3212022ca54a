using Storage.Rpc.Admin;

namespace Storage.Nodes.Administration;

/// <summary>The names under which operators know the cluster's health, such as HEALTH_OK.</summary>
public static class HealthNames
{
    /// <summary>The name that commands print for a status, such as <c>HEALTH_WARN</c>.</summary>
    public static string Of(HealthStatus status) =>
        status switch
        {
            HealthStatus.Ok => "HEALTH_OK",
            HealthStatus.Warn => "HEALTH_WARN",
            HealthStatus.Err => "HEALTH_ERR",
            _ => "HEALTH_UNKNOWN",
        };

    /// <summary>Whether the status is only a warning, although a cause that is not muted harms clients.</summary>
    public static bool IsCriticalWarning(HealthStatus status, IEnumerable<HealthCause> causes) =>
        status == HealthStatus.Warn && causes.Any(cause => cause is { Critical: true, Muted: false });
}
