using Storage.Block;
using Storage.Files;
using Storage.Gateway;
using Storage.Nfs;
using Storage.Reactor;
using Storage.Simulation.Gateways;
using Storage.Simulation.Shares;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Gateway;
using Storage.Volumes;
using Xunit;

namespace Storage.Shares.Tests;

/// <summary>A share on real OSDs in virtual time, and the gateway to which its clients are connected.</summary>
internal sealed class ShareWorld
{
    public static readonly TimeSpan Lease = TimeSpan.FromSeconds(30);
    public static readonly VolumeName Name = VolumeWorld.Name("team");
    public static readonly ShareGrant Trusted = new("host", IsReadOnly: false, AllowsRoot: true);

    private int _gateways;

    public ShareWorld(bool isEncrypted = false, StateMemory? memory = null, byte level = Cluster.FormatLevel.Newest)
    {
        Volumes = new VolumeWorld(level);
        Memory = memory ?? new();
        Run(async () =>
        {
            VolumeInfo info = await new ShareCreation(Store).CreateAsync(
                Name,
                64 << 20,
                isEncrypted ? TinyContainer.Content : null,
                null,
                null,
                default
            );
            Uuid = (await Store.Shares.ServeAsync(info, 20490, rules => rules, default)).Volume;
        });
        Gateway = new TestGateway(this, ++_gateways);
    }

    public VolumeWorld Volumes { get; }

    /// <summary>The memory that all its gateways have for the state of NFS.</summary>
    public StateMemory Memory { get; }

    public VolumeStore Store => Volumes.Store;

    public TimeProvider Time => Store.Time;

    public Guid Uuid { get; private set; }

    public TestGateway Gateway { get; private set; }

    /// <summary>The lease of the servers that start from now on.</summary>
    public TimeSpan NextLease { get; set; } = Lease;

    /// <summary>Hears of each call that a client sends.</summary>
    public Action<byte[]>? Sent { get; set; }

    public static byte[] Pattern(int length, int seed = 1) => LoopsWorld.Pattern(length, seed);

    public static async Task<NfsStatus> RefusalAsync(Func<Task> operation) =>
        (await Assert.ThrowsAsync<Nfs4Exception>(operation)).Status;

    public static async Task<byte[]> ReadAllAsync(Nfs4Mount mount, MountedFile file)
    {
        var bytes = new byte[1 << 20];
        return bytes[..await mount.ReadAsync(file, 0, bytes)];
    }

    public static async Task<byte[]> ReadAllAsync(Nfs4Mount mount, byte[]? directory, string name)
    {
        MountedFile file = await mount.OpenAsync(directory, name, creates: false, access: 1);
        byte[] bytes = await ReadAllAsync(mount, file);
        await mount.CloseAsync(file);
        return bytes;
    }

    public static async Task WriteAllAsync(Nfs4Mount mount, string name, byte[] bytes)
    {
        MountedFile file = await mount.OpenAsync(null, name);
        await mount.WriteAsync(file, 0, bytes);
        await mount.CloseAsync(file);
    }

    public void Run(Func<Task> test) => Volumes.Cluster.Loop.Run(test, TimeSpan.FromHours(1));

    public Task WaitAsync(TimeSpan time) => Task.Delay(time, Time);

    /// <summary>Lets time pass in which a client keeps its lease.</summary>
    public async Task WaitAsync(TimeSpan time, Nfs4Mount renewing)
    {
        for (
            long began = Time.GetTimestamp();
            Time.GetElapsedTime(began) < time;
            await WaitAsync(TimeSpan.FromSeconds(2))
        )
        {
            await renewing.RenewAsync();
        }
    }

    /// <summary>Cuts the gateway off from the cluster, and sends the clients to a new one.</summary>
    public TestGateway FailOver()
    {
        (TestGateway old, Gateway) = (Gateway, new TestGateway(this, ++_gateways));
        old.IsCutOff = true;
        return old;
    }

    public Nfs4Mount Mount(string name, ShareGrant? grant = null, ulong verifier = 1) =>
        new(
            new Nfs4Connection(
                async request =>
                {
                    byte[] reply = await CallAsync(request.Writer.ToArray(), grant ?? Trusted);
                    return Rent(reply);
                },
                Time,
                name,
                verifier
            )
        );

    public static BufferSegment Rent(byte[] bytes)
    {
        BufferSegment segment = BufferPool.Shared.Rent(Math.Max(1, bytes.Length)).Slice(0, bytes.Length);
        bytes.CopyTo(segment.Span);
        return segment;
    }

