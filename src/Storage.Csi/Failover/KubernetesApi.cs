using System.Globalization;
using System.Net;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;

namespace Storage.Csi.Failover;

/// <summary>The objects of Kubernetes that a failover reads and changes. No call lists the pods, claims or attachments
/// of the whole cluster.</summary>
/// <param name="connection">The API server.</param>
/// <param name="driver">The driver's name.</param>
internal sealed class KubernetesApi(KubernetesConnection connection, string driver)
{
    private const string Nodes = "/api/v1/nodes";
    private const string Attachments = "/apis/storage.k8s.io/v1/volumeattachments";
    private const int WatchSeconds = 2;
    private const int LongestName = 253;
    private const int MostClaimsOfPod = 256;

    // The sources of a pod's volumes that hold nothing which a pod on another node could share. An inline CSI volume
    // lives and ends with its pod.
    private static readonly string[] s_localSources =
    [
        "configMap",
        "csi",
        "downwardAPI",
        "emptyDir",
        "hostPath",
        "image",
        "projected",
        "secret",
    ];

    private readonly string _volumePrefix = $"kubernetes.io/csi/{driver}^";
    private readonly string _exemption = $"{driver.ToLowerInvariant()}/failover";
    private readonly string _mark = $"{driver.ToLowerInvariant()}/failover-pods";

    /// <summary>Collects the changes of nodes for two seconds, or lists all nodes if that is not possible.</summary>
    /// <param name="version">That of the last news; null at first.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task<NodeChanges> FollowNodesAsync(string? version, CancellationToken cancellation)
    {
        if (version is not null && await WatchNodesAsync(version, cancellation) is { } changes)
        {
            return changes;
        }

        List<(KubernetesNode, bool)> nodes = [];
        version = await connection.ListAsync($"{Nodes}?", node => nodes.Add((NodeOf(node), false)), cancellation);
        return new NodeChanges(nodes, IsComplete: true, version);
    }

    /// <summary>Reads a node; null if there is none.</summary>
    public async Task<KubernetesNode?> FindNodeAsync(string name, CancellationToken cancellation) =>
        await connection.FindAsync($"{Nodes}/{Escape(name)}", cancellation) is { } node ? NodeOf(node) : null;

    /// <summary>Changes a node, unless somebody has since it was read.</summary>
    /// <param name="node">The node, as it was read.</param>
    /// <param name="markedPods">Its new <see cref="KubernetesNode.MarkedPods"/>.</param>
    /// <param name="released">The volumes that no longer count as in use there.</param>
    /// <param name="cancellation">Gives up.</param>
    public Task<bool> TryUpdateNodeAsync(
        KubernetesNode node,
        IEnumerable<string> markedPods,
        IEnumerable<string> released,
        CancellationToken cancellation
    )
    {
        IEnumerable<string> inUse = node.VolumesInUse.Except(released.Select(volume => _volumePrefix + volume));
        var patch = new JsonObject
        {
            ["metadata"] = new JsonObject
            {
                ["resourceVersion"] = node.Version,
                ["annotations"] = new JsonObject
                {
                    [_mark] = string.Join(',', markedPods) is [_, ..] uids ? uids : null,
                },
            },
            ["status"] = new JsonObject { ["volumesInUse"] = new JsonArray([.. inUse.Select(name => (JsonNode)name)]) },
        };
        return connection.TryAsync(HttpMethod.Patch, $"{Nodes}/{Escape(node.Id.Name)}/status", patch, cancellation);
    }

    /// <summary>Lists a node's pods that have not finished, and follows their claims to the volumes.</summary>
    public async Task<List<KubernetesPod>> ListPodsAsync(string node, CancellationToken cancellation)
    {
        List<JsonNode> items = [];
        await connection.ListAsync(
            $"/api/v1/pods?fieldSelector=spec.nodeName%3D{Escape(node)}&",
            items.Add,
            cancellation
        );
        List<KubernetesPod> pods = [];
        foreach (JsonNode item in items.Where(pod => pod["status"]?["phase"].Text() is not ("Succeeded" or "Failed")))
        {
            pods.Add(await PodOfAsync(item, cancellation));
        }

        return pods;
    }

