using System.ComponentModel;
using System.Diagnostics;
using Storage.Hosting;
using Storage.Services;

namespace Storage.Nodes.Libvirt;

/// <summary>A child that runs <see cref="HoldProgram"/>. It has a session of its own, so what ends the agent's terminal
/// or process group does not reach it. Its log goes to the agent's standard error.</summary>
internal sealed class HoldProcess : IHoldProcess
{
    private readonly Process _process;

    /// <exception cref="IOException">It cannot be started.</exception>
    public HoldProcess(string uri, Guid guest, bool freezes)
    {
        string[] command = [NextProgram.Path!, "libvirt", freezes ? "hold" : "thaw", $"{guest}", "--connect", uri];
        try
        {
            _process = Process.Start(
                new ProcessStartInfo("setsid", command) { RedirectStandardInput = true, RedirectStandardOutput = true }
            )!;
        }
        catch (Win32Exception e)
        {
            throw new IOException($"setsid cannot be run: install util-linux. {e.Message}", e);
        }

        Frozen = ReadAsync(Task.CompletedTask);
        Thawed = ReadAsync(Frozen);
        Ended = EndAsync();
    }

    public Task<string?> Frozen { get; }

    public Task<string?> Thawed { get; }

    public Task Ended { get; }

    public void Release()
    {
        try
        {
            if (!Thawed.IsCompleted)
            {
                _process.StandardInput.WriteLine(HoldProgram.Release);
            }
        }
        catch (IOException)
        {
            // The process has died, which Thawed is about to report.
        }
    }

    public void Kill() => _process.Kill();

    private async Task<string?> ReadAsync(Task after)
    {
        await after;
        return await _process.StandardOutput.ReadLineAsync() switch
        {
            HoldProgram.Success => null,
            null => "the process that holds the freeze has died",
            string reason => reason,
        };
    }

    private async Task EndAsync()
    {
        await Thawed;
        await _process.WaitForExitAsync();

        // Process.Dispose leaves the pipes open once they have been used.
        _process.StandardOutput.Dispose();
        _process.StandardInput.BaseStream.Dispose();
        _process.Dispose();
    }
}
