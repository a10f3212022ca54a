using System.Diagnostics;
using System.Text.Json;
using Storage.Coding;

namespace Storage.S3Client.Credentials;

/// <summary>Keys that a profile's <c>credential_process</c> prints. The command runs again before they
/// expire.</summary>
internal sealed class ProcessKeys(string command, TimeProvider time) : IKeySource
{
    private const int LongestOutput = 64 << 10;
    private static readonly TimeSpan s_patience = TimeSpan.FromMinutes(2);

    private readonly Lock _lock = new();
    private Task<(StoreKeys Keys, DateTimeOffset Renewal)>? _run;

    public async ValueTask<StoreKeys> GetAsync(CancellationToken cancellation)
    {
        Task<(StoreKeys Keys, DateTimeOffset Renewal)> run;
        lock (_lock)
        {
            if (_run is null || _run.IsFaulted || (_run.IsCompleted && _run.Result.Renewal <= time.GetUtcNow()))
            {
                _run = RunAsync();
            }

            run = _run;
        }

        return (await run.WaitAsync(cancellation)).Keys;
    }

    private async Task<(StoreKeys, DateTimeOffset)> RunAsync()
    {
        using var patience = new CancellationTokenSource(s_patience, time);
        using Process process = Process.Start(
            new ProcessStartInfo("/bin/sh", ["-c", command]) { RedirectStandardOutput = true }
        )!;
        try
        {
            byte[] output = new byte[LongestOutput];
            int length = await process.StandardOutput.BaseStream.ReadAtLeastAsync(
                output,
                output.Length,
                throwOnEndOfStream: false,
                patience.Token
            );
            if (length == output.Length)
            {
                throw Failed($"prints {LongestOutput >> 10} KiB or more");
            }

            await process.WaitForExitAsync(patience.Token);
            return process.ExitCode == 0
                ? Parse(output.AsMemory(0, length))
                : throw Failed($"ended with exit code {process.ExitCode}");
        }
        catch (OperationCanceledException)
        {
            throw Failed($"did not end within {s_patience.TotalSeconds:0} s");
        }
        finally
        {
            process.Kill(entireProcessTree: true);
        }
    }

    private (StoreKeys, DateTimeOffset) Parse(ReadOnlyMemory<byte> output)
    {
        try
        {
            using var document = JsonDocument.Parse(UserText.ToUtf8(output));
            JsonElement root = document.RootElement;
            StoreKeys keys = StoreKeys.Checked(
                root.GetProperty("AccessKeyId").GetString() ?? "",
                root.GetProperty("SecretAccessKey").GetString() ?? "",
                root.TryGetProperty("SessionToken", out JsonElement token) ? token.GetString() : null,
                "credential_process"
            );
            DateTimeOffset now = time.GetUtcNow();
            return root.TryGetProperty("Expiration", out JsonElement end) && end.ValueKind != JsonValueKind.Null
                ? (keys, now + ((end.GetDateTimeOffset() - now) / 2))
                : (keys, DateTimeOffset.MaxValue);
        }
        catch (Exception error)
            when (error is JsonException or KeyNotFoundException or InvalidOperationException or FormatException)
        {
            throw Failed("prints no JSON with AccessKeyId and SecretAccessKey");
        }
    }

    private static StoreException Failed(string what) => new($"the profile's credential_process {what}");
}
