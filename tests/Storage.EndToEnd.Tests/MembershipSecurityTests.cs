using System.Net.Sockets;
using System.Text.Json;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>Who belongs to a secure cluster, on loopback and without root. <c>tests/soak hosts</c> has real networks
/// and disks.</summary>
[Collection(ClusterCollection.Name)]
public sealed class MembershipSecurityTests(ClusterFixture shared)
{
    [FactWith("qemu-io", "nbdinfo")]
    [Trait("Length", "long")]
    [Trait("Clients", "both")]
    public async Task AClusterBecomesSecureUnderLoadAndThenServesOnlyThoseWithRights()
    {
        await using OwnCluster cluster = await OwnCluster.UpAsync(shared, "secured", 50, "--mons", "1");
        var writer = new VerifiedWriter(cluster.NbdPort, "demo", 256);
        await cluster.OkAsync("cluster", "secure", "--recovery-file", Path.Combine(cluster.Data, "recovery.pem"));
        long written = writer.Written;
        await cluster.WaitAsync("more writes", () => Task.FromResult(writer.Written > written + 100));
        await writer.EndAndVerifyAsync();
        foreach (int offset in (int[])[0, 10, 20])
        {
            await ExpectSilenceAsync(cluster.PortBase + offset);
        }

        string node = Path.Combine(cluster.Data, "node");
        using JsonDocument token = await cluster.JsonAsync("token", "create", "--mons", "0");
        (
            await shared.PlainAsync(
                "join",
                token.RootElement.GetProperty("token").GetString()!,
                "--data",
                node,
                "--name",
                "second",
                "--address",
                "127.0.0.2",
                "--port-base",
                $"{cluster.PortBase}"
            )
        ).Expect();
        try
        {
            await UseAsTenantAsync(cluster, node);
        }
        finally
        {
            (await shared.PlainAsync("node", "stop", "--data", node)).Expect();
        }

        await LoseTheMonitorAsync(cluster);
    }

