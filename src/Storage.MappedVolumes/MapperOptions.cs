using Storage.Hosting;
using Storage.MappedVolumes.Servers;

namespace Storage.MappedVolumes;

/// <summary>Settings of a <see cref="VolumeMapper"/>.</summary>
public sealed record MapperOptions
{
    /// <summary>The command <c>storage</c>, with which servers are started. Default: this program.</summary>
    public IReadOnlyList<string> Program { get; init; } =
        Path.GetFileName(NextProgram.Path) == "dotnet"
            ? [NextProgram.Path!, Environment.GetCommandLineArgs()[0]]
            : [NextProgram.Path!];

    /// <summary>Whether servers are units of systemd. Otherwise a shell restarts each of them. Default: whether systemd
    /// runs here.</summary>
    public bool UsesSystemd { get; init; } = Directory.Exists("/run/systemd/system");

    /// <summary>Servers are left to <c>storage mapper run</c>, which may run in another container. That container
    /// needs <see cref="Folder"/>, <c>/dev</c>, and each map's cluster folder under the same path. While no supervisor
    /// runs, a map that needs a server fails with <see cref="MapProblem.Unreachable"/>.</summary>
    public bool UsesExternalServers { get; init; }

    /// <summary>The folder with the records of the maps. Default: the variable <c>STORAGE_MAPS</c>, or else
    /// <c>/run/storage-maps</c>. Maps in another folder have no links in <c>/dev</c> and cannot be persistent.
    /// </summary>
    public string Folder
    {
        get;
        init => field = FullPath(value);
    } =
        Environment.GetEnvironmentVariable("STORAGE_MAPS") is [_, ..] folder
            ? FullPath(folder)
            : MapRegistry.DefaultFolder;

    /// <summary>What the caller is told to do when a device that is in use is not unmapped.</summary>
    public string AdviceWhenInUse { get; init; } =
        "End that use first, or add --force, which loses what has not been written yet.";

    /// <summary>Told of what does not stop a request, on any thread.</summary>
    public Action<string> Warn { get; init; } = static _ => { };

    internal IServerLauncher NewLauncher() =>
        UsesExternalServers ? new ExternalLauncher(new MapRegistry("/", Folder, Warn)) : new ServerLauncher(this);

    /// <summary>Has the machine release a new map or mount at shutdown, and restore a persistent one at boot.</summary>
    internal void ActivateBootUnit(MapRegistry registry, bool isPersistent)
    {
        bool hasBootUnit = UsesSystemd && !UsesExternalServers && registry.IsDefault;
        if (!(hasBootUnit && BootUnit.TryActivate(isPersistent)) && isPersistent)
        {
            Warn($"{BootUnit.Name} cannot run here: let this machine run 'storage mapper start' at boot");
        }
    }

    private static string FullPath(string folder) => Path.TrimEndingDirectorySeparator(Path.GetFullPath(folder));
}
