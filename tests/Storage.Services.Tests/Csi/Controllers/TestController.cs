using Grpc.Core;
using Microsoft.Extensions.Logging.Abstractions;
using Storage.Block;
using Storage.Csi.Controllers;
using Storage.Csi.V1;
using Storage.Services;
using Xunit;
using Mode = Storage.Csi.V1.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Storage.Csi.Tests.Controllers;

/// <summary>A controller process on a store in virtual time, with short forms of its calls.</summary>
internal sealed class TestController : ICsiCluster
{
    public const long MiB = 1 << 20;

    public TestController(VolumeStore store, Func<CsiOptions, CsiOptions>? change = null)
    {
        Services = new(
            new ServiceContext
            {
                Store = store,
                SharedClient = store.Client,
                Cpu = Gateway.CpuWorker.Inline,
                Passphrases = new(Gateway.CpuWorker.Inline, CheapKey),
                Admin = () => throw new InvalidOperationException("this cluster has no admin API"),
                Name = $"process {store.Client.ClientId}",
            }
        );
        var options = new CsiOptions
        {
            SocketPath = "/csi.sock",
            ClusterFolder = "/cluster",
            Pool = "pool",
        };
        var runner = new ControllerRunner(this, change?.Invoke(options) ?? options, NullLogger.Instance);
        (Volumes, Groups, Ranges) = (new(runner), new(runner), new(runner));
    }

    public static ServerCallContext Call { get; } = new PlainCall();

    public ClusterServices Services { get; }

    public ControllerService Volumes { get; }

    public GroupControllerService Groups { get; }

    public SnapshotMetadataService Ranges { get; }

    private static Luks.LuksKeyCost CheapKey =>
        Luks.LuksKeyCost.Read(
            System.Text.Json.Nodes.JsonNode.Parse(
                """{"type":"pbkdf2","hash":"sha256","iterations":1,"salt":"c2FsdA=="}"""
            )!
        );

    public static VolumeCapability Raw(Mode mode = Mode.SingleNodeWriter) =>
        new()
        {
            Block = new(),
            AccessMode = new() { Mode = mode },
        };

    public static VolumeCapability Mounted(string type = "", Mode mode = Mode.SingleNodeWriter) =>
        new()
        {
            Mount = new() { FsType = type },
            AccessMode = new() { Mode = mode },
        };

    /// <summary>A request for a raw volume, perhaps of a volume or snapshot with some id.</summary>
    public static CreateVolumeRequest Order(string name, string? source = null, long size = MiB) =>
        new()
        {
            Name = name,
            CapacityRange = new() { RequiredBytes = size },
            VolumeCapabilities = { Raw() },
            VolumeContentSource =
                source is null ? null
                : source.Contains('@') ? new() { Snapshot = new() { SnapshotId = source } }
                : new() { Volume = new() { VolumeId = source } },
        };

    /// <summary>Expects a call to fail with a code, and returns its message.</summary>
    public static async Task<string> FailsAsync(StatusCode code, Task call)
    {
        Exception failure = await Assert.ThrowsAnyAsync<Exception>(() => call);
        Assert.True(CsiErrors.CodeOf(failure) == code, $"expected {code}, but got {failure}");
        return failure.Message;
    }

    public Task<T> CallAsync<T>(
        Func<ClusterServices, CancellationToken, Task<T>> call,
        CancellationToken cancellation
    ) => call(Services, cancellation);

    public async Task<V1.Volume> CreateAsync(CreateVolumeRequest request) =>
        (await Volumes.CreateVolume(request, Call)).Volume;

    public async Task<string> CreateAsync(string name, string? source = null, long size = MiB) =>
        (await CreateAsync(Order(name, source, size))).VolumeId;

    public async Task<string> SnapshotAsync(string name, string volume) =>
        (await Volumes.CreateSnapshot(new() { Name = name, SourceVolumeId = volume }, Call)).Snapshot.SnapshotId;

    public async Task<VolumeGroupSnapshot> SnapshotGroupAsync(string name, params string[] volumes) =>
        (
            await Groups.CreateVolumeGroupSnapshot(new() { Name = name, SourceVolumeIds = { volumes } }, Call)
        ).GroupSnapshot;

