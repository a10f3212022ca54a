using Microsoft.Extensions.Logging.Abstractions;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Messaging.Memory;
using Storage.ObjectStore.Disk;
using Storage.Osd;
using Storage.Reactor;
using Storage.Reactor.Sockets;
using Storage.Tests.Kit.Osd;

namespace Storage.Cost.Bench;

/// <summary>Real OSDs on real stores, one pool and one client, all in one thread. OSDs have no cache of data.</summary>
internal sealed class MeteredCluster
{
    public const string Pool = "volumes";

    private readonly Random _random = new(1);
    private readonly MapAuthority _monitor;

    /// <param name="meter">Counts.</param>
    /// <param name="folder">An empty folder for the stores.</param>
    /// <param name="layout">What the cluster has.</param>
    public MeteredCluster(Meter meter, string folder, Layout layout)
    {
        (Meter, Layout, Network) = (meter, layout, new MemoryNetwork(meter.Loop, _random));
        _monitor = new MapAuthority(meter.Loop, Network, layout.Osds);
        if (meter.Tls is { } tls)
        {
            _monitor.ChangeNow(increment => increment.Security = tls.Security.ChangesSince(ClusterSecurity.None));
        }

        for (int osd = 0; osd < layout.Osds; osd++)
        {
            StartOsd(osd, Path.Combine(folder, $"{osd}"));
        }

        meter.Rest();
        _monitor.ChangeNow(increment =>
        {
            increment.Pools.AddRange(PoolsOf(increment.Epoch));
            increment.Configuration["global/" + TierTime.Setting] = $"{layout.TierTimeScale}";
        });
        var options = new ClientOptions { MonitorAddresses = [_monitor.Address], ClientId = 7 };
        Client = new ObjectClient(
            meter.Loop,
            new FramedTransport(this, new(EntityKind.Client, 7, 1)),
            options,
            _random
        );
        meter.Rest();
    }

    public Meter Meter { get; }

    public Layout Layout { get; }

    public MemoryNetwork Network { get; }

    public ObjectClient Client { get; }

    /// <summary>Connections set their time limits on it. It never runs.</summary>
    public ReactorLoop UnusedLoop { get; } = new(new ReactorOptions { Engine = LoopEngine.Epoll });

    public Dictionary<NodeAddress, Func<IStreamHandler>> Listeners { get; } = [];

    private PoolInfo[] PoolsOf(Epoch epoch)
    {
        PoolInfo pool = NewPool(1, Pool, Layout.Code);
        var tiering = new PoolTiering
        {
            Tiers = [new(1, "fast"), new(2, "slow")],
            Directory = 1,
            Changed = epoch,
        };
        return Layout.SlowTier is { } slow
            ? [pool with { Tiering = tiering }, NewPool(2, "slow", slow) with { TierOf = 1 }]
            : [pool];

        PoolInfo NewPool(long id, string name, StripeLayout? code) =>
            new()
            {
                Id = id,
                Name = name,
                Layout = code,
                Size = code?.Shards ?? 3,
                MinSize = (code?.DataShards ?? 1) + 1,
                PgCount = Layout.Groups,
                Created = epoch,
            };
    }

    private void StartOsd(int number, string folder)
    {
        var loop = new OsdLoop(Meter.Loop);
        var id = new Guid(number + 1, 0, 0, new byte[8]);
        var settings = new DiskStoreOptions
        {
            InlineCheckpoints = true,
            InlineCompression = true,
            DatabaseCompaction = false,
            JournalBytes = Layout.JournalBytes,
        };
        settings = Layout.IsLarge ? LargeStore.Scale(settings) : settings;
        string block = Path.Combine(Directory.CreateDirectory(folder).FullName, DiskObjectStore.BlockFileName);
        using (FileStream file = File.Create(block))
        {
            file.SetLength((2 * Layout.VolumeBytes) + (384 << 20)); // a store allocates only what its file lacks
        }

        DiskObjectStore.Format(folder, 0, id, settings);
        var disk = new CountedDisk(Meter, block, Layout.WriteMicroseconds);
        DiskObjectStore store = Meter.Loop.Run(
            () => DiskObjectStore.OpenAsync(loop, disk, Path.Combine(folder, DiskObjectStore.DatabaseName), settings),
            TimeSpan.FromMinutes(1)
        );
        Meter.Stores.Add(store);
        if (Layout.IsLarge)
        {
            LargeStore.ScaleLevels(store, Path.Combine(folder, DiskObjectStore.DatabaseName));
        }

        OsdDaemon.Format(store, MapAuthority.Fsid, new OsdId(number), id);
        Meter.Loop.RunFor(TimeSpan.FromMilliseconds(5));
        var self = new PeerIdentity(EntityKind.Osd, (ulong)number, 100 + (ulong)number);
        var options = new OsdOptions
        {
            Instance = self.Instance,
            ListenAddress = new NodeAddress($"host{number}", 6800),
            MonitorAddresses = [_monitor.Address],
            ClientTransport = client => new FramedTransport(this, new(EntityKind.Client, client, self.Instance)),
        };
        options = Layout.IsLarge ? LargeStore.Scale(options) : options;
        new OsdDaemon(loop, new FramedTransport(this, self), store, options, _random, NullLogger.Instance).Start();

        // With the target that its first map gives it, a store would size its caches by this process's memory.
        Meter.Loop.RunUntil(() => store.MemoryTargetBytes > 0, TimeSpan.FromMinutes(1));
        store.MemoryTargetBytes = 0;
    }
}
