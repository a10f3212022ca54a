using System.ComponentModel;
using System.Diagnostics;

namespace Storage.Machine.Smart;

/// <summary>Runs smartctl of smartmontools, which needs root.</summary>
/// <param name="Program">Its name or path.</param>
/// <param name="TimeLimit">For one disk. A dying disk is the one that does not answer.</param>
public sealed record Smartctl(string Program, TimeSpan TimeLimit)
{
    /// <summary>Bytes of a document; real ones have some 20 000.</summary>
    internal const int LargestDocument = 1 << 20;

    /// <summary>The program that is installed.</summary>
    public static Smartctl Installed { get; } = new("smartctl", TimeSpan.FromSeconds(30));

    /// <summary>Reads a disk's SMART data. The exit code is not looked at: it tells of the disk, as the document
    /// does.</summary>
    /// <returns>The JSON document.</returns>
    /// <exception cref="IOException">The program is missing, takes too long, or prints too much.</exception>
    internal async Task<byte[]> ReadAsync(string device, CancellationToken cancellation)
    {
        using Process process = Start(device);
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        limit.CancelAfter(TimeLimit);
        try
        {
            byte[] buffer = new byte[LargestDocument + 1];
            int length = await process
                .StandardOutput.BaseStream.ReadAtLeastAsync(
                    buffer,
                    buffer.Length,
                    throwOnEndOfStream: false,
                    limit.Token
                )
                .ConfigureAwait(false);
            return length <= LargestDocument
                ? buffer[..length]
                : throw new IOException($"smartctl printed more than {LargestDocument >> 20} MiB");
        }
        catch (OperationCanceledException e) when (!cancellation.IsCancellationRequested)
        {
            throw new IOException($"smartctl did not answer within {TimeLimit.TotalSeconds:0.#} s", e);
        }
        finally
        {
            process.Kill(); // not waited for: it may hang in the disk's driver
        }
    }

    private Process Start(string device)
    {
        try
        {
            // --all leaves out the page on which a SATA SSD tells its wear. Other disks pass over the option.
            string[] arguments = ["--json", "--all", "--log=devstat,7", device];
            return Process.Start(new ProcessStartInfo(Program, arguments) { RedirectStandardOutput = true })!;
        }
        catch (Win32Exception e)
        {
            throw new IOException("smartctl cannot be run; install smartmontools", e);
        }
    }
}
