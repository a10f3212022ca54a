using Grpc.Core;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Csi.Node;
using Storage.Csi.V1;
using Xunit;
using AccessMode = Storage.Csi.V1.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Storage.Csi.Tests.Node;

/// <summary>Calls a node service about one volume, as the kubelet does.</summary>
internal sealed class NodeWorld
{
    public const string Staging = "/kubelet/staging";
    public const string Target = "/kubelet/pod 1";
    public const string SecondTarget = "/kubelet/pod 2";

    /// <param name="type">A file system, <c>block</c>, or nothing for a file system of the driver's choice.</param>
    /// <param name="volume">The volume; a blank one by default.</param>
    /// <param name="mode">The access mode.</param>
    public NodeWorld(string type, FakeVolume? volume = null, AccessMode mode = AccessMode.SingleNodeMultiWriter)
    {
        Volume = volume ?? new();
        Machine.Volumes.Add(Volume);
        Capability = CapabilityOf(type, mode);
        Restart();
    }

    public FakeMachine Machine { get; } = new();

    public FakeVolume Volume { get; set; }

    public VolumeCapability Capability { get; set; }

    public Dictionary<string, string> Secrets { get; } = [];

    public Dictionary<string, string> Context { get; } = [];

    public NodeService Service { get; private set; } = null!;

    public string Device => Machine.Maps[Volume.Id].Device!;

    private string Id => Volume.Id.ToString();

    public static VolumeCapability CapabilityOf(string type, AccessMode mode = AccessMode.SingleNodeMultiWriter) =>
        type == "block"
            ? new()
            {
                Block = new(),
                AccessMode = new() { Mode = mode },
            }
            : new()
            {
                Mount = new() { FsType = type },
                AccessMode = new() { Mode = mode },
            };

    /// <summary>Expects a call to fail with a status, as its caller would see it.</summary>
    /// <returns>The message.</returns>
    public static async Task<string> RefusedAsync(StatusCode code, Func<Task> call)
    {
        Status status = CsiErrors.Translate(await Assert.ThrowsAnyAsync<Exception>(call)).Status;
        Assert.True(status.StatusCode == code, $"{status} instead of {code}");
        return status.Detail;
    }

    public void Restart()
    {
        Machine.StepsLeft = int.MaxValue;
        Service = new NodeService(
            new CsiOptions { SocketPath = "/csi.sock", ClusterFolder = "/cluster" },
            new NodeHost(Machine, Machine, Machine, Machine, Machine, Machine, NullLogger.Instance),
            TimeSpan.FromMilliseconds(20)
        );
    }

    public Task StageAsync(string path = Staging) =>
        Service.NodeStageVolume(
            new()
            {
                VolumeId = Id,
                StagingTargetPath = path,
                VolumeCapability = Capability,
                Secrets = { Secrets },
                VolumeContext = { Context },
                PublishContext = { Context },
            },
            new Call()
        );

    public Task PublishAsync(string target = Target, bool readOnly = false) =>
        Service.NodePublishVolume(
            new()
            {
                VolumeId = Id,
                StagingTargetPath = Staging,
                TargetPath = target,
                VolumeCapability = Capability,
                Readonly = readOnly,
                VolumeContext = { Context },
                PublishContext = { Context },
            },
            new Call()
        );

    public Task UnpublishAsync(string target = Target) =>
        Service.NodeUnpublishVolume(new() { VolumeId = Id, TargetPath = target }, new Call());

    public Task UnstageAsync(string path = Staging) =>
        Service.NodeUnstageVolume(new() { VolumeId = Id, StagingTargetPath = path }, new Call());

    public Task<NodeGetVolumeStatsResponse> StatisticsAsync(string path = Target) =>
        Service.NodeGetVolumeStats(new() { VolumeId = Id, VolumePath = path }, new Call());

    public Task<NodeExpandVolumeResponse> ExpandAsync(long bytes, string path = Target) =>
        Service.NodeExpandVolume(
            new()
            {
                VolumeId = Id,
                VolumePath = path,
                CapacityRange = new() { RequiredBytes = bytes },
            },
            new Call()
        );

    private sealed class Call : ServerCallContext
    {
        protected override CancellationToken CancellationTokenCore => CancellationToken.None;
        protected override string MethodCore => "";
        protected override string HostCore => "";
        protected override string PeerCore => "";
        protected override DateTime DeadlineCore => DateTime.MaxValue;
        protected override Metadata RequestHeadersCore => [];
        protected override Metadata ResponseTrailersCore => [];
        protected override Status StatusCore { get; set; }
        protected override WriteOptions? WriteOptionsCore { get; set; }
        protected override AuthContext AuthContextCore => throw new NotSupportedException();

        protected override ContextPropagationToken CreatePropagationTokenCore(ContextPropagationOptions? options) =>
            throw new NotSupportedException();

        protected override Task WriteResponseHeadersAsyncCore(Metadata responseHeaders) => Task.CompletedTask;
    }
}
