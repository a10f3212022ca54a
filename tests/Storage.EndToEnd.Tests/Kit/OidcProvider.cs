using System.Diagnostics;

namespace Storage.EndToEnd.Tests.Kit;

/// <summary>npm's oidc-provider on loopback, with the client <c>storage</c>.</summary>
internal sealed class OidcProvider(Process server, string folder, string issuer) : IAsyncDisposable
{
    public string Issuer => issuer;

    public string SecretFile => $"{folder}/secret";

    public static async Task<OidcProvider> StartAsync(ClusterFixture cluster, string redirectUri)
    {
        string home = cluster.TempFile("oidc-provider");
        Directory.CreateDirectory($"{home}/people");
        foreach (string file in Directory.GetFiles($"{cluster.Root}/tests/Storage.EndToEnd.Tests/Kit/oidc-provider"))
        {
            File.Copy(file, $"{home}/{Path.GetFileName(file)}", overwrite: true);
        }

        await File.WriteAllTextAsync($"{home}/secret", "hush: +&%\n");
        string[] install = ["ci", "--prefix", home, "--prefer-offline", "--ignore-scripts", "--no-audit"];
        (await Tool.RunAsync("npm", install)).Expect();
        Process node = Process.Start(
            new ProcessStartInfo("node", [$"{home}/provider.mjs", redirectUri, $"{home}/people"])
            {
                RedirectStandardInput = true,
                RedirectStandardOutput = true,
            }
        )!;
        string? address = await node.StandardOutput.ReadLineAsync();
        return new OidcProvider(node, home, address ?? throw new IOException("oidc-provider has not started"));
    }

    public void Add(string person, string group) => File.WriteAllText($"{folder}/people/{person}", group);

    public void Remove(string person) => File.Delete($"{folder}/people/{person}");

    public async ValueTask DisposeAsync()
    {
        server.Kill();
        await server.WaitForExitAsync();
        server.Dispose();
    }
}
