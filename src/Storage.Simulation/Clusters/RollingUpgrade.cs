using Storage.Cluster;

namespace Storage.Simulation.Clusters;

/// <summary>
/// In a share of the runs the cluster was made by an older release. Each start of a daemon has the older build or the
/// new one, back and forth, until an operator has them all updated.
/// </summary>
internal sealed class RollingUpgrade
{
    private static readonly byte[] s_released = [FormatLevel.Receipts, FormatLevel.Gateways, FormatLevel.SickDisks];

    private readonly byte _older;
    private readonly int _draw;
    private bool _mayBeOlder = true;

    /// <param name="cluster">The run's identity, of which it is drawn: so nothing else that is drawn changes.</param>
    /// <param name="share">Share of runs, 0 to 1.</param>
    public RollingUpgrade(Guid cluster, double share)
    {
        var random = new Random(cluster.GetHashCode());
        Happens = random.NextDouble() < share;
        _draw = random.Next();
        _older = s_released[random.Next(s_released.Length)];
    }

    /// <summary>Whether this run has an upgrade.</summary>
    public bool Happens { get; }

    /// <summary>From now on daemons start with the new build.</summary>
    public void Update() => _mayBeOlder = false;

    /// <summary>The newest formats that a node's next life reads. The founders are all of the older build; clients may
    /// keep it for ever.</summary>
    public byte LevelOf(SimulatedNode node, bool isClient) =>
        Happens
        && (_mayBeOlder || isClient)
        && (node.Starts <= 1 || new Random(_draw ^ (node.Starts * 7919)).Next(2) == 0)
            ? _older
            : FormatLevel.Newest;
}
