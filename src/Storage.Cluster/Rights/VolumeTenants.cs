namespace Storage.Cluster;

/// <summary>What the map says about volumes.</summary>
public static class VolumeTenants
{
    /// <summary>How the monitors' entries about volumes in <see cref="ClusterMap.Configuration"/> begin. Each has a
    /// second slash, so no release lets an operator set or remove it.</summary>
    public const string Section = "volumes/";
}
