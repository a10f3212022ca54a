using Storage.Coding;
using Storage.Hosting.Configuration;

namespace Storage.Faults;

/// <summary>Cuts between the hosts of a rehearsal: their kernels drop real packets, by rules of nftables that end by
/// themselves.</summary>
internal sealed class HostCuts(ClusterFile cluster)
{
    private readonly RehearsalHost[] _hosts = RehearsalHost.Of(cluster.Folder);

    /// <summary>Names of the hosts that a name stands for, a host's or a rack's; none if it is neither.</summary>
    public string[] Find(string name) =>
        [
            .. _hosts
                .Where(host => host.Name == name || host.Node.Location.Values.Contains(name))
                .Select(host => host.Name),
        ];

    public void Cut(string id, FaultRequest request)
    {
        if (request.Peers.Any(peer => Find(peer).Length == 0))
        {
            throw new OperatorException("hosts and racks can be cut from hosts and racks, not from daemons.");
        }

        RehearsalHost[] one = [.. _hosts.Where(host => request.Targets.Contains(host.Name))];
        RehearsalHost[] other =
        [
            .. _hosts.Except(one).Where(host => request.Peers.Count == 0 || request.Peers.Contains(host.Name)),
        ];
        if (other.Length == 0)
        {
            throw new OperatorException("no host is left on the other side.");
        }

        string which = request.Defect switch
        {
            null => "",
            { DropsLargeFrames: true } => "meta length > 1400 ",
            { LossPercent: var loss } => $"numgen random mod 100 < {loss} ",
        };
        Deafen(other, one);
        Deafen(request.OneWay ? [] : one, other);

        // Where they arrive: a sender that dropped them would be told so.
        void Deafen(RehearsalHost[] hearers, RehearsalHost[] speakers)
        {
            (string type, string protocol) = speakers[0].Node.Address.Contains(':')
                ? ("ipv6_addr", "ip6")
                : ("ipv4_addr", "ip");
            string sources = string.Join(
                ", ",
                speakers.Select(host => $"{host.Node.Address} timeout {(long)request.Duration.TotalMilliseconds}ms")
            );
            string rules = $$"""
                table inet {{id}} {
                    set cut { type {{type}}; flags timeout; elements = { {{sources}} }; }
                    chain arriving { type filter hook input priority 0; {{protocol}} saddr @cut {{which}}drop; }
                }
                """;
            Array.ForEach(hearers, host => host.Run("nft", rules));
        }
    }

    public void Heal(string id) =>
        Array.ForEach(_hosts, host => host.Run("nft", $"add table inet {id}; delete table inet {id}"));
}
