using Storage.Machine;

namespace Storage.MappedVolumes.Host;

/// <summary>The unit of systemd that restores persistent maps at boot, and unmaps all volumes at shutdown.</summary>
internal static class BootUnit
{
    public const string Name = "storage-maps.service";

    /// <summary>Makes sure that the unit sees to a new map.</summary>
    /// <returns>False if the unit is not installed.</returns>
    public static bool TryActivate(bool atEachBoot)
    {
        if (!((string[])["/etc", "/usr/lib", "/lib"]).Any(root => File.Exists($"{root}/systemd/system/{Name}")))
        {
            return false;
        }

        if (atEachBoot)
        {
            SystemTool.Run("systemctl", "enable", Name);
        }

        // Only a unit that is active is stopped at shutdown.
        SystemTool.Run("systemctl", "start", "--no-block", Name);
        return true;
    }
}
