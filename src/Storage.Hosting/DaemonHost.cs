using System.Net.Sockets;
using System.Runtime.InteropServices;
using Microsoft.Extensions.Hosting.Systemd;
using Microsoft.Extensions.Logging;
using Storage.Hosting.Configuration;
using Storage.Invariants;
using Storage.Observability;
using Storage.Reactor;
using Storage.Services;

namespace Storage.Hosting;

/// <summary>
/// Runs one daemon as this process: logs to standard error, readiness and stop as systemd (or a terminal) wants them,
/// exit codes. Whatever ends it is the log's last line.
/// </summary>
public static class DaemonHost
{
    /// <summary>Exit code after a failure while running.</summary>
    public const int ExitFailed = 70;

    /// <summary>Exit code of a daemon that could not start.</summary>
    internal const int ExitNotStarted = 1;

    /// <summary>Runs until a signal or a failure ends it.</summary>
    /// <param name="name">As in <c>osd.0</c>.</param>
    /// <param name="settings">What its command line says.</param>
    /// <param name="create">Makes the daemon; opens nothing yet.</param>
    /// <returns>The process's exit code.</returns>
    public static async Task<int> RunAsync(string name, DaemonSettings settings, Func<DaemonContext, IDaemon> create)
    {
        using ILoggerFactory logging = LoggerFactory.Create(settings.Logging.Apply);
        var context = new DaemonContext(name, logging, settings.Home)
        {
            HasCrashed = settings.Home.Own is { } own && ProgramBuild.WasLeft(own),
        };
        logging.AddProvider(context.RecentLog);
        context.Recorder.Start(context.Folder, context.Warn);
        using Timer? trimmer = LogTrimmer.Start(context.Warn);
        Invariant.Sink = context.Fail;
        TaskWatch.FailedOffLoop += e => context.Log.LogError(e, "{Daemon}: a background task has failed", name);
        AppDomain.CurrentDomain.UnhandledException += (_, e) =>
        {
            context.Log.LogCritical(e.ExceptionObject as Exception, "{Daemon}: an exception nobody caught", name);
            context.Crashes?.NoteFailure((e.ExceptionObject as Exception)?.Message ?? "");
            context.Recorder.Close(e.ExceptionObject as Exception);
        };
        using var signals = new StopSignals(settings.StopLimit, reason =>
        {
            context.Log.LogError(
                "{Daemon} ends as it is: {Reason}. Nothing acknowledged is lost; the next start takes longer",
                name,
                reason
            );
            logging.Dispose(); // writes out what is queued
        });
        context.AskToStop = signals.Ask;
        var systemd = new SystemdNotifier();
        context.StillStarting = () => Notify(systemd, new ServiceState("EXTEND_TIMEOUT_USEC=900000000"));
        string role = name.Split('.')[0];
        using Timer memory = MemoryTrimmer.Start(hasLargeHeap: role is "osd" or "cluster");
        IDaemon daemon;
        IDisposable? traces;
        try
        {
            traces = role is "mon" or "osd" ? null : TraceExport.Start(name, context.Warn);
            daemon = create(context);
            await daemon.StartAsync(signals.Stopping).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (signals.Stopping.IsCancellationRequested)
        {
            context.Log.LogInformation("{Daemon} stopped before it had started", name);
            context.Recorder.Close();
            return 0;
        }
#pragma warning disable CA1031 // told, and the process ends
        catch (Exception e)
#pragma warning restore CA1031
        {
            context.Log.Log(Failures.Describe(e) is null ? LogLevel.Error : LogLevel.Debug, e, "Details");
            context.Log.LogCritical("{Daemon} cannot start: {Reason}", name, Failures.Describe(e) ?? e.Message);
            context.Recorder.Close(e);
            return ExitNotStarted;
        }

        context.Log.LogInformation("{Daemon} started, process {Process}", name, Environment.ProcessId);
        if (settings.Home.Node is not null && UnitOptionsFile.FindFault(NodeFile.DefaultFolder) is { } fault)
        {
            context.Warn(fault);
        }

        NoteBuild(context, ProgramBuild.Note);
        if ((role == Rpc.Admin.Crash.WholeCluster ? context.Home.Folder : context.Home.Own) is { } folder)
        {
            context.Crashes = new CrashNotes(folder, context.Label.Host, TimeProvider.System, context.Warn);
            CrashReporter.RunAsync(context, context.Crashes, signals.Stopping).Watch();
        }

        Notify(systemd, ServiceState.Ready);
        if (role != "mon")
        {
            HugePages.StartMerging(context.Warn);
        }

        if (daemon is IHandsOver giver)
        {
            await ServeAsync(context, giver, signals.First, logging).ConfigureAwait(false);
        }
        else
        {
            await signals.First.ConfigureAwait(false);
        }

        context.Log.LogInformation("{Daemon} stops", name);
        context.Crashes?.NotePlannedEnd();
        Notify(systemd, ServiceState.Stopping);
        await daemon.DisposeAsync().ConfigureAwait(false);
        traces?.Dispose();
        NoteBuild(context, ProgramBuild.Forget);
        context.Log.LogInformation("{Daemon} stopped", name);
        context.Recorder.Close();
        return 0;
    }

    // Until it is told to stop. SIGHUP puts the program that is installed now in this one's place.
    private static async Task ServeAsync(DaemonContext context, IHandsOver daemon, Task stop, ILoggerFactory logging)
    {
        using var asked = new SemaphoreSlim(0);
        NextProgram.HearHangUp();
        using var signal = PosixSignalRegistration.Create(PosixSignal.SIGHUP, received =>
        {
            received.Cancel = true;
            asked.Release();
        });
        while (await Task.WhenAny(stop, asked.WaitAsync()).ConfigureAwait(false) != stop)
        {
            if (await NextProgram.FindFaultAsync().ConfigureAwait(false) is { } fault)
            {
                context.Log.LogError(
                    "{Daemon} goes on as it is: the program that is to take over does not start: {Reason}",
                    context.Name,
                    fault
                );
                continue;
            }

            context.Log.LogInformation("{Daemon} hands its clients over to the new program", context.Name);
            byte[] message = await daemon.HandOverAsync().ConfigureAwait(false);
            context.Crashes?.NotePlannedEnd();
            NoteBuild(context, ProgramBuild.Forget);
            context.Recorder.Close();
            logging.Dispose(); // writes out what is queued
            NextProgram.Start(message);
        }
    }

    private static void NoteBuild(DaemonContext context, Action<string> note)
    {
        try
        {
            if (context.Home.Own is { } folder)
            {
                note(folder);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            context.Warn($"'upgrade next' will take this daemon for one of an older build: {e.Message}");
        }
    }

    private static void Notify(SystemdNotifier systemd, ServiceState state)
    {
        try
        {
            systemd.Notify(state);
        }
        catch (SocketException)
        {
            // Whoever wanted to know no longer listens.
        }
    }
}
