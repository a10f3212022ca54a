using Storage.Cluster;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Status;

/// <summary>Compares raised checks with declared codes. A raised check carries only its code's name, because it may
/// come from a monitor of another release.</summary>
public static class RaisedChecks
{
    /// <summary>Whether a check of the admin API has one of the codes.</summary>
    public static bool Is(this HealthCheck check, params ReadOnlySpan<HealthCode> codes) => Has(codes, check.Code);

    /// <summary>Whether a finding has one of the codes.</summary>
    public static bool Is(this HealthFinding finding, params ReadOnlySpan<HealthCode> codes) =>
        Has(codes, finding.Code);

    private static bool Has(ReadOnlySpan<HealthCode> codes, string name)
    {
        foreach (HealthCode code in codes)
        {
            if (code.Name == name)
            {
                return true;
            }
        }

        return false;
    }
}
