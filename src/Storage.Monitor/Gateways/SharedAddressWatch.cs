using Storage.Messaging;

namespace Storage.Monitor.Gateways;

/// <summary>Finds the shared addresses that no node holds, or several.</summary>
internal sealed class SharedAddressWatch
{
    // Gateways learn only after some seconds that an address has moved, and the last report of a frozen one lingers.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(15);

    private Dictionary<string, TimeSpan> _astraySince = [];

    /// <summary>A line for each shared address that has not had exactly one holder for a while.</summary>
    public IReadOnlyList<string> Astray { get; private set; } = [];

    public void Clear() => (_astraySince, Astray) = ([], []);

    /// <summary>Judges the newest reports of all gateways that run.</summary>
    public void Update(TimeSpan now, IEnumerable<GatewayReport> reports)
    {
        (string Address, string Text)[] astray =
        [
            .. from report in reports
            where !report.IsStopping
            from address in report.SharedAddresses.Split(' ', StringSplitOptions.RemoveEmptyEntries)
            group report by address into sharing
            let holders = sharing
                .Where(report => report.HeldAddresses.Split(' ').Contains(sharing.Key))
                .Select(report => report.Host)
                .Distinct()
                .ToArray()
            where holders.Length != 1
            select (
                sharing.Key,
                holders.Length == 0
                    ? $"is held by no node of {string.Join(", ", sharing.Select(report => report.Name))}"
                    : $"is held by {string.Join(" and ", holders)} at once"
            ),
        ];
        _astraySince = astray.ToDictionary(one => one.Address, one => _astraySince.GetValueOrDefault(one.Address, now));
        Astray =
        [
            .. from one in astray
            where now - _astraySince[one.Address] >= s_patience
            select $"{one.Address} {one.Text}",
        ];
    }
}
