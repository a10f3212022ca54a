using System.Diagnostics;
using System.Globalization;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Text.RegularExpressions;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting;
using Storage.Hosting.Configuration;
using Storage.Machine;

namespace Storage.Nodes.Processes;

/// <summary>One daemon of a local cluster as a process of this machine, its own or the cluster's one: found by its pid
/// file, which is believed only if that process's command line fits.</summary>
public sealed partial class DaemonProcess(ClusterFile cluster, DaemonEntry daemon)
{
    private const int SignalHangUp = 1;
    private const int SignalKill = 9;
    private const int SignalTerminate = 15;
    private const int SignalContinue = 18;
    private const int SignalStop = 19;
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan s_longestStart = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_longestChange = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_readyPatience = TimeSpan.FromSeconds(15);
    private long _logBefore;

    /// <summary>The environment of a monitor, as in its systemd unit. Chores are all that it does: they are compiled
    /// for speed after 30 calls (in hex), and not measured first, which costs more than it ever gains.</summary>
    internal static (string Name, string Value)[] MonitorRuntime =>
        [("DOTNET_TieredPGO", "0"), ("DOTNET_TC_CallCountThreshold", "1E")];

    /// <summary>The environment of an OSD, as in its systemd unit. The collector stops the loop for as long as it takes
    /// to pass the young objects, so it runs after only 1 MiB of them (in hex).</summary>
    internal static (string Name, string Value)[] OsdRuntime => [("DOTNET_GCGen0MaxBudget", "100000")];

    /// <summary>What runs it on a node with systemd; null elsewhere.</summary>
    public SystemdUnit? Unit { get; } = SystemdUnit.Of(cluster, daemon);

    /// <summary>The daemon's entry in <c>cluster.json</c>.</summary>
    public DaemonEntry Daemon { get; } = daemon;

    /// <summary>The name by which commands know the daemon, such as <c>osd.3</c>.</summary>
    public string Name => Daemon.Name;

    /// <summary>The path of the daemon's data folder.</summary>
    public string Folder => Path.Combine(Home, Daemon.OwnName);

    /// <summary>The path of its log, or under systemd the command that shows the log.</summary>
    public string LogFile =>
        Unit is null ? Path.Combine(Home, "log", ProcessName + ".log") : $"journalctl -u {Unit.Name}";

    /// <summary>What gives it an identity and a user of its own.</summary>
    internal DaemonConfinement Confinement => new(cluster, Daemon.Role, Folder, Console.Error.WriteLine);

    private string Home => Daemon.Host?.State ?? cluster.Folder;

    private string ProcessName => cluster.SingleProcess ? "cluster" : Daemon.OwnName;

    private string ProcessRole => cluster.SingleProcess ? "cluster" : Daemon.Role;

    private string ProcessFolder =>
        cluster.SingleProcess ? cluster.Folder
        : Daemon.Host is null ? Folder
        : Path.Combine(NodeFile.DefaultFolder, Daemon.OwnName);

    private string PidFile => Path.Combine(Home, "run", ProcessName + ".pid");

    // On a full file system the pid file stays empty. The target of a link needs no block.
    private string PidLink => PidFile + ".link";

