using System.Globalization;
using Storage.Block;
using Storage.Client;
using Storage.S3.Users;

namespace Storage.Observability;

/// <summary>Tells tenants apart that have had the same name one after another. The one that has the name now keeps it
/// in a bill; if nobody has it, the last one does.</summary>
internal static class Tenancy
{
    /// <summary>Finds the <see cref="UsageKey.Tenure"/> of a pool or namespace; null if it does not exist.</summary>
    public static async Task<string?> FindOfVolumesAsync(
        VolumeStore store,
        string tenant,
        CancellationToken cancellation
    )
    {
        string[] parts = tenant.Split('/', 2);
        if (store.Client.Map!.FindPool(parts[0]) is not { } pool)
        {
            return null;
        }

        uint? serial = parts is [_, var inside]
            ? await store.Namespaces.FindSerialAsync(pool.Name, inside, cancellation)
            : 0;
        return serial is null ? null : UsageKey.TenureOf(pool.Id, serial.Value);
    }

    /// <summary>Finds the <see cref="UsageKey.Tenure"/> of a user of S3; null if it does not exist.</summary>
    public static async Task<string?> FindOfBucketsAsync(
        OperatorBuckets s3,
        string user,
        CancellationToken cancellation
    ) => await s3.Users.FindAsync(user, cancellation) is { } found ? UsageKey.TenureOf(0, found.Incarnation) : null;

    /// <summary>Gives the name under which a bill shows each holder of a name.</summary>
    /// <param name="tenant">The name.</param>
    /// <param name="seen">The tenures in the bill's records, by their first hours; empty text stands for none.</param>
    /// <param name="present">The tenure of whoever has the name now; null if nobody has it.</param>
    public static Dictionary<string, string> Label(string tenant, IReadOnlyList<string> seen, string? present)
    {
        seen = [.. seen.OrderBy(RankOf)];

        // Records without a tenure are of release 1.4. Their tenant may live on, but then it has no serial number.
        string unmarked = seen.Append(present).FirstOrDefault(one => one is { Length: > 0 } && !one.Contains('.'))
            ?? "";
        string Resolve(string tenure) => tenure.Length == 0 ? unmarked : tenure;

        string holder = present ?? Resolve(seen[^1]);
        List<string> former = [.. seen.Select(Resolve).Distinct().Where(one => one != holder)];
        return seen.ToDictionary(
            tenure => tenure,
            tenure => former.IndexOf(Resolve(tenure)) is >= 0 and int place ? $"{tenant} (former {place + 1})" : tenant
        );
    }

    // Within an hour, records stand in the order of their gateways' names. The ids of pools and the incarnations of
    // users count upwards, whereas the serial numbers of namespaces are random.
    private static (long Pool, long Incarnation) RankOf(string tenure)
    {
        string[] parts = tenure.Split('.');
        return !long.TryParse(parts[0], CultureInfo.InvariantCulture, out long pool) ? (-1, 0)
            : parts is ["0", var digits] && long.TryParse(digits, NumberStyles.HexNumber, null, out long incarnation)
                ? (0, incarnation)
            : (pool, 0);
    }
}
