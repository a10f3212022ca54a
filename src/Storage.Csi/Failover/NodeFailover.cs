namespace Storage.Csi.Failover;

/// <summary>
/// The steps that free the volumes of one node. All state is in Kubernetes and in the volumes' headers, and every step
/// may be repeated. So another process can go on after any step, or work on the same node at the same time.
/// <code>
/// watch     the node's maps, until one shows a sign of life or all count as dead
/// mark      the pods that are to leave, on the node; this fails if the node has changed, as by returning
/// fence     their volumes; each fence fails if the map has shown a sign of life since, or was spared
/// delete    the pods, without waiting for the kubelet
/// release   the volumes from the node's status.volumesInUse, and remove the mark
/// delete    the VolumeAttachments
/// </code>
/// The data never depend on this order: the next node's attach is refused while this node's attachment stands, and that
/// ends only with a fence.
/// </summary>
internal sealed class NodeFailover(KubernetesApi api, IVolumeFence fence, FailoverRecorder recorder, TimeProvider time)
{
    private const int MostConflicts = 5;
    private static readonly TimeSpan s_volumeLimit = TimeSpan.FromMinutes(1);

    /// <summary>Frees what can be freed, if the node's maps are silent.</summary>
    /// <param name="seen">The node, which is Unknown.</param>
    /// <param name="mayFree">Judges the node again after its maps were watched.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>False if it should be tried again soon.</returns>
    public async Task<bool> FreeAsync(
        KubernetesNode seen,
        Func<KubernetesNode, bool> mayFree,
        CancellationToken cancellation
    )
    {
        string name = seen.Id.Name;
        Dictionary<string, KubernetesAttachment?> attachments = [];
        foreach (string volume in seen.Volumes)
        {
            attachments[volume] = await api.FindAttachmentAsync(volume, name, cancellation);
        }

        Dictionary<string, FenceIfSilent?> silent = await ForEachAsync("watch", seen.Volumes, WatchAsync, cancellation);
        if (silent.ContainsValue(null))
        {
            await recorder.SkippedAsync(seen.Id, "the node still uses its volumes", cancellation);
            await RestartPodsAsync(seen, cancellation);
            return false;
        }

        List<KubernetesPod> pods = await api.ListPodsAsync(name, cancellation);
        if (
            await api.FindNodeAsync(name, cancellation) is not { } node
            || !node.IsInOutageOf(seen)
            || !mayFree(node)
            || node.Volumes.Except(seen.Volumes).Any()
        )
        {
            return false;
        }

        string[] shares = [.. silent.Where(one => one.Value == VolumeFence.OfShare).Select(one => one.Key)];
        var plan = EvictionPlan.Of(pods, node.Volumes, silent.Keys, shares);
        if (
            plan.Volumes.Count > 0
            && !await api.TryUpdateNodeAsync(node, node.MarkedPods.Union(UidsOf(plan.Pods)), [], cancellation)
        )
        {
            return false;
        }

        Dictionary<string, bool> outcomes = await ForEachAsync("fence", plan.Volumes, FenceAsync, cancellation);
        string[] fenced = [.. plan.Volumes.Where(volume => outcomes.GetValueOrDefault(volume))];
        (List<ObjectReference> deleted, _) = await DeleteAsync(plan.PodsBehind(fenced), isForced: true, cancellation);
        int released = await ReleaseAsync(node, fenced, attachments, cancellation);
        await RecordAsync(node.Id, fenced, deleted, plan, cancellation);
        return released == plan.Volumes.Count && silent.Count == seen.Volumes.Count;

        // The driver's name of a node may differ from the one that Kubernetes has.
        string NameOn(string volume) => NodeId.NameOf(attachments[volume]?.NodeId ?? "") ?? name;

        Task<FenceIfSilent?> WatchAsync(string volume, CancellationToken token) =>
            fence.WatchAsync(volume, NameOn(volume), token);

        Task<bool> FenceAsync(string volume, CancellationToken token) => silent[volume]!(token);
    }

