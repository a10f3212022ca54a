using System.CommandLine;
using System.CommandLine.Invocation;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.InteropServices;
using Storage.Cli.Volumes;

namespace Storage.Cli.Commands;

/// <summary>
/// The <c>bin/storage</c> of a package is this project, compiled by NativeAOT so that it starts at once. It has only
/// the verbs that send a few requests. For every other command line it replaces itself by the full program, which has
/// the JIT compiler and therefore uses all vector instructions of the processor.
/// </summary>
/// <remarks>Leave a verb out if it runs or starts daemons, works on disks, moves bulk data or computes for long. To do
/// so, write <c>NativeCommand.IsRunning ? null : …</c> in its group; the compiler then drops its code too.</remarks>
internal static partial class NativeCommand
{
    private const string Switch = "Storage.Cli.NativeCommand";
    private const string FullProgram = "../lib/storage/current/storage";

    /// <summary>Whether this process is the native command. For NativeAOT it is a constant.</summary>
    [FeatureSwitchDefinition(Switch)]
    public static bool IsRunning => AppContext.TryGetSwitch(Switch, out bool isSet) && isSet;

    /// <summary>Whether the native command runs a line itself. Help, completion and advice about mistakes have to know
    /// all verbs, and deriving a key from a passphrase is a long computation.</summary>
    public static bool CanRun(ParseResult parsed) =>
        parsed is { Errors.Count: 0, Action: AsynchronousCommandLineAction, CommandResult.Command: Verb }
        && !parsed.GetValue(PassphraseOptions.Encrypt);

    /// <summary>Starts the full program in this process, with the same descriptors and environment.</summary>
    /// <returns>The exit code, if the program cannot be started. Otherwise the call does not return.</returns>
    public static int HandOver(string[] arguments)
    {
        string program = Path.GetFullPath(FullProgram, AppContext.BaseDirectory);
        _ = Execute(program, [program, .. arguments, null]);
        string reason = Marshal.GetLastPInvokeErrorMessage();
        Console.Error.WriteLine(
            $"storage: cannot start {program}: {reason}. Install the whole package; bin/storage may be linked to, "
                + "but not copied."
        );
        return Verb.Failure;
    }

    [LibraryImport("libc", EntryPoint = "execv", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Execute(string path, string?[] arguments);
}
