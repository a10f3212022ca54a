using System.Collections.Immutable;
using Storage.Cluster;
using Storage.Monitor.Status;

namespace Storage.Monitor.Logins;

/// <summary>Which login providers a monitor's process cannot use. Immutable.</summary>
/// <param name="Problems">By name: why the last try has failed.</param>
public sealed record ProviderHealth(ImmutableSortedDictionary<string, string> Problems)
{
    /// <summary>No try has failed.</summary>
    public static ProviderHealth None { get; } =
        new(ImmutableSortedDictionary.Create<string, string>(StringComparer.Ordinal));

    internal void Judge(List<HealthFinding> findings) =>
        HealthReport.Add(
            findings,
            HealthCodes.LoginProviderFailing,
            $"nobody can log in through {string.Join(", ", Problems.Keys)}",
            [.. Problems.Select(problem => $"provider {problem.Key}: {problem.Value}")],
            "'storage login ls' says why. Repair the provider, or change it; local users can still log in"
        );
}
