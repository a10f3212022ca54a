using System.Net;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using static Storage.Monitor.Admin.IdentityRequests;
using MonitorInfo = Storage.Cluster.MonitorInfo;

namespace Storage.Monitor.Admin;

/// <summary>The admin method that gives nodes and their monitors other IP addresses. OSDs and gateways tell theirs
/// when they start.</summary>
/// <param name="leader">Drafts the change.</param>
/// <param name="findReached">Gives the address at which a monitor answers now; null if it does not.</param>
internal sealed class ReaddressVerb(MapLeader leader, Func<MonitorInfo, NodeAddress?> findReached)
{
    public void AddTo(AdminVerbs verbs) =>
        verbs.Change<NodesReaddressRequest>("NodesReaddress", (request, reply) =>
            leader.Change((draft, _) => Draft(draft, request), reply)
        );

    private Verdict Draft(MapDraft draft, NodesReaddressRequest request)
    {
        ClusterSecurity security = draft.Security;
        foreach ((string name, string address) in request.Addresses.OrderBy(one => one.Key, StringComparer.Ordinal))
        {
            if (
                !IPAddress.TryParse(address, out IPAddress? ip)
                || ip.Equals(IPAddress.Any)
                || ip.Equals(IPAddress.IPv6Any)
            )
            {
                throw Invalid($"'{address}' is no IP address that other nodes can connect to");
            }

            if (security.Entities.GetValueOrDefault(Entity.NodePrefix + name) is not { Rights.IsNode: true } node)
            {
                throw new RefusedException(RefusalReason.NotFound, $"there is no node '{name}'");
            }

            if (node.Addresses[0] != address)
            {
                string[] all = [.. node.Addresses.Skip(1).Prepend(address).Distinct()];
                security = draft.Readdress(security, [node, .. security.DaemonsOf(node.Name)], all);
            }
        }

        MonitorInfo[] monitors = [.. draft.Monitors.Select(monitor => Move(monitor, request))];
        if (monitors.CountBy(monitor => monitor.Address).FirstOrDefault(one => one.Value > 1) is { Value: > 1 } twice)
        {
            throw Invalid($"two monitors would have the address {twice.Key}");
        }

        if (security == draft.Security && monitors.SequenceEqual(draft.Monitors))
        {
            return Verdict.NoChange;
        }

        draft.Security = security;
        draft.SetMonitors(monitors);
        IEnumerable<string> moves = request.Addresses.Select(one => $"{one.Key} at {one.Value}");
        draft.Log(
            EventLevel.Info,
            draft.Author,
            $"nodes have new addresses: {string.Join(", ", moves.Order(StringComparer.Ordinal))}"
        );
        return Verdict.Drafted;
    }

    // A typing error must not cut off a monitor that the quorum has.
    private MonitorInfo Move(MonitorInfo monitor, NodesReaddressRequest request)
    {
        if (!request.Addresses.TryGetValue(monitor.Name, out string? address) || address == monitor.Address.Host)
        {
            return monitor;
        }

        return findReached(monitor) is { } reached && reached.Host != address
            ? throw new RefusedException(
                RefusalReason.NotAllowedNow,
                $"mon.{monitor.Name} runs at {reached}, not at {address}. Give all nodes the same addresses, while "
                    + "their daemons are stopped ('storage cluster shutdown')"
            )
            : monitor with
            {
                Address = monitor.Address with { Host = address },
                AdminAddress = monitor.AdminAddress with { Host = address },
            };
    }
}
