using Storage.Machine;

namespace Storage.MappedVolumes.Servers;

/// <summary>Starts a map's server under something that starts it again until it ends with exit code 0: systemd, or
/// else a shell in a session of its own. Either outlives the caller.</summary>
internal sealed class ServerLauncher(MapperOptions options) : IServerLauncher
{
    public void Start(MapFolder map)
    {
        if (!options.UsesSystemd)
        {
            SystemTool.Run(
                "sh",
                [
                    "-c",
                    """cd / && exec setsid --fork -- "$@" </dev/null >/dev/null 2>&1""",
                    "sh",
                    .. ServerShell.Of(map, options, writesLog: true),
                ]
            );
        }
        else if (SystemTool.Run("systemctl", "show", "--property=LoadState", "--value", UnitOf(map)) == "loaded")
        {
            SystemTool.Run("systemctl", "start", UnitOf(map));
        }
        else
        {
            string[] server =
                map.Record.Via == MapTransport.Fuse
                    ? ServerShell.Of(map, options, writesLog: false)
                    : ServerShell.ServerOf(map, options);
            string[] runtime = Environment.GetEnvironmentVariable("DOTNET_ROOT") is { } root
                ? [$"DOTNET_ROOT={root}"]
                : [];
            SystemTool.Run(
                "systemd-run",
                [
                    "--quiet",
                    "--collect",
                    $"--unit={UnitOf(map)}",
                    $"--description=Storage map of volume {map.Record.Volume}",
                    "--property=Restart=on-failure",
                    // systemd takes death by these signals for a clean end, but the disk would wait for ever.
                    "--property=RestartForceExitStatus=SIGHUP SIGINT SIGTERM SIGPIPE",
                    "--property=RestartSec=1",
                    "--property=StartLimitIntervalSec=0",
                    "--property=LimitMEMLOCK=infinity",
                    "--property=IgnoreOnIsolate=yes",
                    // Units stop in the reverse order: the file systems first, then this one, then the network.
                    $"--property=Before={BootUnit.Name} remote-fs-pre.target",
                    "--property=After=network.target",
                    .. ServerShell.Settings.Concat(runtime).Select(setting => $"--setenv={setting}"),
                    "--",
                    .. server.Select(word => word.Replace("$", "$$", StringComparison.Ordinal)), // systemd expands $
                ]
            );
        }
    }

    public string LastWords(MapFolder map) =>
        options.UsesSystemd
            ? SystemTool.Run("journalctl", "--output=cat", "--lines=6", $"--unit={UnitOf(map)}")
            : string.Join(
                '\n',
                (KernelFiles.TryRead(map.Log + ".1") ?? "it has logged nothing").Split('\n').TakeLast(6)
            );

    private static string UnitOf(MapFolder map) => $"storage-map-{map.Record.Cookie:x16}.service";
}
