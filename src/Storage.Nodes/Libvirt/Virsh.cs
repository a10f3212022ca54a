using System.ComponentModel;
using System.Diagnostics;
using Storage.Coding;

namespace Storage.Nodes.Libvirt;

/// <summary>Calls libvirt through its command <c>virsh</c>. A hook of libvirt must not use it: libvirt waits for the
/// hook while it holds the guest.</summary>
/// <param name="uri">The libvirt to connect to.</param>
public sealed class Virsh(string uri = Virsh.SystemUri)
{
    /// <summary>The libvirt that runs this machine's guests.</summary>
    public const string SystemUri = "qemu:///system";

    /// <summary>How long one call may take. Default 2 minutes.</summary>
    public TimeSpan Patience { get; init; } = TimeSpan.FromMinutes(2);

    /// <summary>Runs one command, as in <c>["dumpxml", "--domain", "web"]</c>.</summary>
    /// <returns>What it has printed, trimmed.</returns>
    /// <exception cref="OperatorException">virsh is missing, or libvirt has refused.</exception>
    /// <exception cref="TimeoutException">libvirt has not answered in time; it may still carry the command out.
    /// </exception>
    public Task<string> RunAsync(IReadOnlyList<string> arguments, CancellationToken cancellation) =>
        RunAsync(arguments, "", cancellation);

    /// <summary>The same with a standard input, which the command reads as the file <c>/dev/stdin</c>.</summary>
    public async Task<string> RunAsync(IReadOnlyList<string> arguments, string input, CancellationToken cancellation)
    {
        using Process process = Start(arguments);
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        limit.CancelAfter(Patience);
        try
        {
            Task<string> output = process.StandardOutput.ReadToEndAsync(limit.Token);
            Task<string> errors = process.StandardError.ReadToEndAsync(limit.Token);
            await FeedAsync(process, input, limit.Token);
            await Task.WhenAll(output, errors, process.WaitForExitAsync(limit.Token));
            return process.ExitCode == 0
                ? (await output).Trim()
                : throw new OperatorException($"'virsh {arguments[0]}' has failed: {Reason(await errors)}");
        }
        catch (OperationCanceledException)
        {
            process.Kill();
            cancellation.ThrowIfCancellationRequested();
            throw new TimeoutException(
                $"libvirt has not answered 'virsh {arguments[0]}' within {Patience.TotalSeconds:0} s."
            );
        }
    }

    /// <summary>Lists the UUIDs of the running and paused guests, or of all.</summary>
    public async Task<IReadOnlyList<string>> ListAsync(bool withStopped, CancellationToken cancellation) =>
        (await RunAsync(withStopped ? ["list", "--uuid", "--all"] : ["list", "--uuid"], cancellation)).Split(
            '\n',
            StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries
        );

    /// <summary>Reads a guest as it runs, or its stored definition if it is stopped.</summary>
    /// <param name="guest">Its name or UUID.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task<LibvirtGuest> ReadAsync(string guest, CancellationToken cancellation) =>
        LibvirtGuest.Parse(await RunAsync(["dumpxml", "--domain", guest], cancellation));

    private static async Task FeedAsync(Process process, string input, CancellationToken cancellation)
    {
        try
        {
            await process.StandardInput.WriteAsync(input.AsMemory(), cancellation);
            process.StandardInput.Close();
        }
        catch (IOException)
        {
            // virsh has ended without reading, and its own message says why.
        }
    }

    private static string Reason(string errors) =>
        string.Join(
            "; ",
            errors
                .Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)
                .Select(line => line.StartsWith("error: ", StringComparison.Ordinal) ? line[7..] : line)
        );

    private Process Start(IReadOnlyList<string> arguments)
    {
        try
        {
            return Process.Start(
                new ProcessStartInfo("virsh", ["--connect", uri, .. arguments])
                {
                    RedirectStandardInput = true,
                    RedirectStandardOutput = true,
                    RedirectStandardError = true,
                    Environment = { ["LANGUAGE"] = "C" },
                }
            )!;
        }
        catch (Win32Exception e)
        {
            throw new OperatorException(
                $"virsh cannot be run: install libvirt-clients (on Red Hat's systems libvirt-client). {e.Message}",
                e
            );
        }
    }
}
