using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>The plugin for Proxmox VE as its package has it, under a stand-in for Proxmox's library. The checks are in
/// <c>tests/system/proxmox</c>; <c>tests/soak proxmox</c> runs them under the real library.</summary>
[Collection(ClusterCollection.Name)]
public sealed class ProxmoxTests(ClusterFixture cluster)
{
    [FactWith("perl", "dpkg-deb", "qemu-img", "qemu-io")]
    [Trait("Length", "long")]
    [Trait("Clients", "both")]
    public Task ThePackagesPluginServesDisksToSeveralNodes() => RunAsync("pve", "disks", "nodes", "polls");

    [FactWith("perl", "dpkg-deb", "qemu-img")]
    [Trait("Length", "long")]
    public Task ThePluginExportsImportsAndRollsBack() => RunAsync("pve-commands", "commands");

    // Runs files of tests/system/proxmox in a new namespace, which they have to leave empty.
    private async Task RunAsync(string space, params string[] files)
    {
        await cluster.WholeAsync();
        string folder = Directory.CreateDirectory(cluster.TempFile(space)).FullName;
        string plugins = await UnpackAsync(folder);
        (
            await cluster.StorageAsync("volume", "namespace", "create", $"volumes/{space}", "--max-size", "128MiB")
        ).Expect();
        using JsonDocument endpoints = await cluster.JsonAsync("endpoints");
        File.CreateSymbolicLink($"{folder}/api.sock", endpoints.RootElement.GetProperty("api_socket").GetString()!);

        // The gateway of a local cluster has no NBD socket. On loopback its clients have the same names.
        using var listener = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        listener.Bind(new UnixDomainSocketEndPoint($"{folder}/nbd.sock"));
        listener.Listen();
        _ = RelayAsync(listener);

        var environment = new Dictionary<string, string>
        {
            ["PATH"] = $"{folder}/bin:{Programs.NewerClients}/usr/bin:/bin",
            ["CLUSTER_FOLDER"] = cluster.Data,
            ["SOCKETS"] = folder,
            ["NAMESPACE"] = space,
            ["LIMIT"] = "134217728",
        };
        Directory.CreateDirectory($"{folder}/bin");
        File.CreateSymbolicLink($"{folder}/bin/storage", Path.Combine(cluster.Root, "out/storage/storage"));
        string tests = Path.Combine(cluster.Root, "tests/system/proxmox");
        foreach (string test in files)
        {
            string[] arguments = ["-T", $"-I{plugins}", $"-I{tests}", $"-I{tests}/stand-in", $"{tests}/{test}.t"];
            (await Tool.RunAsync(environment, "perl", arguments)).Expect();
        }

        (await cluster.StorageAsync("volume", "namespace", "rm", $"volumes/{space}")).Expect();
    }

    // Returns the folder of the package's Perl modules.
    private async Task<string> UnpackAsync(string folder)
    {
        Tool.Result built = await Tool.RunAsync(Path.Combine(cluster.Root, "packaging/proxmox/build"), folder);
        string root = $"{folder}/package";
        (await Tool.RunAsync("dpkg-deb", "--raw-extract", built.Expect().Output.Trim(), root)).Expect();
        Assert.Contains(
            "pve-api-updates",
            await File.ReadAllTextAsync($"{root}/DEBIAN/triggers"),
            StringComparison.Ordinal
        );
        Assert.Matches(@"Depends: storage \(>= \d", await File.ReadAllTextAsync($"{root}/DEBIAN/control"));
        Assert.True(File.Exists($"{root}/lib/systemd/system/storage-pve-gateway.service"));

        // Proxmox takes every module of this folder for a plugin.
        string[] modules = Directory.GetFiles($"{root}/usr/share/perl5/PVE/Storage/Custom");
        Assert.Equal(["StoragePlugin.pm"], modules.Select(Path.GetFileName));
        return $"{root}/usr/share/perl5";
    }

    // Ends with an error when the listener is closed, and each connection when one of its sides ends.
    private async Task RelayAsync(Socket listener)
    {
        while (true)
        {
            _ = JoinAsync(await listener.AcceptAsync());
        }

        async Task JoinAsync(Socket accepted)
        {
            await using var client = new NetworkStream(accepted, ownsSocket: true);
            using var gateway = new TcpClient { NoDelay = true };
            await gateway.ConnectAsync(IPAddress.Loopback, cluster.NbdPort);
            await Task.WhenAny(client.CopyToAsync(gateway.GetStream()), gateway.GetStream().CopyToAsync(client));
        }
    }
}
