using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Hosting.Configuration;

namespace Storage.Cli.Daemons;

/// <summary>The options that say where a block gateway serves iSCSI and NVMe/TCP.</summary>
internal sealed class PortalOptions
{
    private readonly Option<string?> _iscsi = Listen("--iscsi-listen", "iSCSI", 3260);
    private readonly Option<string?> _nvme = Listen("--nvme-listen", "NVMe/TCP", 4420);
    private readonly Option<string?> _discovery = Listen("--nvme-discovery-listen", "NVMe's discovery", 8009);
    private readonly Option<string?> _announce = new("--announce")
    {
        Description =
            "The IP address that iSCSI and NVMe hosts are told for this gateway, as behind a NAT; default the one at "
            + "which it listens.",
        HelpName = "IP",
    };

    public PortalOptions(Verb verb)
    {
        verb.Add(_iscsi);
        verb.Add(_nvme);
        verb.Add(_discovery);
        verb.Add(_announce);
    }

    public PortalFile Read(Invocation run) =>
        new()
        {
            IscsiListen = run.Get(_iscsi),
            NvmeListen = run.Get(_nvme),
            NvmeDiscoveryListen = run.Get(_discovery),
            Announce = run.Get(_announce),
        };

    private static Option<string?> Listen(string name, string service, int port) =>
        new(name)
        {
            Description = $"Where to serve {service}, or 'off'. Default: port {port} on a node, off if made by hand.",
            HelpName = "HOST:PORT",
        };
}
