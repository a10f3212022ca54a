using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting;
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
        string any = isSix ? "::" : "0.0.0.0";
        int id = routerId ?? Math.Max(1, (int)shared.GetAddressBytes()[^1]);
        int[] ports =
        [
            .. kinds.Distinct().Select(kind => node.At(kind == "s3" ? PortLayout.S3Offset : PortLayout.NbdOffset).Port),
        ];
        var result = new KeepalivedConfiguration { Text = Write(shared, bits, card, id, ports) };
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

    /// <summary>
    /// Writes the configuration. A node cannot tell whether it is cut off or all others have failed, so an unfit
    /// gateway only lowers its node's priority, and the address moves if a better node is there. Equal nodes leave the
    /// address where it is, but two holders that meet after a partition would decide by their IP addresses. So a node
    /// gains a little by having held it for a while.
    /// </summary>
    /// <param name="shared">The address.</param>
    /// <param name="bits">The length of its network's prefix.</param>
    /// <param name="card">The network interface.</param>
    /// <param name="id">VRRP's number, 1 to 255.</param>
    /// <param name="ports">The ports of the gateways that have to answer.</param>
    public static string Write(IPAddress shared, int bits, string card, int id, int[] ports)
    {
        string name = $"storage_{id}";
        string loopback = shared.AddressFamily == AddressFamily.InterNetworkV6 ? "::1" : "127.0.0.1";
        string listen = string.Join(" && ", ports.Select(port => $"</dev/tcp/{loopback}/{port}"));

        // A gateway that is reloaded keeps its clients' port open, and closes this one for a moment.
        string answer = string.Join(
            " && ",
            from port in ports
            select $"until exec <>/dev/tcp/127.0.0.1/{port + PortLayout.CheckAboveGateway}; do sleep 0.2; done"
                + $" && echo {shared} >&0 && grep -qx {AddressCheck.Fit}"
        );

        // A client whose request was acknowledged waits without sending, so it would not notice that the address has
        // moved. The kernel sends resets only from an address that it has, so the node has it for that moment.
        // Old sockets would also swallow the packets of a client that keeps its port, once the address is back.
        string sockets = $"state connected src [{shared}]";
        string reset =
            $"/bin/bash -c 'set -f; ss -Htn {sockets} | read || exit 0; "
            + $"ip address add {shared} dev lo valid_lft 2 preferred_lft 2; ss -KHtn {sockets}; "
            + $"ip address del {shared}/{8 * shared.GetAddressBytes().Length} dev lo'";
        return $$"""
            global_defs {
                vrrp_version 3
                vrrp_priority -20
                script_user root
                enable_script_security
            }
            vrrp_script {{name}}_listens {
                script "/bin/bash -c '{{listen}}'" # without its gateways, a node never has the address
                interval 1
                timeout 10
                fall 1
                rise 2
            }
            vrrp_script {{name}}_holds {
                script "/bin/bash -c 'ip -o address show dev {{card}} to {{shared}} | read'" # it wins after a partition
                interval 1
                timeout 10
                fall 1
                rise 8
                weight 10
                init_fail
            }
            vrrp_script {{name}}_gateways {
                script "/usr/bin/timeout 3 /bin/bash -c '{{answer}}'"
                interval 1
                timeout 10
                fall 1
                rise 5
                weight -50
            }
            vrrp_instance {{name}} {
                state BACKUP
                interface {{card}}
                virtual_router_id {{id}}
                priority 100
                advert_int 0.2
                higher_prio_send_advert true
                garp_master_delay 1
                garp_lower_prio_delay 1
                garp_master_refresh 5
                virtual_ipaddress { {{shared}}/{{bits}} }
                track_script {
                    {{name}}_listens
                    {{name}}_holds
                    {{name}}_gateways
                }
                notify_backup "{{reset}}"
                notify_fault "{{reset}}"
                notify_stop "{{reset}}"
            }
            """;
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
