namespace Storage.Csi.Failover;

/// <summary>Names one life of an object of Kubernetes. Another object may get its name, but never its UID.</summary>
/// <param name="Kind"><c>Node</c>, <c>Pod</c> or <c>VolumeAttachment</c>.</param>
/// <param name="Namespace">Empty for an object of the whole cluster.</param>
/// <param name="Name">Its name.</param>
/// <param name="Uid">Its UID.</param>
internal sealed record ObjectReference(string Kind, string Namespace, string Name, string Uid)
{
    public override string ToString() => Namespace.Length == 0 ? $"{Kind} {Name}" : $"{Kind} {Namespace}/{Name}";
}

/// <summary>What a failover needs to know of a node.</summary>
/// <param name="Id">Which node it is.</param>
/// <param name="Version">Its resource version.</param>
/// <param name="UnknownSince">When its condition Ready became Unknown, by a foreign clock; null if it is not Unknown.
/// The text only tells one outage from the next.</param>
internal sealed record KubernetesNode(ObjectReference Id, string Version, string? UnknownSince)
{
    /// <summary>An annotation exempts it from failover.</summary>
    public bool IsExempt { get; init; }

    /// <summary>The ids of this driver's volumes that are attached to it or in use there.</summary>
    public IReadOnlyList<string> Volumes { get; init; } = [];

    /// <summary><c>status.volumesInUse</c>, with the volumes of all drivers.</summary>
    public IReadOnlyList<string> VolumesInUse { get; init; } = [];

    /// <summary>The UIDs of the pods whose volumes an unfinished failover may have fenced.</summary>
    public IReadOnlyList<string> MarkedPods { get; init; } = [];

    /// <summary>Whether the node has been Unknown from an earlier reading until this one.</summary>
    public bool IsInOutageOf(KubernetesNode earlier) =>
        UnknownSince is not null && (Id, UnknownSince) == (earlier.Id, earlier.UnknownSince);
}

/// <summary>What a failover needs to know of a pod that has not finished.</summary>
/// <param name="Id">Which pod it is.</param>
/// <param name="Controller">The kind of its controller; null if it has none.</param>
/// <param name="Volumes">The ids of its volumes of this driver.</param>
internal sealed record KubernetesPod(ObjectReference Id, string? Controller, IReadOnlyList<string> Volumes)
{
    /// <summary>An annotation exempts it from failover.</summary>
    public bool IsExempt { get; init; }

    /// <summary>It was deleted without a grace period, and only its finalizers keep it.</summary>
    public bool AwaitsFinalizers { get; init; }

    /// <summary>The name of one of its volumes that outlives it and is not this driver's; null if there is none.
    /// </summary>
    public string? ForeignVolume { get; init; }
}

/// <summary>A VolumeAttachment.</summary>
/// <param name="Id">Which one it is.</param>
/// <param name="NodeId">The id with which the attacher has called the driver; null if it has not yet.</param>
internal sealed record KubernetesAttachment(ObjectReference Id, string? NodeId);
