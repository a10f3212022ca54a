using System.Net;
using System.Text.RegularExpressions;
using Storage.Block;

namespace Storage.Csi;

/// <summary>How a driver runs.</summary>
public sealed partial record CsiOptions
{
    /// <summary>The name by which storage classes choose the driver, unless it is given another.</summary>
    public const string DefaultDriverName = "csi.storage.cluster";

    /// <summary>The Unix socket at which it serves.</summary>
    public required string SocketPath { get; init; }

    /// <summary>The folder with the cluster's description and the driver's identity.</summary>
    public required string ClusterFolder { get; init; }

    /// <summary>It serves the controller, the group controller and the snapshots' metadata.</summary>
    public bool IsController { get; init; } = true;

    /// <summary>It serves the node.</summary>
    public bool IsNode { get; init; } = true;

    /// <summary>The servers of its maps are run by <c>storage mapper run</c>, and so outlive its container.</summary>
    public bool UsesExternalMapper { get; init; }

    /// <summary>The name to which volumes are attached for this machine.</summary>
    public string NodeName { get; init; } = Dns.GetHostName();

    /// <summary>The name by which storage classes choose it: up to 63 letters, digits, dots and hyphens.</summary>
    public string DriverName { get; init; } = DefaultDriverName;

    /// <summary>For a node, where it is. For a controller, what a node must have to reach the cluster.</summary>
    public IReadOnlyDictionary<string, string> Topology { get; init; } = new Dictionary<string, string>();

    /// <summary>The pool of classes that name none.</summary>
    public string Pool { get; init; } = VolumeName.DefaultPool;

    /// <summary>The namespace of classes that name neither a pool nor a namespace; null for none.</summary>
    public string? Namespace { get; init; }

    /// <summary>Where metrics are served by HTTP; null for nowhere.</summary>
    public IPEndPoint? MetricsListen { get; init; }

    /// <summary>How the controller frees the volumes of dead nodes; null if it leaves that to Kubernetes.</summary>
    public Failover.FailoverOptions? Failover { get; init; }

    /// <summary>Reads an endpoint such as <c>unix:///csi/csi.sock</c>.</summary>
    /// <returns>The socket's whole path.</returns>
    /// <exception cref="OperatorException">It names no Unix socket.</exception>
    public static string ParseEndpoint(string? endpoint) =>
        Endpoint().Match(endpoint ?? "") is { Success: true } match
            ? Path.GetFullPath(match.Groups["path"].Value)
            : throw new OperatorException(
                "name the driver's Unix socket with --endpoint unix://PATH or $CSI_ENDPOINT. The driver listens on "
                    + "no network, because its callers show no identity."
            );

    /// <summary>Reads segments of the form KEY=VALUE.</summary>
    /// <exception cref="OperatorException">One has another form, or a key is repeated.</exception>
    public static IReadOnlyDictionary<string, string> ParseTopology(IEnumerable<string> segments)
    {
        var topology = new SortedDictionary<string, string>(StringComparer.OrdinalIgnoreCase);
        foreach (string segment in segments)
        {
            if (
                segment.Split('=') is not [var key, var value]
                || !TopologyKey().IsMatch(key)
                || !Label().IsMatch(value)
                || !topology.TryAdd(key, value)
            )
            {
                throw new OperatorException(
                    $"--topology {segment}: write each key once, as in topology.kubernetes.io/region=north. Prefix, "
                        + "key and value have up to 63 letters, digits and '-_.', with a letter or digit at each end."
                );
            }
        }

        return topology;
    }

    /// <summary>Checks the names.</summary>
    /// <exception cref="OperatorException">One is not valid.</exception>
    public void Check()
    {
        if (!Label().IsMatch(DriverName) || DriverName.Contains('_', StringComparison.Ordinal))
        {
            throw new OperatorException(
                $"--driver-name {DriverName}: a driver's name has up to 63 letters, digits, dots and hyphens, with "
                    + "a letter or digit at each end."
            );
        }

        if (NodeId.NameOf(NodeId.Of(NodeName)) is null)
        {
            throw new OperatorException(
                $"--node-id {NodeName}: a node's name has 1 to {NodeId.LongestName} letters, digits and '._-'."
            );
        }

        if (Failover is not null && !IsController)
        {
            throw new OperatorException("--failover-after is an option of the controller, and not of --role node.");
        }

        if (!VolumeName.IsValidPart(Pool) || (Namespace is not null && !VolumeName.IsValidPart(Namespace)))
        {
            throw new OperatorException(
                $"--pool and --namespace take a name of 1 to {VolumeName.LongestPart} letters, digits and '._-'."
            );
        }
    }

    [GeneratedRegex(@"^(unix://|unix:|(?=/))(?<path>[^\0]+)\z")]
    private static partial Regex Endpoint();

    [GeneratedRegex(@"^[A-Za-z0-9]([-_.A-Za-z0-9]{0,61}[A-Za-z0-9])?\z")]
    private static partial Regex Label();

    [GeneratedRegex(@"^([a-z0-9]([-.a-z0-9]{0,61}[a-z0-9])?/)?[A-Za-z0-9]([-_.A-Za-z0-9]{0,61}[A-Za-z0-9])?\z")]
    private static partial Regex TopologyKey();
}
