using System.Collections.Immutable;
using Storage.Cluster;
using Storage.Monitor.Status;

namespace Storage.Monitor.Notifications;

/// <summary>Which receivers a monitor's process cannot reach. Immutable.</summary>
/// <param name="Problems">By name: why the last try has failed, and how many in a row have.</param>
public sealed record DeliveryHealth(ImmutableSortedDictionary<string, (string Reason, int Tries)> Problems)
{
    // One refusal may be a restart of the receiver.
    private const int ToleratedTries = 3;

    /// <summary>No try has failed.</summary>
    public static DeliveryHealth None { get; } =
        new(ImmutableSortedDictionary.Create<string, (string, int)>(StringComparer.Ordinal));

    internal void Judge(List<HealthFinding> findings)
    {
        var failing = Problems.Where(problem => problem.Value.Tries > ToleratedTries).ToArray();
        HealthReport.Add(
            findings,
            HealthCodes.NotifyFailing,
            $"messages do not reach {CauseText.Join(failing.Select(problem => NameOf(problem.Key)))}",
            [.. failing.Select(problem => $"{NameOf(problem.Key)}: {problem.Value.Reason}")],
            "'storage health --detail' says why. Repair the receiver, or change it; the monitors go on trying"
        );

        static string NameOf(string name) => name == Outbox.Syslog ? "syslog" : $"receiver {name}";
    }
}
