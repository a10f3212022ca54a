using System.Net;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Machine;
using Storage.Monitor.Core;

namespace Storage.Nodes;

/// <summary>The options of a command that sets up a node; null or empty for those that were not given.</summary>
public sealed record NodeRequest(
    string Folder,
    string? Address,
    string? Bind,
    string? Name,
    int? PortBase,
    string[] Names,
    string[] Location,
    bool FaultInjection
)
{
    private const long LeastRoom = 512L << 20;

    /// <summary>The node as it is to be: what is not said stays as it was, or has its default.</summary>
    /// <param name="usualAddress">Finds the address if none is said.</param>
    /// <exception cref="OperatorException">It cannot be so.</exception>
    internal NodeFile Plan(Func<string> usualAddress)
    {
        NodeFile? known = NodeFile.TryRead(Folder);
        string address = NodeNetwork.Resolve(Address ?? known?.Address ?? usualAddress()).ToString();
        string bind = Bind ?? (address == known?.Address ? known.Bind : address);
        if (!IPAddress.TryParse(bind, out IPAddress? own) || !NodeNetwork.IsHere(own))
        {
            throw new OperatorException(
                $"{bind} is no address of this machine ('ip address' lists them). Give another one with "
                    + "--address; behind NAT, give the outer one there and the inner one with --bind."
            );
        }

        var node = new NodeFile(
            Name ?? known?.Name ?? Environment.MachineName,
            address,
            own.ToString(),
            PortBase ?? known?.PortBase ?? PortLayout.DefaultPortBase,
            [
                .. (Names.Length > 0 ? Names : known?.Names ?? []).Union(
                    Address is null || IPAddress.TryParse(Address, out _) ? [] : [Address]
                ),
            ],
            Location.Length > 0 || known is null ? ParseLocation() : known.Location,
            known?.HasJoined ?? false
        );
        Check(node, known);
        return node;
    }

    private void Check(NodeFile node, NodeFile? known)
    {
        if (!Entity.IsName(node.Name) || !Entity.IsName(Entity.NodePrefix + node.Name))
        {
            throw new OperatorException(
                $"'{node.Name}' is no name of a node: 1 to 59 of A-Z a-z 0-9 . - _; give one with --name."
            );
        }

        if (
            known is not null
            && (
                node.Name != known.Name
                || (known.HasJoined && (node.PortBase != known.PortBase || node.Location.Except(known.Location).Any()))
            )
        )
        {
            throw new OperatorException(
                $"this machine is the node {known.Name} already, whose name, ports and location stay; 'storage "
                    + "crush move' gives it another place."
            );
        }

        if (node.PortBase is < 1024 or > 65000)
        {
            throw new OperatorException($"--port-base {node.PortBase}: 1024 to 65000 are possible.");
        }

        // Wrong buckets would show only when the first disk is added.
        _ = CrushPlan
            .Initial()
            .WithDevice(
                0,
                "osd.0",
                1,
                null,
                [.. Osds.NodeOsds.LocationOf(node).Select(pair => (pair.Key, pair.Value))]
            );
        Directory.CreateDirectory(Folder);
        if (FolderSpace.Left(Folder) is < LeastRoom and var left)
        {
            throw new OperatorException(
                $"the file system of {Folder} has {Amount.Bytes(left)} left; a node needs at least "
                    + $"{Amount.Bytes(LeastRoom)} there, for the map and the logs."
            );
        }
    }

    private Dictionary<string, string> ParseLocation()
    {
        var location = new Dictionary<string, string>();
        foreach (
            string pair in Location.SelectMany(text => text.Split([',', ' '], StringSplitOptions.RemoveEmptyEntries))
        )
        {
            if (pair.Split('=') is not [not "host" and var type, var name] || !location.TryAdd(type, name))
            {
                throw new OperatorException(
                    $"--location {pair}: write TYPE=NAME once for each type above the host, as in rack=r1."
                );
            }
        }

        return location;
    }
}
