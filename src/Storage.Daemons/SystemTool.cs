using System.ComponentModel;
using System.Diagnostics;

namespace Storage.Daemons;

/// <summary>Other programs of the machine, run without a shell.</summary>
internal static class SystemTool
{
    /// <summary>Runs one to its end.</summary>
    /// <returns>What it printed.</returns>
    /// <exception cref="OperatorException">It is missing, or has failed.</exception>
    public static string Run(string program, params string[] arguments)
    {
        try
        {
            using Process process = Process.Start(
                new ProcessStartInfo(program, arguments) { RedirectStandardOutput = true, RedirectStandardError = true }
            )!;
            Task<string> errors = process.StandardError.ReadToEndAsync();
            string output = process.StandardOutput.ReadToEnd();
            process.WaitForExit();
            return process.ExitCode == 0
                ? output.Trim()
                : throw new OperatorException(
                    $"{program} {string.Join(' ', arguments)} failed: {errors.Result.Trim()}"
                );
        }
        catch (Win32Exception e)
        {
            throw new OperatorException($"{program} cannot be run; is it installed? {e.Message}", e);
        }
    }
}
