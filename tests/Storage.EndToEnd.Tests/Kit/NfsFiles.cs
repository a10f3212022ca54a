using System.Text.Json;

namespace Storage.EndToEnd.Tests.Kit;

/// <summary>A share's files, through the programs of libnfs.</summary>
/// <param name="Url">The share's, as <c>share info</c> prints it.</param>
/// <param name="Shared">Has the folder for copies, and does the waiting.</param>
public sealed record NfsFiles(string Url, ClusterFixture Shared)
{
    /// <summary>Takes a share from the output of a command with <c>--json</c>, and waits until it answers.</summary>
    public static async Task<NfsFiles> OfAsync(Task<JsonDocument> command, ClusterFixture shared)
    {
        using JsonDocument share = await command;
        var files = new NfsFiles(share.RootElement.GetProperty("url").GetString()!, shared);
        await files.WaitForAnswerAsync();
        return files;
    }

    public async Task PutAsync(string file, string path) => (await Tool.RunAsync("nfs-cp", file, Below(path))).Expect();

    public async Task<string> ListAsync(string path) => (await Tool.RunAsync("nfs-ls", Below(path))).Expect().Output;

    public async Task AssertSameAsync(string file, string path)
    {
        string copy = Shared.TempFile("shared-copy");
        File.Delete(copy);
        await WaitForAnswerAsync();
        (await Tool.RunAsync("nfs-cp", Below(path), copy)).Expect();
        (await Tool.RunAsync("cmp", file, copy)).Expect();
    }

    private string Below(string path) => Url.Replace("?", $"/{path}?", StringComparison.Ordinal);

    private Task WaitForAnswerAsync() =>
        Shared.WaitAsync($"an answer from {Url}", async () => (await Tool.RunAsync("nfs-ls", Url)).ExitCode == 0);
}
