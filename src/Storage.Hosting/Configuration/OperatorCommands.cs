namespace Storage.Hosting.Configuration;

/// <summary>What an operator types, for messages that name a command: the scripts of the source tree if one of them
/// started this program, else the installed command.</summary>
public static class OperatorCommands
{
    // Set by cluster/common.
    private static readonly bool s_isScript = Environment.GetEnvironmentVariable("STORAGE_SCRIPTS") == "1";

    /// <summary>Before any verb.</summary>
    public static string Storage => s_isScript ? "cluster/storage" : "storage";

    /// <summary>The folder with the manual's pages.</summary>
    public static string Manual => s_isScript ? "docs" : "/usr/share/doc/storage/docs";

    /// <summary>Starts the cluster on this machine.</summary>
    public static string Up => s_isScript ? "cluster/up" : "storage cluster up";

    /// <summary>Stops it.</summary>
    public static string Down => s_isScript ? "cluster/down" : "storage cluster down";

    /// <summary>What has to be added so that a command finds a cluster.</summary>
    /// <param name="folder">The cluster's data folder.</param>
    /// <returns>Nothing where commands look by themselves, else a space and the option.</returns>
    public static string DataOption(string folder)
    {
        bool isDefault = s_isScript
            ? Environment.GetEnvironmentVariable("STORAGE_DATA_IS_DEFAULT") == "1"
            : Environment.GetEnvironmentVariable(ClusterFile.EnvironmentVariable) is null or ""
                && folder == ClusterFile.FindFolder(null);
        return isDefault ? "" : $" --data {folder}";
    }
}
