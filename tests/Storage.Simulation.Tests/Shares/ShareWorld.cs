using System.Net;
using Storage.Block;
using Storage.Files;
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

    private static readonly Cluster.ShareRule[] s_rules =
    [
        new(IPNetwork.Parse("10.0.0.0/16"), IsReadOnly: false, AllowsRoot: true),
        new(IPNetwork.Parse("10.1.0.0/16"), IsReadOnly: true, AllowsRoot: true),
    ];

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
            Uuid = (await Store.Shares.ServeAsync(info, 20490, _ => s_rules, default)).Volume;
        });
        Gateway = new TestGateway(this, ++_gateways);
    }

    public VolumeWorld Volumes { get; }

    /// <summary>The memory that all its gateways have for the state of NFS.</summary>
    public StateMemory Memory { get; }

    public VolumeStore Store => Volumes.Store;

    public TimeProvider Time => Store.Time;

    public Guid Uuid { get; private set; }

    /// <summary>The one to which clients send their calls.</summary>
    public TestGateway Gateway { get; set; }

    public List<TestGateway> Gateways { get; } = [];

    /// <summary>Clients mount by name, through the gateway's front.</summary>
    public bool UsesCommonPort { get; set; }

    /// <summary>The lease of the servers that start from now on.</summary>
    public TimeSpan NextLease { get; set; } = Lease;

    /// <summary>Names a user's groups to all gateways.</summary>
    public Func<uint, Task<uint[]>> NameService { get; set; } = _ => Task.FromResult<uint[]>([]);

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
        )
        {
            Path = UsesCommonPort ? $"{Name}" : "",
        };

    /// <summary>Sends the clients to a new gateway, while the old one goes on.</summary>
    public TestGateway MoveAddress()
    {
        (TestGateway old, Gateway) = (Gateway, new TestGateway(this, ++_gateways));
        return old;
    }

    /// <summary>Makes another share, which admits a network.</summary>
    public async Task<VolumeInfo> AddShareAsync(string name, string network = "10.0.0.0/16")
    {
        VolumeInfo info = await new ShareCreation(Store).CreateAsync(
            VolumeName.Parse(name),
            32 << 20,
            null,
            null,
            null,
            default
        );
        int port = 20491 + Cluster.ShareRecord.StoredIn(Store.Client.Map!).Count();
        await Store.Shares.ServeAsync(info, port, _ => [new(IPNetwork.Parse(network), false, true)], default);
        return info;
    }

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