    /// <summary>The process's id while it runs; null if it does not.</summary>
    public int? Pid
    {
        get
        {
            if (Unit is not null)
            {
                return Unit.Pid;
            }

            string text;
            try
            {
                text = File.ReadAllText(PidFile).Trim();
                text = text.Length > 0 ? text : new FileInfo(PidLink).LinkTarget ?? "";
            }
            catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException)
            {
                return null;
            }

            return int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int pid) && IsOurs(pid)
                ? pid
                : null;
        }
    }

    /// <summary>Whether <see cref="Start()"/> started it: one that ends now did so by itself, one that was dead before
    /// is only to be started.</summary>
    public bool WasStarted { get; private set; }

    /// <summary>Starts the daemon, unless it runs, and waits until it is ready.</summary>
    /// <returns>Whether it is; false if it is still on its way after a while, as one with a long journal.</returns>
    /// <exception cref="OperatorException">It has ended; the message has the reason.</exception>
    internal async Task<bool> StartAsync(CancellationToken cancellation)
    {
        if (Pid is not null)
        {
            return true;
        }

        // systemctl would wait without a word for as long as the daemon waits for its address or its disk's key.
        if (
            Unit is not null
            && NodeFile.TryRead(Home) is { } node
            && (ListenAddresses.IsMissing(node.Bind) || !Osds.OsdUnlocking.TryWithMonitors(Folder))
        )
        {
            Unit.Start(Confinement.Prepare(), waits: false);
            return false;
        }

        using var ready = new ReadySocket();
        if (!Start(ready.Name))
        {
            return true;
        }

        long start = Stopwatch.GetTimestamp();
        while (!ready.TryTake())
        {
            if (Pid is null)
            {
                throw new OperatorException($"{Name} does not start: {LastWords()}");
            }

            if (Stopwatch.GetElapsedTime(start) > s_readyPatience)
            {
                return false;
            }

            await Task.Delay(s_poll, cancellation).ConfigureAwait(false);
        }

        return true;
    }

    /// <summary>Starts the daemon in a session of its own, its output appended to its log.</summary>
    public void Start()
    {
        if (Pid is null)
        {
            _ = Start(readySocket: null);
        }
    }

    /// <returns>False if another process has started it, just now or on this one's behalf.</returns>
    private bool Start(string? readySocket)
    {
        if (Unit is not null || Daemon.Host is not null)
        {
            Unit?.Start(Confinement.Prepare());
            Daemon.Host?.Run("storage", "daemon", "start", Daemon.OwnName);
            return false;
        }

        Directory.CreateDirectory(Path.GetDirectoryName(LogFile)!);
        Directory.CreateDirectory(Path.GetDirectoryName(PidFile)!);
        using IDisposable alone = LocalLock.OfDaemon(PidFile);
        if (Pid is not null)
        {
            return false;
        }

        _logBefore = File.Exists(LogFile) ? new FileInfo(LogFile).Length : 0;
        DaemonAccount? account = DaemonAccount.Of(cluster.Folder)?.As(Confinement.Prepare());
        string[] program = [.. account?.Launcher ?? [], .. Program()];
        var start = new ProcessStartInfo("/bin/sh")
        {
            RedirectStandardOutput = true,
            UseShellExecute = false,
            WorkingDirectory = cluster.Folder,
        };

        // The background job is no group leader, so setsid replaces it by the daemon under the same pid. It writes the
        // pid file itself: should this process be killed just now, the next one knows the daemon all the same.
        start.ArgumentList.Add("-c");
        const string Detach =
            """echo $$ 2>/dev/null >"$0" || ln -sfn $$ "$0.link"; echo $$ >&3; exec 3>&-; log=$1; shift; """
            + """exec setsid -- "$@" </dev/null >>"$log" 2>&1""";
        start.ArgumentList.Add($"""exec 3>&1; exec sh -c '{Detach}' "$@" &""");
        start.ArgumentList.Add("sh");
        start.ArgumentList.Add(PidFile);
        start.ArgumentList.Add(LogFile);
        foreach (
            string argument in (string[])
                [
                    .. program,
                    ProcessRole,
                    "run",
                    .. cluster.FaultInjection && !cluster.SingleProcess ? (string[])["--fault-injection"] : [],
                    "--data",
                    ProcessFolder,
                ]
        )
        {
            start.ArgumentList.Add(argument);
        }

        start.Environment["DOTNET_gcServer"] = "0";
        start.Environment["DOTNET_GCHeapCount"] = "1";

        // Diagnostics cost a thread and a socket per daemon; a profiler's user asks for them in the environment.
        start.Environment.TryAdd("DOTNET_EnableDiagnostics", "0");
        // A monitor's dashboard starts daemons too, and they must not inherit the monitor's settings.
        foreach ((string name, string value) in MonitorRuntime)
        {
            start.Environment.Remove(KeyValuePair.Create(name, (string?)value));
        }

        foreach (
            (string name, string value) in ProcessRole switch
            {
                "mon" => MonitorRuntime,
                "osd" => OsdRuntime,
                _ => [],
            }
        )
        {
            start.Environment[name] = value;
        }

        start.Environment.Remove(ClusterFile.EnvironmentVariable);
        start.Environment.Remove(ReadySocket.Variable); // it may name one that was meant for this process
        if (readySocket is not null)
        {
            start.Environment[ReadySocket.Variable] = readySocket;
        }

        account?.Prepare(Folder, start.Environment);
        using Process shell = Process.Start(start) ?? throw new OperatorException("/bin/sh did not start.");
        string printed = shell.StandardOutput.ReadLine()
            ?? throw new OperatorException($"{Name} did not start; see {LogFile}.");
        shell.WaitForExit();
        WasStarted = true;
        AwaitDaemon(int.Parse(printed, CultureInfo.InvariantCulture));
        return true;
    }

    // The child is a shell for a moment before it is the daemon. Who asked for it just then would take it for dead, and
    // start it again: in a cluster of one process, which every daemon of it starts, nobody would know the first one's
    // pid any more.
    private void AwaitDaemon(int pid)
    {
        // Bounded: should it have ended at once, another process may have its number already.
        long start = Stopwatch.GetTimestamp();
        while (
            !IsOurs(pid)
            && Directory.Exists(string.Create(CultureInfo.InvariantCulture, $"/proc/{pid}"))
            && !IsZombie(pid)
            && Stopwatch.GetElapsedTime(start) < s_longestStart
        )
        {
            Thread.Sleep(1);
        }
    }

    // A program of an older release would end.
    private static bool KnowsHangUp(int pid)
    {
        const string Caught = "SigCgt:";
        try
        {
            string line = File.ReadLines(string.Create(CultureInfo.InvariantCulture, $"/proc/{pid}/status"))
                .First(line => line.StartsWith(Caught, StringComparison.Ordinal));
            return (Convert.ToUInt64(line[Caught.Length..].Trim(), 16) & (1UL << (SignalHangUp - 1))) != 0;
        }
        catch (IOException)
        {
            return false;
        }
    }

    // What its environment says of the program before; differs with each.
    private static string HandedOver(int pid)
    {
        try
        {
            return File.ReadAllText(string.Create(CultureInfo.InvariantCulture, $"/proc/{pid}/environ"))
                .Split('\0')
                .FirstOrDefault(entry => entry.StartsWith(NextProgram.Variable, StringComparison.Ordinal))
                ?? "";
        }
        catch (IOException)
        {
            return "";
        }
    }

    private static bool IsZombie(int pid)
    {
        try
        {
            return State(pid) is 'Z' or 'X';
        }
        catch (IOException)
        {
            return true;
        }
    }

    // The name in parentheses may hold anything; the state follows the last of them.
    private static char State(int pid)
    {
        string stat = File.ReadAllText(string.Create(CultureInfo.InvariantCulture, $"/proc/{pid}/stat"));
        return stat[stat.LastIndexOf(')') + 2];
    }

    /// <summary>Puts the program that is installed now in the place of the one that runs, if the daemon can do that:
    /// its clients keep their connections.</summary>
    /// <returns>False if it cannot, or has not done so: it is to be stopped and started.</returns>
    internal async Task<bool> RenewAsync(CancellationToken cancellation)
    {
        if (Daemon.Role != "nbd" || cluster.SingleProcess || Pid is not { } pid || !KnowsHangUp(pid))
        {
            return false;
        }

        string before = HandedOver(pid);
        _ = SendSignal(pid, SignalHangUp);
        long start = Stopwatch.GetTimestamp(),
            alive = start;
        while (HandedOver(pid) is var now && (now.Length == 0 || now == before))
        {
            // For a moment it looks dead: the thread that runs the new program takes the first one's place.
            if (Directory.Exists(string.Create(CultureInfo.InvariantCulture, $"/proc/{pid}")) && !IsZombie(pid))
            {
                alive = Stopwatch.GetTimestamp();
            }
            else if (Stopwatch.GetElapsedTime(alive) > s_longestChange)
            {
                return false;
            }

            if (Stopwatch.GetElapsedTime(start) > s_readyPatience)
            {
                return false;
            }

            await Task.Delay(s_poll, cancellation).ConfigureAwait(false);
        }

        // The socket takes connections all the time; who answers is the new program.
        Storage.Cluster.NodeAddress address = AddressRules.Parse(Daemon.Address);
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(s_readyPatience);
        try
        {
            using var client = new TcpClient();
            await client.ConnectAsync(address.Host, address.Port, patience.Token).ConfigureAwait(false);
            return await client.GetStream().ReadAsync(new byte[1], patience.Token).ConfigureAwait(false) > 0;
        }
        catch (Exception e)
            when (e is SocketException or IOException
                || (e is OperationCanceledException && !cancellation.IsCancellationRequested)
            )
        {
            return false;
        }
    }

    /// <summary>Stops it in order and starts it again; an NBD gateway keeps its clients if it can.</summary>
    /// <returns>As <see cref="StartAsync"/>.</returns>
    internal async Task<bool> RestartAsync(CancellationToken cancellation)
    {
        if (await RenewAsync(cancellation).ConfigureAwait(false))
        {
            return true;
        }

        await StopAsync(cancellation).ConfigureAwait(false);
        return await StartAsync(cancellation).ConfigureAwait(false);
    }

    /// <summary>Stops it, with all the time that a daemon gives itself for that.</summary>
    public Task<StopOutcome> StopAsync(CancellationToken cancellation) =>
        StopAsync(DaemonSettings.DefaultStopLimit + TimeSpan.FromSeconds(5), cancellation);

    /// <summary>Asks the daemon to end, waits, and kills it if it does not.</summary>
    /// <returns>How it ended.</returns>
    public async Task<StopOutcome> StopAsync(TimeSpan patience, CancellationToken cancellation)
    {
        if (Unit is not null)
        {
            Unit.Stop();
            return StopOutcome.Stopped;
        }

        if (Pid is not { } pid)
        {
            Forget();
            return StopOutcome.WasNotRunning;
        }

        _ = SendSignal(pid, SignalTerminate);
        _ = SendSignal(pid, SignalContinue); // one that was paused hears nothing else
        long start = Stopwatch.GetTimestamp();
        while (IsOurs(pid))
        {
            if (Stopwatch.GetElapsedTime(start) > patience)
            {
                await KillAsync(cancellation).ConfigureAwait(false);
                return StopOutcome.Killed;
            }

            await Task.Delay(s_poll, cancellation).ConfigureAwait(false);
        }

        Forget();
        return StopOutcome.Stopped;
    }

    /// <summary>Ends the daemon at once, as a crash would, and waits until it is gone.</summary>
    public async Task KillAsync(CancellationToken cancellation)
    {
        while (Pid is { } pid)
        {
            _ = SendSignal(pid, SignalKill);
            await Task.Delay(s_poll, cancellation).ConfigureAwait(false);
        }

        Forget();
    }

    /// <summary>Whether the process is stopped by a signal.</summary>
    public bool IsPaused
    {
        get
        {
            try
            {
                return Pid is { } pid && State(pid) == 'T';
            }
            catch (IOException)
            {
                return false;
            }
        }
    }

    /// <summary>Stops the process where it is (SIGSTOP): it neither runs nor dies.</summary>
    /// <returns>Whether it runs at all.</returns>
    public bool Pause() => Pid is { } pid && SendSignal(pid, SignalStop) == 0;

    /// <summary>Ends <see cref="Pause"/>.</summary>
    public void Resume()
    {
        if (Pid is { } pid)
        {
            _ = SendSignal(pid, SignalContinue);
        }
    }

    /// <summary>Why a daemon that <see cref="Start()"/> started has ended, from its log.</summary>
    public string LastWords()
    {
        if (Unit is not null)
        {
            return Unit.LastWords();
        }

        string[] lines = [];
        if (File.Exists(LogFile))
        {
            using var log = new FileStream(
                LogFile,
                FileMode.Open,
                FileAccess.Read,
                FileShare.ReadWrite | FileShare.Delete
            );
            log.Position = Math.Min(_logBefore, log.Length);
            lines = new StreamReader(log).ReadToEnd().Split('\n');
        }

        // Then the log may lack its last lines, too.
        string space = FolderSpace.Left(cluster.Folder) is < FolderSpace.Little and var left
            ? $"\nThe file system of {cluster.Folder} has only {Amount.Bytes(left)} left."
            : "";
        return $"{LastReason(lines) ?? "it said nothing"}{space}\nIts log is {LogFile}.";
    }

    /// <summary>The last line that says why, without what stands before each line; else the last one at all.</summary>
    internal static string? LastReason(IReadOnlyList<string> lines)
    {
        string? line = lines.LastOrDefault(line => Reason().IsMatch(line))
            ?? lines.LastOrDefault(line => line.Trim().Length > 0);
        return line is null ? null : Reason().Replace(line, "").Trim();
    }

    [GeneratedRegex(@"^(\S+Z crit: \S+\[\d+\] (\S+ cannot start: )?|storage: |Unhandled exception\. )")]
    private static partial Regex Reason();

    private void Forget()
    {
        if (!File.Exists(PidFile))
        {
            return;
        }

        using IDisposable alone = LocalLock.OfDaemon(PidFile);
        if (Pid is null)
        {
            File.Delete(PidFile); // unless it was started again meanwhile
            File.Delete(PidLink);
        }
    }

    /// <summary>Whether a process is this daemon, by its command line. A zombie has none.</summary>
    private bool IsOurs(int pid)
    {
        try
        {
            return IsCommandLine(
                File.ReadAllText(string.Create(CultureInfo.InvariantCulture, $"/proc/{pid}/cmdline")),
                ProcessRole,
                ProcessFolder
            );
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    /// <summary>Whether a command line is that of a running daemon: this program, by itself or by <c>dotnet</c>, and
    /// what <see cref="Start()"/> adds.</summary>
    /// <param name="line">As in <c>/proc/PID/cmdline</c>: a zero after each argument.</param>
    /// <param name="role">What the process is, such as <c>osd</c>.</param>
    /// <param name="folder">The daemon's data folder.</param>
    internal static bool IsCommandLine(string line, string role, string folder)
    {
        // The shell and setsid, which the process is at first, have the same arguments behind their own. To take them
        // for the daemon would be to miss it a moment later: while a process becomes another program it has no command
        // line.
        string[] arguments = line.TrimEnd('\0').Split('\0');
        int verb = Array.IndexOf(arguments, "run");
        return verb is 2 or 3 && arguments[verb - 1] == role && arguments[^2] == "--data" && arguments[^1] == folder;
    }

    /// <summary>Does something to several at once. What is wrong with one does not hide what is wrong with
    /// another.</summary>
    internal static async Task ForEachAsync(
        DaemonProcess[] processes,
        Func<DaemonProcess, CancellationToken, Task> act,
        CancellationToken cancellation
    )
    {
        Task[] all = [.. processes.Select(process => act(process, cancellation))];
        await Task.WhenAll(all).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        string[] failures =
        [
            .. all.Select(one => one.Exception?.InnerException)
                .OfType<OperatorException>()
                .Select(failure => failure.Message),
        ];
        if (failures.Length > 0)
        {
            throw new OperatorException(string.Join('\n', failures));
        }

        await Task.WhenAll(all).ConfigureAwait(false);
    }

    /// <summary>How this program is called.</summary>
    public static string[] Program()
    {
        string path = NextProgram.Path ?? throw new OperatorException("cannot tell what program this is.");
        return Path.GetFileNameWithoutExtension(path) == "dotnet"
            ? [path, Path.Combine(AppContext.BaseDirectory, "storage.dll")]
            : [path];
    }

    [LibraryImport("libc", EntryPoint = "kill", SetLastError = true)]
    private static partial int SendSignal(int pid, int signal);
}

/// <summary>How a daemon ended.</summary>
public enum StopOutcome
{
    /// <summary>There was no process to stop.</summary>
    WasNotRunning,

    /// <summary>It ended when it was asked to, or systemd has stopped its unit.</summary>
    Stopped,

    /// <summary>It did not end in time, and was killed.</summary>
    Killed,
}