    /// <summary>Reads the attachment of a volume to a node, whose name Kubernetes derives from them; null if there is
    /// none.</summary>
    public async Task<KubernetesAttachment?> FindAttachmentAsync(
        string volume,
        string node,
        CancellationToken cancellation
    )
    {
        string hash = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(volume + driver + node)));
        return await connection.FindAsync($"{Attachments}/csi-{hash}", cancellation) is { } found
            ? new(ReferenceOf("VolumeAttachment", found), AnnotationOf(found, "csi.alpha.kubernetes.io/node-id"))
            : null;
    }

    /// <summary>Deletes a pod or an attachment, and never a later one of the same name.</summary>
    /// <param name="id">The object.</param>
    /// <param name="isForced">A pod goes without waiting for its kubelet.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>False if it was gone.</returns>
    public Task<bool> DeleteAsync(ObjectReference id, bool isForced, CancellationToken cancellation)
    {
        var options = new JsonObject
        {
            ["preconditions"] = new JsonObject { ["uid"] = id.Uid },
            ["gracePeriodSeconds"] = isForced ? 0 : null,
        };
        string list = id.Kind == "Pod" ? $"{NamespaceOf(id.Namespace)}/pods" : Attachments;
        return connection.TryAsync(HttpMethod.Delete, $"{list}/{Escape(id.Name)}", options, cancellation);
    }

    /// <summary>Adds a warning to what <c>kubectl describe</c> shows of a node or a pod.</summary>
    public Task PostEventAsync(
        ObjectReference about,
        string reason,
        string message,
        DateTimeOffset now,
        CancellationToken cancellation
    )
    {
        string time = now.UtcDateTime.ToString("s", CultureInfo.InvariantCulture) + "Z";
        var warning = new JsonObject
        {
            ["metadata"] = new JsonObject { ["generateName"] = "storage-failover-" },
            ["involvedObject"] = new JsonObject
            {
                ["apiVersion"] = "v1",
                ["kind"] = about.Kind,
                ["namespace"] = about.Namespace,
                ["name"] = about.Name,
                ["uid"] = about.Uid,
            },
            ["type"] = "Warning",
            ["reason"] = reason,
            ["message"] = message,
            ["source"] = new JsonObject { ["component"] = driver },
            ["count"] = 1,
            ["firstTimestamp"] = time,
            ["lastTimestamp"] = time,
        };
        string events = $"{NamespaceOf(about.Namespace is "" ? "default" : about.Namespace)}/events";
        return connection.SendAsync(HttpMethod.Post, events, warning, cancellation);
    }

    private static string Escape(string name) => Uri.EscapeDataString(name);

    // Kubernetes does not check the names by which a tenant's pod or claim refers to other objects. A request for one
    // such as "a/b" is refused, and would hold up the whole node.
    private static bool CanExist(string name) =>
        name is [not '.', ..]
        && name.Length <= LongestName
        && name.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '.');

    private static string NamespaceOf(string name) => $"/api/v1/namespaces/{Escape(name)}";

    private static string? AnnotationOf(JsonNode item, string key) => (string?)item["metadata"]?["annotations"]?[key];

    private static ObjectReference ReferenceOf(string kind, JsonNode item) =>
        item["metadata"] is { } metadata && metadata["uid"].Text() is [_, ..] uid
            ? new(kind, metadata["namespace"].Text(), metadata["name"].Text(), uid)
            : throw new HttpRequestException($"Kubernetes has sent a {kind} without a UID");

    private bool IsExempt(JsonNode item) =>
        string.Equals(AnnotationOf(item, _exemption), "false", StringComparison.OrdinalIgnoreCase);

    // Null if the server no longer knows what has happened since that version.
    private async Task<NodeChanges?> WatchNodesAsync(string version, CancellationToken cancellation)
    {
        string query =
            $"watch=1&allowWatchBookmarks=true&timeoutSeconds={WatchSeconds}&resourceVersion={Escape(version)}";
        string lines;
        try
        {
            lines = await connection.SendAsync(HttpMethod.Get, $"{Nodes}?{query}", null, cancellation);
        }
        catch (HttpRequestException e) when (e.StatusCode == HttpStatusCode.Gone)
        {
            return null;
        }

        List<(KubernetesNode, bool)> nodes = [];
        foreach (string line in lines.Split('\n', StringSplitOptions.RemoveEmptyEntries))
        {
            JsonNode? change = JsonNode.Parse(line);
            string type = (change?["type"]).Text();
            if (type == "ERROR" || change?["object"] is not { } item)
            {
                return null;
            }

            version = (item["metadata"]?["resourceVersion"]).Text();
            if (type != "BOOKMARK")
            {
                nodes.Add((NodeOf(item), type == "DELETED"));
            }
        }

        return new NodeChanges(nodes, IsComplete: false, version);
    }

    private KubernetesNode NodeOf(JsonNode item)
    {
        JsonNode? status = item["status"];
        JsonNode? ready = (status?["conditions"]).Items().FirstOrDefault(one => one["type"].Text() == "Ready");
        string[] inUse = [.. (status?["volumesInUse"]).Items().Select(name => name.Text())];
        return new KubernetesNode(
            ReferenceOf("Node", item),
            item["metadata"]!["resourceVersion"].Text(),
            ready?["status"].Text() == "Unknown" ? ready["lastTransitionTime"].Text() : null
        )
        {
            IsExempt = IsExempt(item),
            VolumesInUse = inUse,
            Volumes =
            [
                .. inUse
                    .Union((status?["volumesAttached"]).Items().Select(volume => volume["name"].Text()))
                    .Where(name => name.StartsWith(_volumePrefix, StringComparison.Ordinal))
                    .Select(name => name[_volumePrefix.Length..]),
            ],
            MarkedPods = AnnotationOf(item, _mark)?.Split(',') ?? [],
        };
    }

    private async Task<KubernetesPod> PodOfAsync(JsonNode item, CancellationToken cancellation)
    {
        ObjectReference id = ReferenceOf("Pod", item);
        List<string> volumes = [];
        string? foreign = null;
        int claims = 0;
        foreach (JsonNode source in (item["spec"]?["volumes"]).Items())
        {
            string name = source["name"].Text();
            string? claim = source["ephemeral"] is null
                ? (string?)source["persistentVolumeClaim"]?["claimName"]
                : $"{id.Name}-{name}";
            if (
                claim is not null
                && CanExist(claim)
                && ++claims <= MostClaimsOfPod
                && await FindVolumeAsync(id.Namespace, claim, cancellation) is { } volume
            )
            {
                volumes.Add(volume);
            }
            else if (!s_localSources.Any(kind => source[kind] is not null))
            {
                foreign ??= name;
            }
        }

        JsonNode metadata = item["metadata"]!;
        JsonNode? controller = metadata["ownerReferences"]
            .Items()
            .FirstOrDefault(one => (bool?)one["controller"] == true);
        return new KubernetesPod(id, controller?["kind"].Text(), volumes)
        {
            IsExempt = IsExempt(item),
            AwaitsFinalizers = (long?)metadata["deletionGracePeriodSeconds"] == 0,
            ForeignVolume = foreign,
        };
    }

    // The id of a claim's volume; null if the claim is not bound to a volume of this driver. A claim that is not
    // bound may name any volume, also that of another tenant.
    private async Task<string?> FindVolumeAsync(string inside, string claim, CancellationToken cancellation)
    {
        string path = $"{NamespaceOf(inside)}/persistentvolumeclaims/{Escape(claim)}";
        return
            await connection.FindAsync(path, cancellation) is { } found
            && found["status"]?["phase"].Text() == "Bound"
            && found["spec"]?["volumeName"].Text() is [_, ..] name
            && (await connection.FindAsync($"/api/v1/persistentvolumes/{Escape(name)}", cancellation))?["spec"]?["csi"]
                is { } source
            && source["driver"].Text() == driver
            ? source["volumeHandle"].Text()
            : null;
    }
}
