using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Storage.Volumes;

namespace Storage.Tests.Kit.Block;

/// <summary>Real OSDs of a secure cluster with the namespaces <c>acme</c> and <c>rival</c> in <c>pool</c>, and the
/// identities <c>admin</c>, <c>node</c>, <c>acme</c>, <c>acme2</c>, <c>rival</c> and <c>auditor</c>, who may
/// read <c>acme</c>.</summary>
internal sealed class TenantWorld
{
    private readonly VolumeWorld _world = new();
    private readonly Random _random = new(9);
    private ulong _clients = 1000;

    public TenantWorld()
    {
        (string Name, string Rights)[] identities =
        [
            ("admin", "admin"),
            ("node", "node"),
            ("acme", "volumes rw pool=pool namespace=acme"),
            ("acme2", "volumes rw pool=pool namespace=acme"),
            ("rival", "volumes rw pool=pool namespace=rival"),
            ("auditor", "volumes r pool=pool namespace=acme"),
        ];
        Cluster.Monitor.ChangeNow(increment =>
            increment.Security = identities
                .Aggregate(new ClusterSecurity { Mode = NetworkMode.Secure }, (all, one) =>
                    all.With(new Entity(one.Name, Capabilities.Parse(one.Rights), ["key"]))
                )
                .ChangesSince(ClusterSecurity.None)
        );
        (Admin, Acme, Rival) = (NewStore("admin"), NewStore("acme"), NewStore("rival"));
        Cluster.Loop.RunFor(TimeSpan.FromMilliseconds(100));
        Run(async () =>
        {
            await Admin.Namespaces.CreateNamespaceAsync(new VolumeNamespace("pool", "acme", 1 << 30, 20));
            await Admin.Namespaces.CreateNamespaceAsync(new VolumeNamespace("pool", "rival", null, null));
        });
    }

    public OsdCluster Cluster => _world.Cluster;

    public VolumeStore Admin { get; }

    public VolumeStore Acme { get; }

    public VolumeStore Rival { get; }

    /// <summary>NAME or NAMESPACE/NAME in the pool.</summary>
    public static VolumeName Name(string text) => VolumeName.Parse("pool/" + text);

    public static async Task<VolumeInfo> CreateAsync(VolumeStore store, string name, long number)
    {
        VolumeInfo info = await store.CreateAsync(Name(name), 4 * VolumeWorld.ObjectBytes, 16);
        await WriteAsync(store, name, number);
        return info;
    }

    public static async Task WriteAsync(VolumeStore store, string name, long number)
    {
        Storage.Block.Volume volume = await store.OpenAsync(Name(name), "test");
        Xunit.Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(volume, 0, number));
        await volume.Lock!.ReleaseAsync();
    }

    public static async Task<long> ReadAsync(VolumeStore store, string name) =>
        await Numbers.ReadAsync(await store.OpenAsync(Name(name)), 0);

    public static async Task<bool> MayAsync(VolumeStore store, string objectName, ObjectOperation operation)
    {
        ResultCode result = await store.Client.TryRunAsync(OsdCluster.Pool, objectName, operation, default);
        operation.Clear();
        return result != ResultCode.NotPermitted;
    }

    /// <summary>A process of an identity.</summary>
    /// <param name="identity">Its name.</param>
    /// <param name="steps">It is killed after so many.</param>
    public VolumeStore NewStore(string identity, int steps = int.MaxValue)
    {
        IObjectClient client = Cluster.NewClient(++_clients, new Principal(identity, "key"));
        var mortal = new MortalClient(client, new ClusterAuthority(Cluster), steps);
        return new VolumeStore(
            steps == int.MaxValue ? client : mortal,
            Cluster.Loop.TimeProvider,
            _random,
            new Monitors(Cluster, mortal, _random)
        )
        {
            LockTimes = _world.Store.LockTimes,
        };
    }

    public void Run(Func<Task> test) => _world.Run(test);

    // Keeps the map's entries as the monitors do. Their judgement of rights has tests of its own.
    private sealed class Monitors(OsdCluster cluster, IVolumeAuthority plain, Random random)
        : IVolumeAuthority,
            ITenantAuthority
    {
        public async ValueTask<ulong> CreateAsync(long pool, ulong request, CancellationToken cancellation)
        {
            ClusterMap map = cluster.Monitor.Map;
            ChangeSnapshots(request, own => [.. own, map.FindPool(pool)!.SnapshotSequence + 1]);
            return await plain.CreateAsync(pool, request, cancellation);
        }

        public ValueTask<Epoch> PublishAsync(long pool, CancellationToken cancellation) =>
            plain.PublishAsync(pool, cancellation);

        public async ValueTask RemoveAsync(long pool, ulong snapshot, CancellationToken cancellation)
        {
            await plain.RemoveAsync(pool, snapshot, cancellation);
            foreach (TaggedNamespace tagged in cluster.Monitor.Map.Tenants.All)
            {
                ChangeSnapshots((ulong)tagged.Tag << 32, own => own.Except([snapshot]));
            }
        }

        public ValueTask<Epoch> FenceAsync(ulong lockOwner, CancellationToken cancellation) =>
            plain.FenceAsync(lockOwner, cancellation);

        public ValueTask<Epoch> CreateTagAsync(long pool, string name, CancellationToken cancellation) =>
            new(
                cluster.Monitor.Map.Tenants.Find(pool, name) is not null
                    ? cluster.Monitor.Map.Epoch
                    : Set(VolumeTenants.TagKey(pool, name), VolumeTenants.Text(VolumeTenants.DrawTag(random)))
            );

        public ValueTask<Epoch> ReleaseAsync(
            long pool,
            ulong volume,
            IEnumerable<ulong> snapshots,
            CancellationToken cancellation
        )
        {
            ChangeSnapshots(volume, own => own.Except(snapshots));
            return new(Set(VolumeTenants.ReleasedKey(volume), VolumeTenants.Text((ulong)pool)));
        }

        public ValueTask<Epoch> RetireAsync(long pool, string name, CancellationToken cancellation)
        {
            ClusterMap map = cluster.Monitor.Map;
            ClusterSecurity after = map.Security.WithoutNamespace(map.FindPool(pool)!.Name, name);
            cluster.Monitor.ChangeNow(increment => increment.Security = after.ChangesSince(map.Security));
            return new(cluster.Monitor.Map.Epoch);
        }

        public ValueTask ForgetAsync(long pool, ulong volume, CancellationToken cancellation)
        {
            Set(VolumeTenants.ReleasedKey(volume), null);
            return default;
        }

        private void ChangeSnapshots(ulong number, Func<ulong[], IEnumerable<ulong>> change)
        {
            ClusterMap map = cluster.Monitor.Map;
            if (map.Tenants.Find(VolumeTenants.TagOf(number)) is { Tag: uint tag })
            {
                Set(
                    VolumeTenants.SnapshotsKey(tag),
                    VolumeTenants.FormatSnapshots(change(VolumeTenants.SnapshotsOf(map, tag)))
                );
            }
        }

        private Epoch Set(string key, string? value)
        {
            cluster.Monitor.ChangeNow(increment => increment.Configuration[key] = value);
            return cluster.Monitor.Map.Epoch;
        }
    }
}