    private static async Task ExpectSilenceAsync(int port)
    {
        using var client = new TcpClient("127.0.0.1", port);
        await client
            .GetStream()
            .WriteAsync("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8.ToArray().Concat(new byte[64]).ToArray());
        int got = 0;
        Assert.True(
            await Record.ExceptionAsync(async () => got = await client.GetStream().ReadAsync(new byte[1]))
                is null
                    or IOException
        );
        Assert.Equal(0, got);
    }

    private static async Task UseAsTenantAsync(OwnCluster cluster, string node)
    {
        string tenant = Path.Combine(cluster.Data, "tenant"),
            gateway = $"127.0.0.2:{cluster.NbdPort}";
        await cluster.OkAsync("volume", "namespace", "create", "volumes/acme");
        await cluster.OkAsync("volume", "create", "volumes/acme/disk", "--size", "8MiB");
        await cluster.OkAsync(
            "auth",
            "create",
            "tenant",
            "--allow",
            "volumes rw pool=volumes namespace=acme",
            "--out",
            tenant
        );
        string certificate = $"tls-creds-x509,dir={tenant}",
            shared = $"tls-creds-psk,username=tenant,dir={tenant}";
        (await QemuAsync(certificate, "volumes/acme/disk", "write -P 7 0 3M")).Expect();
        Assert.Contains(
            "may not use",
            (await QemuAsync(certificate, "demo", "read 0 1k")).Expect(1).Error,
            StringComparison.Ordinal
        );
        Assert.Contains(
            "TLS",
            (await Tool.RunAsync("qemu-io", "-f", "raw", "-c", "read 0 1k", $"nbd://{gateway}/demo")).Expect(1).Error,
            StringComparison.Ordinal
        );
        string listed = (await Tool.RunAsync("nbdinfo", "--list", $"nbds://{gateway}?tls-certificates={tenant}"))
            .Expect()
            .Output;
        Assert.Equal(
            ["export=\"volumes/acme/disk\":"],
            listed.Split('\n').Where(line => line.StartsWith("export=", StringComparison.Ordinal))
        );
        (await cluster.PlainAsync("s3", "user", "ls", "--data", tenant)).Expect(1);

        // Against the OSDs directly, without a gateway.
        (await DirectlyAsync("volume snapshot create volumes/acme/disk@own")).Expect();
        (await DirectlyAsync("volume copy volumes/acme/disk@own volumes/acme/copy")).Expect();
        (await QemuAsync(certificate, "volumes/acme/copy", "read -P 7 0 3M")).Expect();
        (await DirectlyAsync("volume info demo")).Expect(1);
        await cluster.OkAsync("volume", "rename", "volumes/acme/copy", "volumes/given");
        (await DirectlyAsync("volume info volumes/given")).Expect(1);

        await File.WriteAllTextAsync(Path.Combine(node, "keys.psk"), $"tenant:{new string('1', 64)}\r\n");
        foreach (char digit in "21")
        {
            await File.WriteAllTextAsync(Path.Combine(tenant, "keys.psk"), $"tenant:{new string(digit, 64)}\n");
            (await QemuAsync(shared, "volumes/acme/disk", "read -P 7 0 3M")).Expect(digit == '1' ? 0 : 1);
        }

        await cluster.OkAsync("auth", "caps", "tenant", "--allow", "profile rbd-read-only pool=volumes");
        (
            await Tool.RunAsync("nbdinfo", "--is", "read-only", $"nbds://{gateway}/demo?tls-certificates={tenant}")
        ).Expect();
        await cluster.OkAsync("auth", "rm", "tenant");
        (await Tool.RunAsync("nbdinfo", $"nbds://{gateway}/demo?tls-certificates={tenant}")).Expect(1);
        Assert.Contains(
            "withdrawn",
            (await cluster.PlainAsync("volume", "ls", "--data", tenant)).Expect(1).Error,
            StringComparison.Ordinal
        );

        Task<Tool.Result> DirectlyAsync(string command) =>
            cluster.PlainAsync([.. command.Split(' '), "--data", tenant]);

        Task<Tool.Result> QemuAsync(string credentials, string export, string command) =>
            Tool.RunAsync(
                "qemu-io",
                "--object",
                $"{credentials},id=tls,endpoint=client",
                "-c",
                command,
                "--image-opts",
                $"driver=nbd,host=127.0.0.2,port={cluster.NbdPort},export={export},tls-creds=tls"
            );
    }

    private static async Task LoseTheMonitorAsync(OwnCluster cluster)
    {
        string export = Path.Combine(cluster.Data, "export"),
            key = Path.Combine(cluster.Data, "passphrase");
        await File.WriteAllTextAsync(key, "right\n");
        await cluster.OkAsync("cluster", "export", export, "--key-file", key);
        await cluster.OkAsync("pool", "create", "younger", "--pg-num", "4");
        await cluster.RefusedAsync("still runs", "mon", "rebuild", "--from-osds");
        await cluster.OkAsync("daemon", "kill", "mon.a");
        Directory.Delete(Path.Combine(cluster.Data, "mon.a"), recursive: true);
        File.Delete(Path.Combine(cluster.Data, "authority-key.pem"));
        await cluster.RefusedAsync(
            "passphrase is wrong",
            "cluster",
            "import",
            export,
            "--key-file",
            Path.Combine(cluster.Data, "cluster.json")
        );
        await File.WriteAllTextAsync(key, "right"); // as it is typed, without the line end
        await cluster.OkAsync("cluster", "import", export, "--key-file", key);
        Assert.Contains(
            "younger",
            (await cluster.StorageAsync("pool", "ls")).Expect().Output,
            StringComparison.Ordinal
        );
        (
            await Tool.RunAsync(
                "qemu-io",
                "-f",
                "raw",
                "-c",
                "read -P 7 0 3M",
                "-c",
                "write 0 4k",
                $"nbd://127.0.0.1:{cluster.NbdPort}/volumes/acme/disk"
            )
        ).Expect();
    }
}