    /// <summary>Sends a call until it is answered.</summary>
    public async Task<byte[]> CallAsync(byte[] call, ShareGrant grant)
    {
        Sent?.Invoke(call);
        while (true)
        {
            if (await Gateway.TryCallAsync(call, grant) is { } reply)
            {
                return reply;
            }

            await WaitAsync(TimeSpan.FromMilliseconds(10));
        }
    }

    /// <summary>Checks a snapshot of a share that is not encrypted.</summary>
    public async Task<ShareCheckReport> CheckAsync()
    {
        VolumeName snapshot = Name with { Snapshot = "check" };
        await Store.CreateSnapshotAsync(snapshot);
        ShareCheckReport report = await FileSystemCheck.RunAsync(
            new ShareDisk(await Store.OpenAsync(snapshot)),
            Time,
            readsData: true
        );
        await Store.RemoveSnapshotAsync(snapshot);
        Assert.Empty(report.Problems);
        return report;
    }
}

/// <summary>A gateway with one connection for each grant, which it opens again when it has ended.</summary>
internal sealed class TestGateway : IShareClient
{
    private readonly ShareWorld _world;
    private readonly ShareContext _context;
    private readonly Dictionary<ShareGrant, NfsConnection> _connections = [];
    private TaskCompletionSource _reachable = new();
    private TaskCompletionSource<ShareTenure?>? _route;
    private ShareHost? _host;

    public TestGateway(ShareWorld world, int number)
    {
        _world = world;
        _reachable.SetResult();
        VolumeStore store = world.Volumes.NewStore(
            before: (name, _) =>
            {
                Operations++;
                return
                    name.StartsWith(Cluster.VolumeObjects.DataPrefix, StringComparison.Ordinal)
                    && !DataDelay.IsCompleted
                    ? DataDelay
                    : _reachable.Task;
            },
            times: new VolumeLockTimes()
        );
        Core = new GatewayCore(store, new($"gateway {number}") { Keys = new TinyContainer(), Cpu = CpuWorker.Inline });
        Problems = new ShareProblems(store.Time, Warnings.Add);
        _context = new ShareContext(Core, new PageCache(), world.Memory, Problems, () => world.NextLease);
    }

    public GatewayCore Core { get; }

    public ShareProblems Problems { get; }

    public List<string> Warnings { get; } = [];

    /// <summary>The holder to which it was last told to relay.</summary>
    public string? RelayedTo { get; private set; }

    public bool IsRelayed { get; set; }

    public bool IsOpen => _host is not null;

    /// <summary>The operations that it has sent to OSDs.</summary>
    public int Operations { get; private set; }

    /// <summary>The volume's data waits for this, while its lock is renewed as usual.</summary>
    public Task DataDelay { get; set; } = Task.CompletedTask;

    public bool IsCutOff
    {
        set
        {
            _reachable.TrySetResult();
            _reachable = value ? new() : _reachable;
        }
    }

    /// <summary>Sends a call, and returns null if the connection ends without a reply.</summary>
    public async Task<byte[]?> TryCallAsync(byte[] call, ShareGrant grant)
    {
        if (await ConnectAsync() is not { } tenure)
        {
            return null;
        }

        _connections[grant] = _connections.GetValueOrDefault(grant) ?? tenure.Server.Connect(grant);
        byte[]? reply = await TryCallAsync(tenure, _connections[grant], call);
        _ = reply is null && _connections.Remove(grant);
        return reply;
    }

    public static async Task<byte[]?> TryCallAsync(ShareTenure tenure, NfsConnection connection, byte[] call)
    {
        BufferSegment record = ShareWorld.Rent(call);
        using var reply = new XdrWriter();
        try
        {
            await tenure.HandleAsync(record, connection, reply);
            Assert.InRange(reply.Length, 12, RpcLimits.ReplyBudgetOf(call));
            return reply.ToArray();
        }
        catch (ShareStoppedException)
        {
            return null;
        }
        finally
        {
            record.Buffer!.Release();
        }
    }

    public Task<ShareTenure?> ConnectAsync()
    {
        if (_route is null)
        {
            _route = new(TaskCreationOptions.RunContinuationsAsynchronously);
            if (_host is null)
            {
                _host = new ShareHost(_context, _world.Uuid);
                _host.Ended += () => _host = null;
            }

            _host.Attach(this);
        }

        return _route.Task;
    }

    public Task StopAsync() => _host!.StopAsync();

    public void Serve(ShareTenure tenure)
    {
        _connections.Clear();
        _route!.SetResult(tenure);
    }

    public void RelayTo(string holder) => RelayedTo = holder;

    public bool TryWaitAgain()
    {
        _route = _route!.Task.IsCompleted ? null : _route;
        return _route is not null;
    }

    public void Close()
    {
        _route?.TrySetResult(null);
        _route = null;
        _host?.Detach(this);
    }
}
