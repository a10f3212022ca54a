using Storage.Machine;

namespace Storage.MappedVolumes.Host;

/// <summary>The unit of systemd that restores persistent maps at boot, and unmaps all volumes at shutdown.</summary>
internal static class BootUnit
{
    public const string Name = "storage-maps.service";
    private const string LateName = "storage-maps-late.service";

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

    /// <summary>Runs a command in a unit that holds up no boot, and that ends before the volumes are unmapped.
    /// </summary>
    /// <returns>That unit's name.</returns>
    public static string StartLate(IEnumerable<string> command)
    {
        if (SystemTool.Run("systemctl", "show", "--property=LoadState", "--value", LateName) != "loaded")
        {
            string? runtime = Environment.GetEnvironmentVariable("DOTNET_ROOT");
            SystemTool.Run(
                "systemd-run",
                [
                    "--quiet",
                    "--collect",
                    "--no-block",
                    $"--unit={LateName}",
                    "--description=Storage volumes that wait for their cluster",
                    $"--property=After={Name}",
                    $"--property=PartOf={Name}",
                    "--setenv=DOTNET_EnableDiagnostics=0",
                    .. runtime is null ? (string[])[] : [$"--setenv=DOTNET_ROOT={runtime}"],
                    "--",
                    .. command.Select(word => word.Replace("$", "$$", StringComparison.Ordinal)), // systemd expands $
                ]
            );
        }

        return LateName;
    }
}
