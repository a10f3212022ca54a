using System.Runtime.InteropServices;
using Storage.Services;

namespace Storage.Nodes.Libvirt;

/// <summary>
/// The process of a <see cref="GuestHold"/>, which is <c>storage libvirt hold</c>. It prints two lines: the first once
/// the guest is frozen, and the second once it is thawed. Each is <c>ok</c>, or else a reason. It thaws at the line
/// <c>release</c> on its input, at the end of that input, at a signal to stop, and at its time limit.
/// </summary>
public static class HoldProgram
{
    internal const string Success = "ok";
    internal const string Release = "release";

    private const string LockFolder = "/run/storage-libvirt";

    /// <summary>Freezes and thaws a guest.</summary>
    /// <param name="uri">The libvirt to connect to.</param>
    /// <param name="guest">The guest.</param>
    /// <param name="log">Takes a line for the log.</param>
    public static async Task RunAsync(string uri, Guid guest, Action<string> log)
    {
        var release = new TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously);
        using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop);
        using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop);
        using var hangUp = PosixSignalRegistration.Create(PosixSignal.SIGHUP, Stop);
        new Thread(() => release.TrySetResult(Console.In.ReadLine() == Release)) { IsBackground = true }.Start();
        using FileStream? only = TryLock(guest);
        if (only is null)
        {
            Report("an earlier freeze of the guest is still being undone");
            return;
        }

        await NewHold(uri, guest, log).RunAsync($"{Guid.NewGuid()}", release.Task, Report, Report);

        void Stop(PosixSignalContext signal)
        {
            signal.Cancel = true;
            release.TrySetResult(false);
        }

        static void Report(string? failure) => Console.Out.WriteLine(failure?.ReplaceLineEndings(" ") ?? Success);
    }

    /// <summary>Thaws the guests that a process which has died has left frozen.</summary>
    /// <param name="uri">The libvirt to connect to.</param>
    /// <param name="guest">Only this guest; null for all.</param>
    /// <param name="log">Takes a line for the log.</param>
    public static async Task RecoverAsync(string uri, Guid? guest, Action<string> log)
    {
        IEnumerable<Guid> marked = guest is { } one
            ? [one]
            : (await new LibvirtHypervisor(uri).ListAsync(null, default))
                .Where(hosted => hosted.IsMarked)
                .Select(hosted => hosted.Uuid);
        await Task.WhenAll(
            marked.Select(async uuid =>
            {
                using FileStream? only = TryLock(uuid);
                await (only is null ? Task.CompletedTask : NewHold(uri, uuid, log).RecoverAsync());
            })
        );
    }

    private static GuestHold NewHold(string uri, Guid guest, Action<string> log)
    {
        var options = new FreezeOptions();
        return new GuestHold(new VirshGuestControl(uri, guest, options), TimeProvider.System, options, line =>
            log($"guest {guest}: {line}")
        );
    }

    // Null if another process has the guest. The kernel frees the lock when its process dies.
    private static FileStream? TryLock(Guid guest)
    {
        const int WouldBlock = 11;
        string folder = Environment.GetEnvironmentVariable("RUNTIME_DIRECTORY") ?? LockFolder;
        Directory.CreateDirectory(folder, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        try
        {
            string path = Path.Combine(folder, $"freeze-{guest}");
            return new FileStream(path, FileMode.OpenOrCreate, FileAccess.Write, FileShare.None);
        }
        catch (IOException e) when (e.HResult == WouldBlock)
        {
            return null;
        }
    }
}
