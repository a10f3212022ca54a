using System.Globalization;
using Storage.Hosting.Configuration;
using Storage.Nodes.Administration;

namespace Storage.Local;

/// <summary>Writes the commands that a user can try on a local cluster that has just started.</summary>
public static class GettingStarted
{
    internal const string DemoVolume = "demo";

    internal static string Write(ClusterFile cluster, S3Credentials keys, bool isNew, string[] warnings, TimeSpan took)
    {
        string nbd = cluster.Daemons.First(daemon => daemon.Role == "nbd").Address;
        string s3 = cluster.Daemons.First(daemon => daemon.Role == "s3").Address;
        string data = OperatorCommands.DataOption(cluster.Folder);
        string storage = OperatorCommands.Storage + data;
        if (RehearsalHost.Of(cluster.Folder) is { Length: > 0 } hosts)
        {
            return $"""

                {hosts.Length} hosts are up{string.Concat(warnings.Select(warning => $"; {warning}"))}. Things to try:

                  {storage} osd tree
                  {storage} endpoints    # the password for the dashboard, {DashboardAccess.UrlOf(cluster)}
                  {storage} fault cut host2 --from-all
                  cluster/hosts exec{data} host2 storage disk ls
                  nbdinfo 'nbds://{nbd}/{DemoVolume}?tls-certificates={cluster.Folder}'
                  {storage} endpoints    # the keys for:
                  aws --ca-bundle {cluster.Folder}/ca-cert.pem --endpoint-url https://{s3} s3 ls
                  {OperatorCommands.Down}{data}
                """;
        }

        return string.Create(
            CultureInfo.InvariantCulture,
            $"""

                The cluster is {(isNew ? "" : "back ")}up{(
                    warnings.Length == 0 ? " and healthy" : $", with a warning: {string.Join("; ", warnings)}"
                )} ({took.TotalSeconds:0.0} s). Things to try:

                  {storage} status
                  {storage} osd tree
                  {storage} endpoints    # the password for the dashboard, {DashboardAccess.UrlOf(cluster)}
                  qemu-img convert -n -O raw disk.img nbd://{nbd}/{DemoVolume}
                  nbdinfo nbd://{nbd}/{DemoVolume}
                  qemu-system-x86_64 -m 1G $({storage} volume attach-line {DemoVolume} --qemu)
                  export AWS_ACCESS_KEY_ID={keys.AccessKey} AWS_DEFAULT_REGION={cluster.S3Region}
                  export AWS_SECRET_ACCESS_KEY=$({storage} endpoints --json |
                    sed -n 's/.*"s3_secret_key": "\(.*\)".*/\1/p')
                  aws --endpoint-url http://{s3} s3 mb s3://bucket
                  aws --endpoint-url http://{s3} s3 cp file s3://bucket/key
                  {OperatorCommands.Down}{data}
                """
        );
    }
}
