using System.Diagnostics;
using System.Text;

namespace Storage.Targets.Tests;

/// <summary>Runs a client that is another project's program.</summary>
internal static class OutsideClient
{
    // libiscsi's suites name each command that they send. Their whole time depends on what else the machine does.
    private static readonly TimeSpan s_longestSilence = TimeSpan.FromMinutes(2);

    public static async Task<(int Status, string Text)> RunAsync(string program, string[] arguments)
    {
        var start = new ProcessStartInfo(program, arguments)
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        using Process process = Process.Start(start)!;
        using var patience = new CancellationTokenSource(s_longestSilence);
        using CancellationTokenRegistration kill = patience.Token.Register(process.Kill);
        string[] texts = await Task.WhenAll(ReadAsync(process.StandardOutput), ReadAsync(process.StandardError));
        await process.WaitForExitAsync();
        string end = patience.IsCancellationRequested ? $"\nkilled after {s_longestSilence} without output" : "";
        return (process.ExitCode, string.Concat(texts) + end);

        async Task<string> ReadAsync(StreamReader reader)
        {
            var text = new StringBuilder();
            while (await reader.ReadLineAsync() is { } line)
            {
                text.AppendLine(line);
                patience.CancelAfter(s_longestSilence);
            }

            return text.ToString();
        }
    }
}
