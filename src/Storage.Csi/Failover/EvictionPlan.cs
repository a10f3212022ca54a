namespace Storage.Csi.Failover;

/// <summary>Decides which pods leave a dead node, and which volumes are fenced for that. It does no I/O.</summary>
/// <param name="Pods">The pods to delete.</param>
/// <param name="Volumes">The volumes to fence first. No pod that stays uses one of them.</param>
/// <param name="Staying">The pods with volumes of this driver that stay, and why.</param>
internal sealed record EvictionPlan(
    IReadOnlyList<KubernetesPod> Pods,
    IReadOnlyList<string> Volumes,
    IReadOnlyDictionary<ObjectReference, string> Staying
)
{
    /// <summary>Makes the plan.</summary>
    /// <param name="pods">The node's pods that have not finished.</param>
    /// <param name="volumes">The volumes that are attached to the node.</param>
    /// <param name="silent">Those whose maps are known to be silent.</param>
    /// <param name="shares">Those that are shares. Their pods stay, since they could go on writing.</param>
    public static EvictionPlan Of(
        IEnumerable<KubernetesPod> pods,
        IReadOnlyList<string> volumes,
        IReadOnlyCollection<string> silent,
        params string[] shares
    )
    {
        List<KubernetesPod> leaving = [.. pods.Where(pod => pod.Volumes.Any(volumes.Contains))];
        Dictionary<ObjectReference, string> staying = [];
        Dictionary<string, string> kept = volumes
            .Except(silent)
            .ToDictionary(volume => volume, volume => $"the storage cluster could not be asked about volume {volume}");
        foreach (string share in shares)
        {
            kept[share] = $"volume {share} is a share, from which a node cannot be fenced";
        }

        // A fence hits all pods of the node that use the volume. So a pod that stays keeps its volumes, and with them
        // the pods that share one, and then their other volumes.
        while (leaving.Find(pod => ReasonToStay(pod, kept) is not null) is { } pod)
        {
            staying[pod.Id] = ReasonToStay(pod, kept)!;
            leaving.Remove(pod);
            foreach (string volume in pod.Volumes)
            {
                kept.TryAdd(volume, $"it shares a volume with the pod {pod.Id.Name}, which stays");
            }
        }

        return new EvictionPlan(leaving, [.. volumes.Except(kept.Keys)], staying);
    }

    /// <summary>The pods that may be deleted when only some of the fences have succeeded.</summary>
    public IEnumerable<KubernetesPod> PodsBehind(IReadOnlyCollection<string> fenced) =>
        Pods.Where(pod => pod.Volumes.Intersect(Volumes).All(fenced.Contains));

    private static string? ReasonToStay(KubernetesPod pod, Dictionary<string, string> kept) =>
        pod switch
        {
            { IsExempt: true } => "an annotation exempts it",
            { Controller: null or "Node" } => "it has no controller that would replace it",
            { Controller: "DaemonSet" } => "it belongs to a DaemonSet",
            { ForeignVolume: { } name } => $"this driver cannot fence its volume '{name}'",
            { AwaitsFinalizers: true } => "it is deleted, and waits for its finalizers",
            _ => pod.Volumes.Select(kept.GetValueOrDefault).FirstOrDefault(reason => reason is not null),
        };
}
