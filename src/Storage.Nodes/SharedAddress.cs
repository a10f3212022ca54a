using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Nodes.Results;

namespace Storage.Nodes;

/// <summary><c>gateway keepalived</c>: the configuration with which nodes share one address for their gateways.
/// </summary>
public static class SharedAddress
{
    /// <summary>Makes the configuration of one node.</summary>
    /// <param name="node">The node.</param>
    /// <param name="address">The shared IP address, which lies in one of this machine's networks.</param>
    /// <param name="kinds">The gateways that have to answer on the node that holds it: <c>s3</c>, <c>nbd</c>.</param>
    /// <param name="routerId">VRRP's number, 1 to 255; null to derive it from the address.</param>
    /// <exception cref="OperatorException">The address is none that this node could hold.</exception>
    public static KeepalivedConfiguration Describe(NodeFile node, string address, string[] kinds, int? routerId)
    {
        if (!IPAddress.TryParse(address.Split('/')[0], out IPAddress? shared) || $"{shared}" == node.Address)
        {
            throw new OperatorException($"'{address}': give an IP address that no node has, as in 10.0.0.100.");
        }

        if (routerId is < 1 or > 255)
        {
            throw new OperatorException($"--router-id {routerId}: 1 to 255 are possible.");
        }

        (string card, int bits) = FindNetworkOf(shared);
        bool isSix = shared.AddressFamily == AddressFamily.InterNetworkV6;
        (string any, string loopback) = isSix ? ("::", "::1") : ("0.0.0.0", "127.0.0.1");
        int id = routerId ?? Math.Max(1, (int)shared.GetAddressBytes()[^1]);
        string name = $"storage_{id}";
        string checks = string.Join(
            " && ",
            from kind in kinds
            select $"</dev/tcp/{loopback}/{node.At(kind == "s3" ? PortLayout.S3Offset : PortLayout.NbdOffset).Port}"
        );
        var result = new KeepalivedConfiguration
        {
            Text = $$"""
                global_defs {
                    vrrp_version 3
                    script_user root
                    enable_script_security
                }
                vrrp_script {{name}}_gateways {
                    script "/usr/bin/timeout 1 /bin/bash -c '{{checks}}'"
                    interval 1
                    fall 1
                    rise 2
                }
                vrrp_instance {{name}} {
                    state BACKUP
                    nopreempt
                    interface {{card}}
                    virtual_router_id {{id}}
                    priority 100
                    advert_int 0.2
                    virtual_ipaddress { {{shared}}/{{bits}} }
                    track_script { {{name}}_gateways }
                }
                """,
        };
        if (node.Bind != any || !node.Names.Contains($"{shared}"))
        {
            IEnumerable<string> aliases = node
                .Names.Union([$"{shared}"])
                .Select(one => $"--alias {ShellWord.Quote(one)}");
            result.Advice.Add(
                $"this node's gateways do not serve {shared} yet. Run 'storage join --bind {any} "
                    + $"{string.Join(' ', aliases)}' here, which restarts its daemons"
            );
        }

        result.Advice.Add(
            "a firewall has to let VRRP (IP protocol 112) through between these nodes, or each of them takes the "
                + "address; firewalld's service 'storage' does"
        );
        result.Advice.Add(
            "with SELinux, keepalived's check needs the package's module storage_cluster, or else "
                + "'setsebool -P keepalived_connect_any on'"
        );
        return result;
    }

    // The holder has the shared address itself, which tells nothing about the network.
    private static (string Card, int Bits) FindNetworkOf(IPAddress shared) =>
        (
            from card in NetworkInterface.GetAllNetworkInterfaces()
            from own in card.GetIPProperties().UnicastAddresses
            where !own.Address.Equals(shared) && !IPAddress.IsLoopback(own.Address)
            where new IPNetwork(own.Address, own.PrefixLength).Contains(shared)
            select ((string, int)?)(card.Name, own.PrefixLength)
        ).FirstOrDefault()
        ?? throw new OperatorException(
            $"{shared} lies in none of this machine's networks ('ip address' lists them), so it could not move here."
        );
}
