namespace Storage.MappedVolumes.Servers;

/// <summary>The shell that starts a map's server again until it ends with exit code 0.</summary>
internal static class ServerShell
{
    /// <summary>Is set for the servers of a supervisor. A host that shuts down sends SIGTERM to every process at once,
    /// while the devices are still needed. So these servers and their shells go on after it, and end at
    /// <see cref="SystemCalls.User2"/>, which only the supervisor sends.</summary>
    public const string SupervisedVariable = "STORAGE_SUPERVISED";

    private const string Supervised = $"trap : TERM; export {SupervisedVariable}=1; ";

    // $0 is the map's folder. The log keeps the last two servers' output, because it lies in memory.
    private const string WithLog =
        """while [ -d "$0" ]; do "$@" >"$0/log" 2>&1 && break; cp "$0/log" "$0/log.1"; sleep 1; done""";
    private const string WithOwnOutput = """while [ -d "$0" ]; do "$@" && break; sleep 1; done""";

    /// <summary>A server collects garbage on the thread that needs it, and after 4 MiB (hexadecimal here) whatever
    /// the processor's cache is. It always has io_uring if the kernel allows that.</summary>
    public static IReadOnlyList<string> Settings { get; } =
    ["DOTNET_EnableDiagnostics=0", "DOTNET_gcConcurrent=0", "DOTNET_GCgen0size=400000", "STORAGE_LOOP=auto"];

    /// <summary>The command line of one server.</summary>
    public static string[] ServerOf(MapFolder map, MapperOptions options) =>
        [.. options.Program, "mapper", "serve", map.Location];

    /// <summary>The command line of the shell.</summary>
    /// <param name="map">The map.</param>
    /// <param name="options">Names the program.</param>
    /// <param name="writesLog">The servers write to <see cref="MapFolder.Log"/>, not to the shell's output.</param>
    /// <param name="isSupervised">See <see cref="SupervisedVariable"/>.</param>
    public static string[] Of(MapFolder map, MapperOptions options, bool writesLog, bool isSupervised = false) =>
        [
            "env",
            .. Settings,
            "sh",
            "-c",
            (isSupervised ? Supervised : "")
                + (map.Record.Via == MapTransport.Fuse ? FuseKeeper.Prelude : "")
                + (writesLog ? WithLog : WithOwnOutput),
            map.Location,
            .. ServerOf(map, options),
        ];
}