    /// <summary>Ends the failover of a node that lives after all. A fenced disk fails for good, so the marked pods are
    /// deleted in the usual way, and their replacements map their volumes anew.</summary>
    /// <returns>False if it should be tried again soon.</returns>
    public async Task<bool> RestartPodsAsync(KubernetesNode node, CancellationToken cancellation)
    {
        if (node.MarkedPods.Count == 0)
        {
            return true;
        }

        List<KubernetesPod> pods = await api.ListPodsAsync(node.Id.Name, cancellation);
        List<KubernetesPod> marked = pods.FindAll(pod => node.MarkedPods.Contains(pod.Id.Uid));

        // The controller that has set the mark may be paused just before its fence. If it went on after the pods were
        // replaced and the mark was removed, it would fence the new pods, and nobody would restart those.
        string[] volumes = [.. node.Volumes.Union(marked.SelectMany(pod => pod.Volumes))];
        Dictionary<string, bool> spared = await ForEachAsync("spare", volumes, SpareAsync, cancellation);
        (List<ObjectReference> deleted, List<string> refused) = await DeleteAsync(
            marked.Where(pod => pod.Volumes.All(spared.ContainsKey)),
            isForced: false,
            cancellation
        );
        foreach (ObjectReference pod in deleted)
        {
            string message = $"The pod was deleted, because node {node.Id.Name} returned while it was being fenced.";
            await recorder.DeletedAsync(pod, message, cancellation);
        }

        List<string> left =
            spared.Count == volumes.Length ? refused : [.. node.MarkedPods.Except(deleted.Select(pod => pod.Uid))];
        return await api.TryUpdateNodeAsync(node, left, [], cancellation) && left.Count == 0;

        async Task<bool> SpareAsync(string volume, CancellationToken token)
        {
            await fence.SpareAsync(volume, token);
            return true;
        }
    }

    private static IEnumerable<string> UidsOf(IEnumerable<KubernetesPod> pods) => pods.Select(pod => pod.Id.Uid);

    // Works on all volumes at once. One that fails is left out of the result, and holds up only its own pods.
    private async Task<Dictionary<string, T>> ForEachAsync<T>(
        string verb,
        IEnumerable<string> volumes,
        Func<string, CancellationToken, Task<T>> step,
        CancellationToken cancellation
    )
    {
        using var limit = new CancellationTokenSource(s_volumeLimit, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, limit.Token);
        KeyValuePair<string, T>?[] all = await Task.WhenAll(volumes.Select(TryAsync));
        return all.OfType<KeyValuePair<string, T>>().ToDictionary();

        async Task<KeyValuePair<string, T>?> TryAsync(string volume)
        {
            try
            {
                return KeyValuePair.Create(volume, await step(volume, either.Token));
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                recorder.Failed($"{verb} volume {volume}", e);
                return null;
            }
        }
    }

    // A tenant's admission policy may refuse the deletion of its pod, which must not keep the others.
    private async Task<(List<ObjectReference> Deleted, List<string> RefusedUids)> DeleteAsync(
        IEnumerable<KubernetesPod> pods,
        bool isForced,
        CancellationToken cancellation
    )
    {
        List<ObjectReference> deleted = [];
        List<string> refused = [];
        foreach (KubernetesPod pod in pods)
        {
            try
            {
                if (await api.DeleteAsync(pod.Id, isForced, cancellation))
                {
                    deleted.Add(pod.Id);
                }
            }
            catch (HttpRequestException e) when (e.StatusCode is not null)
            {
                recorder.Failed($"delete {pod.Id}", e);
                refused.Add(pod.Id.Uid);
            }
        }

        return (deleted, refused);
    }

    // Kubernetes detaches a volume once no pod of the node wants it and the node's status does not list it as in use.
    // A dead kubelet never takes it off that list. Deleting the VolumeAttachment alone is noticed only at a check that
    // runs once a minute, and is undone while a pod wants the volume.
    private async Task<int> ReleaseAsync(
        KubernetesNode dead,
        string[] fenced,
        Dictionary<string, KubernetesAttachment?> attachments,
        CancellationToken cancellation
    )
    {
        if (fenced.Length == 0 && dead.MarkedPods.Count == 0)
        {
            return 0;
        }

        List<KubernetesPod> left = await api.ListPodsAsync(dead.Id.Name, cancellation);
        string[] free = [.. fenced.Except(left.SelectMany(pod => pod.Volumes))];
        for (int conflicts = 0; conflicts < MostConflicts; conflicts++)
        {
            // A node that has returned unmounts and reports by itself.
            if (await api.FindNodeAsync(dead.Id.Name, cancellation) is not { } node || !node.IsInOutageOf(dead))
            {
                break;
            }

            if (await api.TryUpdateNodeAsync(node, node.MarkedPods.Intersect(UidsOf(left)), free, cancellation))
            {
                foreach (KubernetesAttachment one in free.Select(id => attachments[id]).OfType<KubernetesAttachment>())
                {
                    await api.DeleteAsync(one.Id, isForced: false, cancellation);
                }

                return free.Length;
            }
        }

        return 0;
    }

    private async Task RecordAsync(
        ObjectReference node,
        string[] fenced,
        List<ObjectReference> deleted,
        EvictionPlan plan,
        CancellationToken cancellation
    )
    {
        if (fenced.Length > 0)
        {
            await recorder.FencedAsync(node, fenced, cancellation);
        }

        foreach (ObjectReference pod in deleted)
        {
            string message =
                $"The pod was deleted by force, after its volumes were fenced on the dead node {node.Name}.";
            await recorder.DeletedAsync(pod, message, cancellation);
        }

        foreach ((ObjectReference pod, string reason) in plan.Staying)
        {
            await recorder.SkippedAsync(pod, reason, cancellation);
        }
    }
}
