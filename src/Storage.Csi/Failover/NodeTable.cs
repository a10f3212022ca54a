namespace Storage.Csi.Failover;

/// <summary>What is to be done about a node.</summary>
internal enum NodeVerdict
{
    /// <summary>Nothing, at least not yet.</summary>
    Leave,

    /// <summary>Nothing, because most nodes seem dead. The fault is then more likely in the control plane or in the
    /// network, and the pods would have nowhere to go.</summary>
    Hold,

    /// <summary>Watch its maps, and free its volumes if they are silent.</summary>
    Examine,

    /// <summary>It has returned during a failover, so its marked pods may have lost their disks.</summary>
    RestartPods,
}

/// <summary>Knows the nodes of Kubernetes, and decides which of them need work. It does no I/O and reads no clock: each
/// <c>now</c> is a monotonic time of the caller. Usable on any thread.</summary>
/// <param name="after">How long a node must have been Unknown before it loses its volumes.</param>
internal sealed class NodeTable(TimeSpan after)
{
    private readonly Lock _lock = new();
    private Dictionary<string, (KubernetesNode Node, TimeSpan Since)> _nodes = [];

    /// <summary>How many nodes are Unknown.</summary>
    public int UnknownCount { get; private set; }

    /// <summary>More than half of the nodes are Unknown.</summary>
    public bool IsHolding { get; private set; }

    /// <summary>Takes note of nodes.</summary>
    /// <param name="changes">What the API server has said.</param>
    /// <param name="now">An outage counts from the time when it is first seen here. So neither a wrong clock nor a
    /// restart of this process shortens the wait.</param>
    public void Apply(NodeChanges changes, TimeSpan now)
    {
        lock (_lock)
        {
            Dictionary<string, (KubernetesNode Node, TimeSpan Since)> before = _nodes;
            _nodes = changes.IsComplete ? [] : before;
            foreach ((KubernetesNode node, bool isDeleted) in changes.Nodes)
            {
                bool goesOn = before.TryGetValue(node.Id.Name, out var known) && node.IsInOutageOf(known.Node);
                _nodes[node.Id.Name] = (node, goesOn ? known.Since : now);
                if (isDeleted)
                {
                    _nodes.Remove(node.Id.Name);
                }
            }

            UnknownCount = _nodes.Values.Count(entry => entry.Node.UnknownSince is not null);
            IsHolding = UnknownCount * 2 > _nodes.Count;
        }
    }

    /// <summary>The nodes whose verdict is not <see cref="NodeVerdict.Leave"/>. Those that have died last come
    /// first, because the others may have nothing left but pods that stay.</summary>
    public List<(KubernetesNode Node, NodeVerdict Verdict)> JudgeAll(TimeSpan now)
    {
        lock (_lock)
        {
            return
            [
                .. from entry in _nodes.Values
                let verdict = Judge(entry.Node, now - entry.Since)
                where verdict != NodeVerdict.Leave
                orderby entry.Since descending
                select (entry.Node, verdict),
            ];
        }
    }

    /// <summary>Whether a node that was examined may still lose its volumes, as it is now.</summary>
    public bool MayFree(KubernetesNode node, TimeSpan now)
    {
        lock (_lock)
        {
            return _nodes.TryGetValue(node.Id.Name, out var known)
                && node.IsInOutageOf(known.Node)
                && Judge(node, now - known.Since) == NodeVerdict.Examine;
        }
    }

    private NodeVerdict Judge(KubernetesNode node, TimeSpan unknownFor) =>
        node switch
        {
            { UnknownSince: null } => node.MarkedPods.Count > 0 ? NodeVerdict.RestartPods : NodeVerdict.Leave,
            { IsExempt: true } or { Volumes: [], MarkedPods: [] } => NodeVerdict.Leave,

            // The examination fills the last part of the wait.
            _ when unknownFor < after - VolumeFence.Silence => NodeVerdict.Leave,
            _ => IsHolding ? NodeVerdict.Hold : NodeVerdict.Examine,
        };
}

/// <summary>News about nodes, in the order in which they happened.</summary>
/// <param name="Nodes">The nodes as they are now, or as they were when they were deleted.</param>
/// <param name="IsComplete">There are no other nodes.</param>
/// <param name="Version">The resource version from which the next news follow.</param>
internal sealed record NodeChanges(
    IReadOnlyList<(KubernetesNode Node, bool IsDeleted)> Nodes,
    bool IsComplete,
    string Version
);
