using System.Collections;
using System.ComponentModel;
using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace Storage.Hosting;

/// <summary>
/// Puts the program that is installed now in the place of the one that runs, in the same process: whoever watches the
/// process notices nothing. What the old one has to say stands in a file without a name, whose descriptor is in the
/// environment.
/// </summary>
public static partial class NextProgram
{
    /// <summary>Names the descriptor, and a number that differs each time: so others see that the program is
    /// new.</summary>
    public const string Variable = "STORAGE_HANDED_OVER";
    private const int SignalHangUp = 1;
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(10);

    /// <summary>Where the program is that is installed, known before it is replaced. The package keeps each build in
    /// <c>builds/</c> while daemons run it, and the link <c>current</c> beside that.</summary>
    public static string? Path { get; } =
        Environment.ProcessPath?.Split('/') is [.. var root, "builds", _, var name]
        && string.Join('/', [.. root, "current", name]) is var current
        && File.Exists(current)
            ? current
            : Environment.ProcessPath;

    /// <summary>Makes the process hear SIGHUP also where it was started with that signal ignored, as by nohup: .NET
    /// sets up no handler for an ignored signal. To be called before a handler is registered.</summary>
    internal static void HearHangUp() => _ = SetHandler(SignalHangUp, 0);

    /// <summary>Whether the program that is installed now starts at all.</summary>
    /// <returns>What is wrong; null if it starts.</returns>
    internal static async Task<string?> FindFaultAsync()
    {
        string[] arguments = Arguments();
        bool isHosted = arguments.Length > 1 && arguments[1].EndsWith(".dll", StringComparison.Ordinal);
        var start = new ProcessStartInfo(Path!, isHosted ? [arguments[1], "--version"] : ["--version"])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        try
        {
            using Process process = Process.Start(start)!;
            using var patience = new CancellationTokenSource(s_patience);
            await process.WaitForExitAsync(patience.Token).ConfigureAwait(false);
            return process.ExitCode == 0
                ? null
                : $"exit code {process.ExitCode}: {await process.StandardError.ReadToEndAsync().ConfigureAwait(false)}";
        }
        catch (Win32Exception e)
        {
            return e.Message;
        }
        catch (OperationCanceledException)
        {
            return "it does not answer";
        }
    }

    /// <summary>Takes the program's place; descriptors that are to stay are marked so.</summary>
    /// <param name="message">For the new program.</param>
    /// <exception cref="Win32Exception">It cannot be started. If it can, this does not return.</exception>
    public static unsafe void Start(byte[] message)
    {
        int descriptor = CreateFile("handed-over", 0);
        if (descriptor < 0)
        {
            throw new Win32Exception();
        }

        using (var handle = new SafeFileHandle(descriptor, ownsHandle: false))
        {
            RandomAccess.Write(handle, message, 0);
        }

        Environment.SetEnvironmentVariable(
            Variable,
            string.Create(CultureInfo.InvariantCulture, $"{descriptor}:{Stopwatch.GetTimestamp()}")
        );
        string[] environment =
        [
            .. Environment
                .GetEnvironmentVariables()
                .Cast<DictionaryEntry>()
                .Select(entry => $"{entry.Key}={entry.Value}"),
        ];
        byte** arguments = Marshal(Arguments()),
            variables = Marshal(environment);
        fixed (byte* path = Encoding.UTF8.GetBytes(Path + '\0'))
        {
            _ = Execute(path, arguments, variables);
        }

        throw new Win32Exception();
    }

    /// <summary>What an earlier program left for this one; null if there was none. Only the first call gets
    /// it.</summary>
    public static byte[]? Take()
    {
        if (
            Environment.GetEnvironmentVariable(Variable) is not { } text
            || !int.TryParse(text.Split(':')[0], NumberStyles.None, CultureInfo.InvariantCulture, out int descriptor)
        )
        {
            return null;
        }

        Environment.SetEnvironmentVariable(Variable, null);
        using var handle = new SafeFileHandle(descriptor, ownsHandle: true);
        var message = new byte[RandomAccess.GetLength(handle)];
        _ = RandomAccess.Read(handle, message, 0);
        return message;
    }

    private static string[] Arguments() => File.ReadAllText("/proc/self/cmdline").Split('\0')[..^1];

    // Never freed: the memory goes with the program.
    private static unsafe byte** Marshal(string[] texts)
    {
        var all = (byte**)NativeMemory.AllocZeroed((nuint)texts.Length + 1, (nuint)sizeof(byte*));
        for (int i = 0; i < texts.Length; i++)
        {
            byte[] bytes = Encoding.UTF8.GetBytes(texts[i]);
            all[i] = (byte*)NativeMemory.AllocZeroed((nuint)bytes.Length + 1);
            bytes.CopyTo(new Span<byte>(all[i], bytes.Length));
        }

        return all;
    }

    [LibraryImport("libc", EntryPoint = "signal")]
    private static partial nint SetHandler(int signal, nint handler);

    [LibraryImport("libc", EntryPoint = "execve", SetLastError = true)]
    private static unsafe partial int Execute(byte* path, byte** arguments, byte** environment);

    [LibraryImport(
        "libc",
        EntryPoint = "memfd_create",
        SetLastError = true,
        StringMarshalling = StringMarshalling.Utf8
    )]
    private static partial int CreateFile(string name, uint flags);
}
