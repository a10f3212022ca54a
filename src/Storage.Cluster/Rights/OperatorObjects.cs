using System.Globalization;

namespace Storage.Cluster;

/// <summary>
/// The objects that gateways obey with their own wide rights, or that hold secrets: jobs, schedules, backup targets,
/// and the targets of iSCSI and NVMe. In every pool, OSDs let only operators (<see cref="Capabilities.IsOperator"/>)
/// read or write them.
/// </summary>
/// <remarks>
/// OSDs of release 1.3 let every writer of a pool create such objects. So the monitors draw a random suffix when the
/// upgrade is finished, and the objects that count have it in their names. Nobody could know it while an older OSD ran.
/// </remarks>
public static class OperatorObjects
{
    /// <summary>How the names of the objects with jobs begin.</summary>
    public const string Jobs = "volume_jobs";

    /// <summary>How the names of the objects with schedules begin.</summary>
    public const string Schedules = "volume_schedules";

    /// <summary>How the names of the objects with backup targets begin.</summary>
    public const string Targets = "volume_targets";

    /// <summary>How the names of the objects with the targets of iSCSI and NVMe begin.</summary>
    public const string BlockTargets = "volume_block_targets";

    /// <summary>The entry of <see cref="ClusterMap.Configuration"/> with the suffix. A cluster that never ran an older
    /// release has none.</summary>
    public const string SuffixKey = VolumeTenants.Section + "operator/suffix";

    /// <summary>Whether only operators may reach an object.</summary>
    public static bool Contains(string objectName) =>
        objectName.StartsWith(Jobs, StringComparison.Ordinal)
        || objectName.StartsWith(Schedules, StringComparison.Ordinal)
        || objectName.StartsWith(Targets, StringComparison.Ordinal)
        || objectName.StartsWith(BlockTargets, StringComparison.Ordinal);

    /// <summary>The name of such an object in a cluster. The caller may append to it.</summary>
    /// <param name="map">A map of <see cref="FormatLevel.OperatorObjects"/> or above. Below that level, what is stored
    /// under the name cannot be trusted.</param>
    /// <param name="kind">One of the constants of this class, such as <see cref="Jobs"/>.</param>
    public static string NameIn(ClusterMap map, string kind) => kind + map.Configuration.GetValueOrDefault(SuffixKey);

    /// <summary>Draws the value of <see cref="SuffixKey"/>.</summary>
    public static string DrawSuffix(Random random) =>
        string.Create(CultureInfo.InvariantCulture, $"_{random.NextInt64():x16}");
}