    /// <summary>Deletes a volume or a snapshot.</summary>
    public Task DeleteAsync(string id) =>
        id.Contains('@')
            ? Volumes.DeleteSnapshot(new() { SnapshotId = id }, Call)
            : Volumes.DeleteVolume(new() { VolumeId = id }, Call);

    public Task DeleteAsync(VolumeGroupSnapshot group) =>
        Groups.DeleteVolumeGroupSnapshot(
            new()
            {
                GroupSnapshotId = group.GroupSnapshotId,
                SnapshotIds = { group.Snapshots.Select(part => part.SnapshotId) },
            },
            Call
        );

    public Task<ControllerPublishVolumeResponse> PublishAsync(
        string volume,
        string node,
        Mode mode,
        bool reads = false
    ) =>
        Volumes.ControllerPublishVolume(
            new()
            {
                VolumeId = volume,
                NodeId = node,
                VolumeCapability = Raw(mode),
                Readonly = reads,
            },
            Call
        );

    public Task UnpublishAsync(string volume, string node) =>
        Volumes.ControllerUnpublishVolume(new() { VolumeId = volume, NodeId = node }, Call);

    /// <summary>The ids of all volumes and snapshots, sorted; read in pages of two.</summary>
    public async Task<List<string>> ListAsync()
    {
        List<ListVolumesResponse> volumes = await Pages.AllAsync(
            token => Volumes.ListVolumes(new() { MaxEntries = 2, StartingToken = token }, Call),
            page => page.NextToken
        );
        List<ListSnapshotsResponse> snapshots = await Pages.AllAsync(
            token => Volumes.ListSnapshots(new() { MaxEntries = 2, StartingToken = token }, Call),
            page => page.NextToken
        );
        return
        [
            .. volumes
                .SelectMany(page => page.Entries.Select(entry => entry.Volume.VolumeId))
                .Concat(snapshots.SelectMany(page => page.Entries.Select(entry => entry.Snapshot.SnapshotId)))
                .Order(),
        ];
    }

    public Task<Contracts.Volume> InfoAsync(string id) =>
        Services.Volumes.GetAsync(new() { Volume = "id:" + id }, Caller.Self, default);

    public async Task WriteAsync(string id, long number, long offset = 0) =>
        Assert.Equal(
            Messaging.ResultCode.Ok,
            await Storage.Tests.Kit.Block.Numbers.WriteAsync(await OpenAsync(id), offset, number)
        );

    public async Task<long> ReadAsync(string id) =>
        await Storage.Tests.Kit.Block.Numbers.ReadAsync(await OpenAsync(id), 0);

    /// <summary>The keys of a pool's directory: volumes, groups, the trash, and what is kept for clones.</summary>
    public async Task<List<string>> DirectoryAsync(long pool = 1) =>
        (await Services.Context.Store.Tenant.ReadDirectoryAsync(pool, "list", "", default)).Entries.ConvertAll(entry =>
            entry.Key
        );

    private async Task<Block.Volume> OpenAsync(string id) =>
        await Services.Context.Store.OpenAsync(VolumeName.Parse((await InfoAsync(id)).FullName));

    private sealed class PlainCall : ServerCallContext
    {
        protected override string MethodCore => "";
        protected override string HostCore => "";
        protected override string PeerCore => "";
        protected override DateTime DeadlineCore => DateTime.MaxValue;
        protected override Metadata RequestHeadersCore => [];
        protected override CancellationToken CancellationTokenCore => default;
        protected override Metadata ResponseTrailersCore => [];
        protected override Status StatusCore { get; set; }
        protected override WriteOptions? WriteOptionsCore { get; set; }
        protected override AuthContext AuthContextCore => throw new NotSupportedException();

        protected override ContextPropagationToken CreatePropagationTokenCore(ContextPropagationOptions? options) =>
            throw new NotSupportedException();

        protected override Task WriteResponseHeadersAsyncCore(Metadata responseHeaders) => Task.CompletedTask;
    }
}
