using System.ComponentModel;
using System.Diagnostics;

namespace Storage.Machine.Disks;

/// <summary>
/// Reads devices that may never answer. Nothing interrupts a direct read of a block device, and a process cannot end
/// while one of its threads waits in such a read. So each read is made by <c>dd</c>, in a child process that is killed
/// and left behind if it takes too long.
/// </summary>
/// <param name="timeLimit">Ends all reads.</param>
internal sealed class DeviceReader(CancellationToken timeLimit)
{
    /// <summary>Why a device was not read in time.</summary>
    public const string Silent = "it does not answer";

    // Where the usual dd is not GNU's, that one has this name.
    private static readonly string[] s_programs = ["gnudd", "dd"];

    private readonly string _program = s_programs.Select(SystemTool.Locate).FirstOrDefault(Path.IsPathRooted, "dd");

    // While an earlier reader hangs, another would only cost the time limit again, and one more process.
    private readonly HashSet<string> _stuckArguments =
    [
        .. from process in SystemFiles.Processes()
        where s_programs.Contains(SystemFiles.Read(process + "/comm")) && WasKilled(process)
        from argument in SystemFiles.Read(process + "/cmdline")?.Split('\0') ?? []
        select argument,
    ];

    /// <summary>Reads whole sectors past the page cache. It blocks on the child's pipe, which does not keep this
    /// process from ending.</summary>
    /// <exception cref="IOException">Not all bytes were read.</exception>
    public byte[] Read(string path, long offset, int length)
    {
        if (timeLimit.IsCancellationRequested || _stuckArguments.Contains("if=" + path))
        {
            throw new IOException(Silent);
        }

        using Process child = Start([
            "if=" + path,
            "iflag=direct,skip_bytes",
            $"skip={offset}",
            $"bs={length}",
            "count=1",
            "status=none",
        ]);
        using CancellationTokenRegistration kill = timeLimit.Register(child.Kill);
        using StreamReader output = child.StandardOutput,
            errors = child.StandardError;
        child.StandardInput.Close();
        byte[] bytes = new byte[length];
        int count = output.BaseStream.ReadAtLeast(bytes, length, throwOnEndOfStream: false);
        string error = errors.ReadToEnd().Trim().Split(": ")[^1];
        return count == length
            ? bytes
            : throw new IOException($"it cannot be read ({(error.Length > 0 ? error : "the read was cut short")})");
    }

    private static bool WasKilled(string process)
    {
        const ulong KillSignal = 1 << 8;
        return SystemFiles.Read(process + "/status")?.Split("\nShdPnd:\t") is [_, var pending]
            && (Convert.ToUInt64(pending[..16], 16) & KillSignal) != 0;
    }

    private Process Start(string[] arguments)
    {
        try
        {
            // A child that is left behind must hold none of our pipes, or whoever reads our output would wait for it.
            return Process.Start(
                new ProcessStartInfo(_program, arguments)
                {
                    RedirectStandardInput = true,
                    RedirectStandardOutput = true,
                    RedirectStandardError = true,
                    WorkingDirectory = "/",
                    Environment = { ["LC_ALL"] = "C" },
                }
            )!;
        }
        catch (Win32Exception e)
        {
            throw new IOException($"dd cannot be run; is it installed? {e.Message}", e);
        }
    }
}
