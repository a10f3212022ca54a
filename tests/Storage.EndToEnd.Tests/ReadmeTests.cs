using System.Text.RegularExpressions;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>The README's examples for clients, as they are written but for the port. <c>tests/soak manual</c> runs the
/// whole page.</summary>
[Collection(ClusterCollection.Name)]
public sealed partial class ReadmeTests(ClusterFixture shared)
{
    [FactWith("qemu-img", "iscsi-inq", "nfs-cp", "aws", "curl", "jq")]
    [Trait("Clients", "both")]
    [Trait("Length", "long")]
    public async Task TheExamplesOfUseCarryAFileThroughEachProtocol()
    {
        await using OwnCluster cluster = await OwnCluster.UpAsync(shared, "readme", 50, "--mons", "1");
        string page = await File.ReadAllTextAsync(Path.Combine(shared.Root, "README.md"));
        string use = page[
            page.IndexOf("## Use a disk", StringComparison.Ordinal)..page.IndexOf(
                "## Break it",
                StringComparison.Ordinal
            )
        ];
        string examples = string.Concat(ShellBlock().Matches(use).Select(block => block.Groups[1].Value));
        string script = $$"""
            cd "$(mktemp -d -p "$STORAGE_CLUSTER")"
            {{examples.Replace(":10809", $":{cluster.NbdPort}", StringComparison.Ordinal)}}
            qemu-img compare disk.img backup.qcow2
            nfs-cp "${url/\?//disk.img?}" from-share
            cmp disk.img from-share
            aws --endpoint-url "$(endpoint s3)" s3 cp s3://photos/disk.img from-bucket
            cmp disk.img from-bucket
            """;
        var environment = new Dictionary<string, string>
        {
            ["STORAGE_CLUSTER"] = cluster.Data,
            ["PATH"] = $"{shared.Root}/cluster/path:{Environment.GetEnvironmentVariable("PATH")}",
            ["AWS_EC2_METADATA_DISABLED"] = "true",
        };

        string output = (await Tool.RunAsync(environment, "bash", "-euo", "pipefail", "-c", script)).Expect().Output;

        Assert.Matches("(?s)Vendor:.*16777216 disk.img.*upload: ./disk.img.*\"vm1\"", output);
    }

    [GeneratedRegex("```sh\n(.*?)```", RegexOptions.Singleline)]
    private static partial Regex ShellBlock();
}
