namespace Storage.EndToEnd.Tests.Kit;

/// <summary>
/// Runs a bash script in an empty folder against the shared cluster, and fails at its first failing command. The script
/// has <c>storage</c>, <c>refused COMMAND…</c>, which expects a failure, and the variables <c>data</c>, <c>nbd</c>,
/// <c>s3</c>, <c>access</c> and <c>secret</c>.
/// </summary>
internal static class CommandScript
{
    private const string Start = """
        set -eo pipefail
        cd "$1"; root=$2 data=$3 nbd=$4 s3=$5 access=$6 secret=$7
        trap 'echo "failed: $BASH_COMMAND" >&2' ERR
        storage() { "$root/cluster/storage" --data "$data" "$@"; }
        refused() { if "$@"; then echo "failed: not refused: $*" >&2; exit 1; fi; }
        """;

    public static async Task RunScriptAsync(this ClusterFixture cluster, string script)
    {
        string folder = Directory.CreateDirectory(cluster.TempFile($"script-{Guid.NewGuid():N}")).FullName;
        string[] values = [cluster.Root, cluster.Data, cluster.Nbd, cluster.S3, cluster.AccessKey, cluster.SecretKey];
        (await Tool.RunAsync("bash", ["-c", $"{Start}\n{script}", "bash", folder, .. values])).Expect();
    }
}
