using Storage.Rpc.Admin;

namespace Storage.Nodes.Administration;

/// <summary>The cluster's health as operators know it.</summary>
internal static class HealthNames
{
    public static string Of(HealthStatus status) =>
        status switch
        {
            HealthStatus.Ok => "HEALTH_OK",
            HealthStatus.Warn => "HEALTH_WARN",
            HealthStatus.Err => "HEALTH_ERR",
            _ => "HEALTH_UNKNOWN",
        };
}
