using Storage.Coding;

namespace Storage.Cluster;

/// <summary>Declares each health code: its name, group, usual level, meaning and remedy. Checks and their readers use
/// these properties. Mutes, metrics, <c>health explain</c>, the dashboard and the manual's page are made from them.
/// </summary>
/// <remarks>The first use makes all declarations, so code that only builds the command line does not use them.
/// Each group has its own file, in which the group's field has to stand before its codes.</remarks>
public static partial class HealthCodes
{
    /// <summary>All codes, in the order of the manual's page.</summary>
    public static IReadOnlyList<HealthCode> All => field ??= [.. Groups.SelectMany(group => group.Codes)];

    /// <summary>All codes, in the order of their names.</summary>
    public static IEnumerable<HealthCode> ByName => All.OrderBy(code => code.Name, StringComparer.Ordinal);

    // No initializer may read this, because C# does not define in which order the files of a class are initialized.
    private static HealthCodeGroup[] Groups =>
        [s_monitors, s_disks, s_space, s_data, s_pools, s_gateways, s_network, s_sites];

    /// <summary>Finds a code by its exact name.</summary>
    /// <returns>Null if there is none. A monitor of another release may raise such a code.</returns>
    public static HealthCode? Find(string name) => All.FirstOrDefault(code => code.Name == name);

    /// <summary>Checks a name that an operator has written.</summary>
    /// <returns>What is wrong, with the nearest name there is; null if the name is a code's.</returns>
    public static string? Judge(string name) =>
        Find(name) is null
            ? $"there is no health check '{name}'{NearestName.Suggest(name, ByName.Select(code => code.Name))}"
            : null;
}
