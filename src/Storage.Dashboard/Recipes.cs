using Storage.Cluster;
using Storage.Hosting.Configuration;
using Storage.Local;

namespace Storage.Dashboard;

/// <summary>Lines by which programs reach a volume or a bucket; a node's gateways want TLS.</summary>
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

    public static string ForBucket(Visit visit, string bucket)
    {
        string address = visit.Gateway("s3", 10808);
        string endpoint = visit.View.Context.Home.Node is null
            ? $"http://{address}"
            : $"https://{address} --ca-bundle ca-cert.pem";
        return $"aws --region {visit.Cluster.S3Region} --endpoint-url {endpoint} s3 ls s3://{bucket}";
    }
}
