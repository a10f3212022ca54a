using Storage.Cluster;
using Storage.Hosting.Configuration;
using Storage.Local;
using Storage.Nodes.Administration;
using Storage.Security;

namespace Storage.Dashboard;

/// <summary>Lines by which programs reach a volume, a bucket or the API; a node's gateways want TLS.</summary>
internal static class Recipes
{
    public static (string Program, string Lines)[] ForVolume(Visit visit, string volume)
    {
        NodeAddress gateway = AddressRules.Parse(visit.Gateway("nbd", 10809));
        bool isNode = visit.View.Context.Home.Node is not null;
        string tls = isNode ? ",file.tls-creds=tls -object tls-creds-x509,id=tls,endpoint=client,dir=/etc/storage" : "";
        string server = isNode
            ? $"server.type=unix,server.path={visit.View.Context.Home.Folder}/nbd.sock"
            : $"server.type=inet,server.host={gateway.Host},server.port={gateway.Port}";
        string libvirt = $"""
            <disk type='network' device='disk'>
              <driver name='qemu' type='raw' error_policy='stop' rerror_policy='stop'/>
              <source protocol='nbd' name='{volume}'{(isNode ? " tls='yes'" : "")}>
                <host name='{gateway.Host}' port='{gateway.Port}'/><reconnect delay='300'/>
              </source>
              <target dev='vda' bus='virtio'/>
            </disk>
            """;
        return
        [
            ("QEMU", $"qemu-system-x86_64 -m 1G -drive {GettingStarted.GuestDrive(gateway, volume)}{tls}"),
            ("libvirt", libvirt),
            (
                "Proxmox VE",
                $"qm set VMID --args '-blockdev driver=nbd,node-name=disk1,{server},export={volume},"
                    + "reconnect-delay=300 -device virtio-blk-pci,drive=disk1,werror=stop,rerror=stop'"
            ),
        ];
    }

    public static IEnumerable<(string Task, string Lines)> ForApi(Visit visit)
    {
        string url = GatewayEndpoints.ApiUrlOf(visit.Cluster) ?? "https://GATEWAY:API_PORT";
        string curl = url.StartsWith("https:", StringComparison.Ordinal)
            ? $"curl --cacert {IdentityFolder.TrustName} --cert {IdentityFolder.IdentityName}"
            : "curl";
        yield return ("List volumes", $"{curl} {url}/v1/volumes/list");
        yield return (
            "Create a volume",
            $$"""{{curl}} --json '{"volume": "vm1", "size": 10737418240}' {{url}}/v1/volumes/create"""
        );
        yield return ("Fetch the OpenAPI document", $"{curl} {url}/openapi/v1.json");
        if (GatewayEndpoints.ApiSocketOf(visit.Cluster) is { } socket)
        {
            yield return (
                "Use the Unix socket on this machine",
                $"curl --unix-socket {Show.Quote(socket)} http://localhost/v1/volumes/list"
            );
        }
    }

    public static string ForBucket(Visit visit, string bucket)
    {
        string address = visit.Gateway("s3", 10808);
        string endpoint = visit.View.Context.Home.Node is null
            ? $"http://{address}"
            : $"https://{address} --ca-bundle ca-cert.pem";
        return $"aws --region {visit.Cluster.S3Region} --endpoint-url {endpoint} s3 ls s3://{bucket}";
    }
}
