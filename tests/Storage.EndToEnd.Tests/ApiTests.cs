using System.Text.Json;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>The gateways' API as foreign clients use it. The programs are in <c>tests/system/api</c>.</summary>
[Collection(ClusterCollection.Name)]
public sealed class ApiTests(ClusterFixture shared)
{
    [FactWith("curl", "jq", "qemu-io")]
    public async Task CurlTakesAVolumeThroughItsLifeWhileItsGatewayIsKilled()
    {
        await shared.WholeAsync();
        JsonElement endpoints = await AddTargetAsync(shared.Data);
        (
            await Tool.RunAsync(
                CrashOf(shared.Data),
                Path.Combine(shared.Root, "tests/system/api/volume-life"),
                [Text(endpoints, "api"), shared.Nbd, "own", "by-curl"]
            )
        ).Expect();
        (await shared.StorageAsync("volume", "backup", "target", "rm", "own")).Expect();
    }

    [FactWith("curl", "qemu-io", "/usr/bin/python3", "python:grpc", "python:google.protobuf")]
    [Trait("Length", "long")]
    public async Task ATenantDoesTheSameWithGrpcOverTlsAndReachesNothingElse()
    {
        await using OwnCluster cluster = await OwnCluster.UpAsync(shared, "api", 50, "--mons", "1", "--osds", "3");
        string tenant = Path.Combine(cluster.Data, "tenant");
        await cluster.OkAsync("cluster", "secure", "--recovery-file", Path.Combine(cluster.Data, "recovery.pem"));
        await cluster.OkAsync("volume", "namespace", "create", "volumes/acme");
        await cluster.OkAsync(
            "auth",
            "create",
            "tenant",
            "--allow",
            "volumes rw pool=volumes namespace=acme",
            "--out",
            tenant
        );
        JsonElement endpoints = await AddTargetAsync(cluster.Data, "--allow", "volumes/acme");
        string api = Text(endpoints, "api");
        string[] anonymous = ["--cacert", $"{tenant}/ca-cert.pem"];
        string[] identity = [.. anonymous, "--cert", $"{tenant}/client-cert.pem", "--key", $"{tenant}/client-key.pem"];

        await ExpectAsync("NOT_PERMITTED", api, identity);
        await ExpectAsync("UNAUTHENTICATED", api, anonymous);
        await ExpectAsync("UNAUTHENTICATED", api.Replace("https:", "http:", StringComparison.Ordinal));
        await ExpectAsync("objectSize", "http://localhost", "--unix-socket", Text(endpoints, "api_socket"));
        await ExpectAsync(
            "objectSize",
            "http://localhost",
            "--unix-socket",
            Path.Combine(cluster.Data, "s3.0/api.sock")
        );
        (
            await Tool.RunAsync(
                CrashOf(cluster.Data),
                Path.Combine(shared.Root, "tests/system/api/volume_life.py"),
                [api, Text(endpoints, "nbd"), "own", "volumes/acme/disk", tenant]
            )
        ).Expect();
    }

    private static string Text(JsonElement endpoints, string name) => endpoints.GetProperty(name).GetString()!;

    private static async Task ExpectAsync(string word, string api, params string[] options) =>
        Assert.Contains(
            word,
            (await Tool.RunAsync("curl", ["-sS", .. options, $"{api}/v1/volumes/get?volume=demo"])).Expect().Output,
            StringComparison.Ordinal
        );

    private Dictionary<string, string> CrashOf(string data)
    {
        string daemon = $"'{shared.Root}/cluster/storage' --data '{data}' daemon";
        return new() { ["CRASH"] = $"{daemon} kill nbd.0 && {daemon} start nbd.0" };
    }

    // The cluster's own S3 gateway takes the backups.
    private async Task<JsonElement> AddTargetAsync(string data, params string[] options)
    {
        JsonElement endpoints = JsonElement.Parse(
            (await shared.PlainAsync("--data", data, "endpoints", "--json")).Expect().Output
        );
        var keys = new Dictionary<string, string>
        {
            ["AWS_ACCESS_KEY_ID"] = Text(endpoints, "s3_access_key"),
            ["AWS_SECRET_ACCESS_KEY"] = Text(endpoints, "s3_secret_key"),
        };
        string[] add = ["volume", "backup", "target", "add", "own", "api-backups", "--create-bucket", .. options];
        (
            await Tool.RunAsync(
                keys,
                Path.Combine(shared.Root, "cluster/storage"),
                ["--data", data, .. add, "--endpoint", Text(endpoints, "s3")]
            )
        ).Expect();
        return endpoints;
    }
}
