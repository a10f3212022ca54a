namespace Storage.Cluster;

/// <summary>Whether clients read from the copy on their own host when the primary is on another.</summary>
public static class LocalReads
{
    /// <summary>The key of the setting, which is <c>on</c> (the default) or <c>off</c>.</summary>
    public const string Setting = "client_local_reads";

    /// <summary>Whether they do by this map.</summary>
    public static bool AreOn(ClusterMap map)
    {
        ArgumentNullException.ThrowIfNull(map);
        return map.Level >= FormatLevel.LocalReads && KnownSettings.LocalReads.In(map);
    }
}
