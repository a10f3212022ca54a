using Microsoft.Extensions.Logging;
using Capability = Storage.Csi.V1.NodeServiceCapability.Types.RPC.Types.Type;

namespace Storage.Csi.Node;

/// <summary>The CSI node service: checks requests, and lets one call at a time change a volume or a path.</summary>
internal sealed class NodeService : V1.Node.NodeBase
{
    private static readonly Capability[] s_capabilities =
    [
        Capability.StageUnstageVolume,
        Capability.GetVolumeStats,
        Capability.ExpandVolume,
        Capability.VolumeCondition,
        Capability.SingleNodeMultiWriter,
    ];

    private readonly CallGuard _guard = new();
    private readonly CsiOptions _options;
    private readonly NodeHost _host;
    private readonly ShareStager _shares;
    private readonly VolumeStager _stager;
    private readonly VolumePublisher _publisher;
    private readonly VolumeExpander _expander;
    private readonly VolumeStatistics _statistics;

    public NodeService(CsiOptions options, ICsiCluster cluster, ILogger log)
        : this(options, NodeHost.OfThisMachine(options, cluster, log), TimeSpan.FromSeconds(5)) { }

    /// <summary>Serves a host whose file systems get some time to tell their statistics.</summary>
    internal NodeService(CsiOptions options, NodeHost host, TimeSpan statisticsPatience)
    {
        (_options, _host) = (options, host);
        _shares = new ShareStager(host);
        _stager = new VolumeStager(host);
        _publisher = new VolumePublisher(host, _stager);
        _expander = new VolumeExpander(host);
        _statistics = new VolumeStatistics(host, statisticsPatience);
    }

    public override Task<NodeGetInfoResponse> NodeGetInfo(NodeGetInfoRequest request, ServerCallContext context) =>
        Task.FromResult(
            new NodeGetInfoResponse
            {
                NodeId = NodeId.Of(_options.NodeName),
                AccessibleTopology =
                    _options.Topology.Count == 0 ? null : new() { Segments = { _options.Topology.ToDictionary() } },
            }
        );

    public override Task<NodeGetCapabilitiesResponse> NodeGetCapabilities(
        NodeGetCapabilitiesRequest request,
        ServerCallContext context
    ) =>
        Task.FromResult(
            new NodeGetCapabilitiesResponse
            {
                Capabilities =
                {
                    s_capabilities.Select(type => new NodeServiceCapability { Rpc = new() { Type = type } }),
                },
            }
        );

    public override async Task<NodeStageVolumeResponse> NodeStageVolume(
        NodeStageVolumeRequest request,
        ServerCallContext context
    )
    {
        var stage = StageRequest.Parse(
            CsiErrors.Require(request.VolumeId, "volume_id"),
            Resolve(request.StagingTargetPath, "staging_target_path"),
            request.VolumeCapability,
            request.VolumeContext,
            request.PublishContext,
            request.Secrets
        );
        using IDisposable volume = _guard.Enter(stage.Volume),
            path = _guard.Enter(stage.Path);
        await (
            stage.IsShare
                ? _shares.StageAsync(stage, context.CancellationToken)
                : _stager.StageAsync(stage, context.CancellationToken)
        );
        return new();
    }

    public override async Task<NodeUnstageVolumeResponse> NodeUnstageVolume(
        NodeUnstageVolumeRequest request,
        ServerCallContext context
    )
    {
        string staging = Resolve(request.StagingTargetPath, "staging_target_path");
        var id = VolumeId.Parse(request.VolumeId);
        using IDisposable volume = _guard.Enter(id),
            path = _guard.Enter(staging);
        await (
            _host.Shares.FindShare(id) is { } share
                ? _shares.UnstageAsync(share, staging, context.CancellationToken)
                : _stager.UnstageAsync(id, staging, context.CancellationToken)
        );
        return new();
    }

    public override async Task<NodePublishVolumeResponse> NodePublishVolume(
        NodePublishVolumeRequest request,
        ServerCallContext context
    )
    {
        CsiErrors.Require(request.VolumeId, "volume_id");
        string target = Resolve(request.TargetPath, "target_path");
        if (request is { StagingTargetPath: "", VolumeCapability: not null })
        {
            throw CsiErrors.Precondition("staging_target_path is missing: call NodeStageVolume first");
        }

        var stage = StageRequest.Parse(
            request.VolumeId,
            Resolve(request.StagingTargetPath, "staging_target_path"),
            request.VolumeCapability,
            request.VolumeContext,
            request.PublishContext,
            request.Secrets
        );
        if ($"{target}/".StartsWith($"{stage.Path}/", StringComparison.Ordinal))
        {
            throw CsiErrors.Invalid("target_path has to lie outside of staging_target_path");
        }

        using IDisposable volume = _guard.Enter(stage.Volume),
            staging = _guard.Enter(stage.Path),
            path = _guard.Enter(target);
        await (
            stage.IsShare
                ? _shares.PublishAsync(stage, target, request.Readonly, context.CancellationToken)
                : _publisher.PublishAsync(stage, target, request.Readonly, context.CancellationToken)
        );
        return new();
    }

    public override async Task<NodeUnpublishVolumeResponse> NodeUnpublishVolume(
        NodeUnpublishVolumeRequest request,
        ServerCallContext context
    )
    {
        string target = Resolve(request.TargetPath, "target_path");
        var id = VolumeId.Parse(request.VolumeId);
        using IDisposable volume = _guard.Enter(id),
            path = _guard.Enter(target);
        await (
            _host.Shares.FindShare(id) is { } share
                ? _shares.UnpublishAsync(share, target)
                : _publisher.UnpublishAsync(id, target)
        );
        return new();
    }

    public override Task<NodeGetVolumeStatsResponse> NodeGetVolumeStats(
        NodeGetVolumeStatsRequest request,
        ServerCallContext context
    )
    {
        string path = CsiErrors.Require(request.VolumePath, "volume_path");
        return _statistics.ReadAsync(VolumeId.Parse(request.VolumeId), path, context.CancellationToken);
    }

    public override async Task<NodeExpandVolumeResponse> NodeExpandVolume(
        NodeExpandVolumeRequest request,
        ServerCallContext context
    )
    {
        string path = CsiErrors.Require(request.VolumePath, "volume_path");
        var id = VolumeId.Parse(request.VolumeId);
        long required = request.CapacityRange?.RequiredBytes ?? 0;
        using IDisposable volume = _guard.Enter(id);
        return new() { CapacityBytes = await _expander.ExpandAsync(id, path, required, context.CancellationToken) };
    }

    private string Resolve(string path, string field) => _host.Mounts.Resolve(NodePaths.Require(path, field));
}
