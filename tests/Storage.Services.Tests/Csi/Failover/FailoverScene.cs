using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Csi.Failover;

namespace Storage.Csi.Tests.Failover;

/// <summary>Three nodes, of which <c>n1</c> is Unknown and has the pods; and a storage cluster that notes its fences.
/// </summary>
internal sealed class FailoverScene : IVolumeFence, IAsyncDisposable
{
    public const string Driver = "csi.test";
    public const string Pods = "/api/v1/namespaces/shop/pods/";
    public const string Attachments = "/apis/storage.k8s.io/v1/volumeattachments/";
    public const string ForeignVolume = "kubernetes.io/csi/other^x";

    private readonly KubernetesConnection _connection;
    private readonly Dictionary<string, string[]> _volumesOfPods = [];
    private readonly ConcurrentDictionary<string, int> _spared = [];

    private FailoverScene(FakeKubernetes kubernetes)
    {
        Kubernetes = kubernetes;
        _connection = new KubernetesConnection(kubernetes.Options);
        Api = new KubernetesApi(_connection, Driver);
        kubernetes.Before = request => Before(request);
        kubernetes.Deleted = NoteDeletion;
        Reset();
    }

    public FakeKubernetes Kubernetes { get; }

    public KubernetesApi Api { get; }

    /// <summary>As <see cref="FakeKubernetes.Before"/>, and also with <c>WATCH VOLUME</c>, <c>FENCE VOLUME</c> and
    /// <c>SPARE VOLUME</c>.</summary>
    public Func<string, int?> Before { get; set; } = _ => null;

    public HashSet<string> Alive { get; } = [];

    public ConcurrentDictionary<string, bool> Fenced { get; } = [];

    /// <summary>The pods that were deleted with a grace period, or by force before all their volumes were fenced.
    /// </summary>
    public ConcurrentQueue<string> OtherDeletions { get; } = [];

    public string[] PodNames => [.. Kubernetes.All(Pods).Select(pod => (string)pod["metadata"]!["name"]!)];

    /// <summary>Each as <c>OBJECT REASON MESSAGE</c>.</summary>
    public string[] Events =>
        [
            .. from item in Kubernetes.All("/api/v1/namespaces/")
            where item["involvedObject"] is not null
            select $"{item["involvedObject"]!["name"]} {item["reason"]} {item["message"]}",
        ];

    public static async Task<FailoverScene> StartAsync() => new(await FakeKubernetes.StartAsync());

    public void Reset()
    {
        Before = _ => null;
        Kubernetes.Clear();
        _volumesOfPods.Clear();
        Fenced.Clear();
        OtherDeletions.Clear();
        SetReady("n1", "Unknown");
        SetReady("n2", "True");
        SetReady("n3", "False");
    }

    public void SetReady(string node, string status) =>
        Kubernetes.Put(
            $"{FakeKubernetes.Nodes}/{node}",
            $$$"""
            {"status": {"conditions": [
                {"type": "DiskPressure", "status": "Unknown", "lastTransitionTime": "then"},
                {"type": "Ready", "status": "{{{status}}}", "lastTransitionTime": "{{{Guid.NewGuid()}}}"}]}}
            """
        );

    /// <summary>Adds a pod of a StatefulSet to <c>n1</c>, with its claims, volumes and attachments.</summary>
    public void AddPod(string name, params string[] volumes)
    {
        _volumesOfPods[name] = volumes;
        IEnumerable<string> claims = volumes.Select(volume =>
            $$$"""{"name": "{{{volume}}}", "persistentVolumeClaim": {"claimName": "claim-{{{volume}}}"}}"""
        );
        Kubernetes.Put(
            Pods + name,
            $$$"""
            {"metadata": {"ownerReferences": [{"kind": "DaemonSet"}, {"kind": "StatefulSet", "controller": true}]},
             "spec": {"nodeName": "n1", "volumes": [{"name": "token", "projected": {}}, {{{string.Join(
                ',',
                claims
            )}}}]}}
            """
        );
        foreach (string volume in volumes)
        {
            AddClaim($"claim-{volume}", volume, Driver);
            string hash = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes($"{volume}{Driver}n1")));
            Kubernetes.Put(
                $"{Attachments}csi-{hash}",
                """{"metadata": {"annotations": {"csi.alpha.kubernetes.io/node-id": "node/host1"}}}"""
            );
        }

        IEnumerable<string> inUse = _volumesOfPods.Values.SelectMany(all => all).Distinct();
        string list = JsonSerializer.Serialize(
            inUse.Select(volume => $"kubernetes.io/csi/{Driver}^{volume}").Append(ForeignVolume)
        );
        Kubernetes.Put($"{FakeKubernetes.Nodes}/n1", $$$"""{"status": {"volumesInUse": {{{list}}}}}""");
    }

    public void AddClaim(string claim, string volume, string driver)
    {
        Kubernetes.Put(
            $"/api/v1/namespaces/shop/persistentvolumeclaims/{claim}",
            $$$"""{"spec": {"volumeName": "pv-{{{volume}}}"}, "status": {"phase": "Bound"}}"""
        );
        var source = new JsonObject { ["driver"] = driver, ["volumeHandle"] = volume };
        Kubernetes.Put($"/api/v1/persistentvolumes/pv-{volume}", $$$"""{"spec": {"csi": {{{source}}} }}""");
    }

    public async Task<KubernetesNode> NodeAsync() => (await Api.FindNodeAsync("n1", default))!;

    /// <summary>Does once what a new process would do about <c>n1</c>.</summary>
    public async Task<bool> AttemptAsync()
    {
        var recorder = new FailoverRecorder(Api, TimeProvider.System, NullLogger.Instance);
        var failover = new NodeFailover(Api, this, recorder, TimeProvider.System);
        KubernetesNode node = await NodeAsync();
        return node.UnknownSince is null
            ? await failover.RestartPodsAsync(node, default)
            : await failover.FreeAsync(node, _ => true, default);
    }

    public Task<FenceIfSilent?> WatchAsync(string volume, string node, CancellationToken cancellation)
    {
        int spared = _spared.GetValueOrDefault(volume);
        FenceIfSilent fence = _ => Task.FromResult(Fence(volume, node, spared));
        return Task.FromResult(IsSilent("WATCH", volume, node) ? fence : null);
    }

    public Task SpareAsync(string volume, CancellationToken cancellation)
    {
        IsSilent("SPARE", volume, "");
        _spared.AddOrUpdate(volume, 1, (_, count) => count + 1);
        return Task.CompletedTask;
    }

    public async ValueTask DisposeAsync()
    {
        _connection.Dispose();
        await Kubernetes.DisposeAsync();
    }

    private bool IsSilent(string step, string volume, string node) =>
        Before($"{step} {volume}") is null
            ? node != "host1" || !Alive.Contains(volume)
            : throw new IOException("the cluster is away");

    private bool Fence(string volume, string node, int spared)
    {
        bool isSilent = IsSilent("FENCE", volume, node) && spared == _spared.GetValueOrDefault(volume);
        if (isSilent && node == "host1")
        {
            Fenced[volume] = true;
        }

        return isSilent;
    }

    private void NoteDeletion(string path, bool isForced)
    {
        if (_volumesOfPods.TryGetValue(path.Split('/')[^1], out string[]? volumes))
        {
            if (!isForced || !volumes.All(Fenced.ContainsKey))
            {
                OtherDeletions.Enqueue($"{path.Split('/')[^1]} {(isForced ? "unfenced" : "gracefully")}");
            }
        }
    }
}
