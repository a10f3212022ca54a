using System.Security.Cryptography;
using Google.Protobuf;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Mirror;
using Storage.Monitor;
using Storage.Monitor.Trials;
using Storage.Tests.Kit.Client;
using Storage.Tests.Kit.Osd;
using Storage.Volumes;
using Xunit;
using Admin = Storage.Rpc.Admin;

namespace Storage.Services.Tests;

/// <summary>Real OSDs in virtual time, the monitors' own methods on their map, S3 in memory, and a bucket for backups.
/// The subjects of changes lie in <c>pool</c>, and belong to the tenant <c>acme</c>.</summary>
internal sealed class DependencyWorld : IDisposable
{
    public const string Space = "pool/acme";
    public const string Vm = "pool/acme/vm";
    public const string Team = "pool/acme/team";
    public const string Nightly = "pool/acme/nightly";
    public const string Host = "iqn.2004-10.com.example:a";

    private static readonly byte[] s_key = NewKey();
    private static readonly Guid s_peer = new(7, 0, 0, new byte[8]);

    private readonly MemoryObjectClient _s3 = new();
    private long _lastPool = 10;

    public DependencyWorld(bool isTiered = false)
    {
        Jobs = new JobWorld(Backups.Cluster);
        Tier = isTiered ? Backups.Cluster.Cluster.AddTier() : 0;
        Monitor.ChangeNow(increment =>
            increment.Security = new ClusterSecurity { Mode = NetworkMode.Mixed }.ChangesSince(ClusterSecurity.None)
        );
        Monitor.EditPool(OsdCluster.Pool, pool => pool with { Application = "block" });
        Services = On(Backups.Cluster.NewStore());
        Operator = Caller.Self with { Warn = Told.Add };
    }

    public BackupWorld Backups { get; } = new();

    public JobWorld Jobs { get; }

    public ClusterServices Services { get; }

    public VolumeStore Store => Services.Context.Store;

    public MapAuthority Monitor => Backups.Cluster.Cluster.Monitor;

    /// <summary>The id of the second tier of <c>pool</c>, if it has one.</summary>
    public long Tier { get; }

    public Caller Operator { get; }

    public Caller Tenant { get; private set; } = null!;

    /// <summary>What <see cref="Operator"/> was told.</summary>
    public List<string> Told { get; } = [];

    /// <summary>The snapshot that <see cref="ChangeKind.RemoveSnapshot"/> removes.</summary>
    public string Snapshot { get; set; } = "s";

    /// <summary>The key that <see cref="ChangeKind.RemoveS3Key"/> removes.</summary>
    public S3KeyPair S3Key { get; private set; } = new();

    public MemoryObjectClient S3 => _s3;

    public HashSet<ChangeKind> Made { get; } = [];

    public ClusterServices On(VolumeStore plain) =>
        new(
            new ServiceContext
            {
                Store = new VolumeStore(plain.Client, plain.Time, plain.Random, new Monitors(this, plain.Authority))
                {
                    LockTimes = plain.LockTimes,
                },
                SharedClient = _s3,
                Cpu = Gateway.CpuWorker.Inline,
                Admin = () => throw new InvalidOperationException("this cluster has no admin API"),
                Name = "test",
                Jobs = JobWorld.Quick,
                Schedules = JobWorld.QuickSchedules,
            }
        );

    /// <summary>Runs a test that begins with the namespace, its tenant, and a volume that holds the number 1.</summary>
    public void Run(Func<Task> test) =>
        Backups.Run(async () =>
        {
            await Store.Client.ConfirmMapAsync();
            await Services.Namespaces.CreateAsync(new() { Namespace = Space }, Caller.Self, default);
            await NewTenantAsync();
            await Jobs.CreateAsync(Vm, 1);
            await test();
        });

    /// <summary>Makes a change of the usual subject, as its face does.</summary>
    public async Task ChangeAsync(ChangeKind change)
    {
        Caller by = Operator;
        await (
            change switch
            {
                ChangeKind.RemovePool => RemovePoolAsync("pool"),
                ChangeKind.RenamePool => RenamePoolAsync("pool", "renamed"),
                ChangeKind.RestorePool => AdminAsync(
                    "PoolTrashRestore",
                    new Admin.PoolTrashRestoreRequest { Pool = "pool" }
                ),
                ChangeKind.RemoveTier => DrainAsync("own"),
                ChangeKind.CreateNamespace => Services.Namespaces.CreateAsync(new() { Namespace = Space }, by, default),
                ChangeKind.RemoveNamespace => Services.Namespaces.RemoveAsync(new() { Namespace = Space }, by, default),
                ChangeKind.TrashVolume => Services.Volumes.RemoveAsync(new() { Volume = Vm }, by, default),
                ChangeKind.DestroyVolume => Services.Volumes.RemoveAsync(
                    new() { Volume = Vm, Now = true },
                    by,
                    default
                ),
                ChangeKind.PurgeVolume => Services.Trash.PurgeAsync(
                    new() { Volume = Vm, MustExist = true },
                    by,
                    default
                ),
                ChangeKind.RenameVolume => RenameAsync(Vm, Vm + "2"),
                ChangeKind.MoveVolume => MoveAsync(Vm, "fast/vm"),
                ChangeKind.RestoreFromTrash => Services.Trash.RestoreAsync(new() { Volume = Vm }, by, default),
                ChangeKind.RestoreBackup => Backups.RestoreAsync(Vm, Vm, by, Services),
                ChangeKind.RemoveSnapshot => Services.Snapshots.RemoveAsync(
                    new() { Snapshot = $"{Vm}@{Snapshot}" },
                    by,
                    default
                ),
                ChangeKind.RemoveGroup => Services.Groups.RemoveAsync(new() { Group = Team }, by, default),
                ChangeKind.RemoveSchedule => UnscheduleAsync(Nightly),
                ChangeKind.RemoveBlockTarget => Services.Targets.RemoveAsync(new() { Volume = Vm }, by, default),
                ChangeKind.RemoveBackupTarget => Services.BackupTargets.RemoveAsync(
                    new() { Name = "store" },
                    by,
                    default
                ),
                ChangeKind.RemovePeer => Services.Peers.RemoveAsync(new() { Peer = "away" }, by, default),
                ChangeKind.RemoveS3User => Services.S3Users.RemoveAsync(new() { User = "alice" }, by, default),
                ChangeKind.RemoveS3Key => Services.S3Users.RemoveKeyAsync(
                    new() { User = "alice", AccessKey = S3Key.AccessKey },
                    by,
                    default
                ),
                ChangeKind.RemoveIdentity => RemoveIdentityAsync("acme"),
                ChangeKind.RemoveNode => RemoveIdentityAsync("node.n2"),
                _ => throw new InvalidOperationException($"say here how {change} is made"),
            }
        );
        Made.Add(change);
    }

    /// <summary>Lets the monitors' own method work on a copy of the map, and publishes what it has changed.</summary>
    /// <exception cref="RefusedException">They refuse.</exception>
    public async Task<bool> AdminAsync(string method, IMessage request)
    {
        // The copy takes its time from the map, which has none here. Both go through one more epoch to give it one.
        ClusterMap before = Monitor.Map;
        var tick = new ClusterMapIncrement
        {
            Epoch = before.Epoch.Next,
            Level = before.Level,
            ModifiedUnixMilliseconds = Store.Time.GetUtcNow().ToUnixTimeMilliseconds(),
        };
        var trial = new MapTrial(ModelCluster.FiguresOf(before.Apply(tick), 0));
        ClusterMap begun = trial.Map;
        Monitor.ChangeNow(increment => increment.Configuration["test/of/epoch"] = $"{increment.Epoch}");
        if (trial.Run(method, request) is { IsNone: false } refusal)
        {
            throw new RefusedException(refusal.Reason, refusal.Message);
        }

        ClusterMap after = trial.Map;
        Monitor.ChangeNow(increment =>
        {
            increment.Pools.AddRange(after.Pools.Where(pool => !ReferenceEquals(pool, begun.FindPool(pool.Id))));
            increment.RemovedPools.AddRange(
                begun.Pools.Select(pool => pool.Id).Where(id => after.FindPool(id) is null)
            );
            increment.Security = after.Security.ChangesSince(begun.Security);
            foreach (string key in after.Configuration.Keys.Union(begun.Configuration.Keys))
            {
                if (after.Configuration.GetValueOrDefault(key) != begun.Configuration.GetValueOrDefault(key))
                {
                    increment.Configuration[key] = after.Configuration.GetValueOrDefault(key);
                }
            }
        });
        await ShowMapAsync();
        return true;
    }

    public async Task AddPoolAsync(string name, string application = "block")
    {
        Monitor.ChangeNow(increment =>
            increment.Pools.Add(
                new PoolInfo
                {
                    Id = ++_lastPool,
                    Name = name,
                    Size = 3,
                    MinSize = 2,
                    PgCount = 1,
                    Application = application,
                    Created = increment.Epoch,
                }
            )
        );
        await ShowMapAsync();
    }

    /// <summary>Makes a pool wait for a fourth OSD, which does not exist, or lets it serve again.</summary>
    public async Task SetDownAsync(string name, bool isDown = true)
    {
        Monitor.EditPool(Monitor.Map.FindPool(name)!.Id, pool =>
            pool with
            {
                Size = isDown ? 4 : 3,
                MinSize = isDown ? 4 : 2,
            }
        );
        await ShowMapAsync();
    }

    public Task<bool> RemovePoolAsync(
        string pool,
        Waiver waiver = Waiver.None,
        ClusterServices? services = null,
        bool now = false
    ) =>
        (services ?? Services).Dependents.RemovePoolAsync(
            pool,
            waiver,
            now,
            (_, ties) =>
                AdminAsync(
                    "PoolRemove",
                    new Admin.PoolRemoveRequest
                    {
                        Name = pool,
                        Confirmed = true,
                        Now = now,
                        NeededBy = { ties.NeededBy },
                        ReadsFrom = { ties.ReadsFrom },
                    }
                ),
            Operator,
            default
        );

    public Task RenamePoolAsync(string pool, string name) =>
        Services.Dependents.RenamePoolAsync(
            pool,
            name,
            () =>
                AdminAsync(
                    "PoolSet",
                    new Admin.PoolSetRequest
                    {
                        Name = pool,
                        Key = "name",
                        Value = name,
                        Confirmed = true,
                    }
                ),
            Operator,
            default
        );

    public Task DrainAsync(string tier, bool cancels = false) =>
        AdminAsync(
            "PoolTierDrain",
            new Admin.PoolTierDrainRequest
            {
                Pool = "pool",
                Tier = tier,
                Cancel = cancels,
                Confirmed = true,
            }
        );

    /// <summary>Makes an identity. All have the same key, so that only their epochs tell them apart.</summary>
    public async Task<Caller> AddIdentityAsync(string name, string allow)
    {
        var request = new Admin.AuthCreateRequest
        {
            Name = name,
            Allow = { allow },
            PublicKey = ByteString.CopyFrom(s_key),
        };
        await AdminAsync("AuthCreate", request);
        return new Caller(new Principal(name, Entity.FingerprintOf(s_key), Since: Monitor.Map.Epoch));
    }

    /// <summary>Lets a machine with a new key join as <c>n2</c>, and returns its root.</summary>
    public async Task<Caller> AddNodeAsync()
    {
        byte[] key = NewKey();
        var request = new Admin.AuthCreateRequest
        {
            Name = "node.n2",
            Allow = { "node" },
            Addresses = { "127.0.0.2" },
            PublicKey = ByteString.CopyFrom(key),
        };
        await AdminAsync("AuthCreate", request);
        return new Caller(new Principal(request.Name, Entity.FingerprintOf(key), EntityRole.Node));
    }

    public async Task NewTenantAsync(string name = "acme") =>
        Tenant = await AddIdentityAsync(name, "volumes rw pool=pool namespace=acme");

    public async Task RemoveIdentityAsync(string name)
    {
        await AdminAsync("AuthRemove", new Admin.AuthNameRequest { Name = name });
        Told.AddRange(await Services.Dependents.ListLeftByIdentityAsync(name, Operator, default));
    }

    /// <summary>Makes the pool, if it is missing, and the namespace again, with another tenant and volume.</summary>
    public async Task ReuseNamesAsync()
    {
        await (Monitor.Map.FindPool("pool") is null ? AddPoolAsync("pool") : Task.CompletedTask);
        await Services.Namespaces.CreateAsync(new() { Namespace = Space, Exclusive = true }, Caller.Self, default);
        await NewTenantAsync("next");
        await Jobs.CreateAsync(Vm, 2);
    }

    public Task RemoveAsync(string volume, bool now = true) =>
        Services.Volumes.RemoveAsync(
            new()
            {
                Volume = volume,
                Now = now,
                WithSnapshots = true,
            },
            Caller.Self,
            default
        );

    public Task RenameAsync(string volume, string name) =>
        Services.Volumes.RenameAsync(new() { Volume = volume, NewName = name }, Operator, default);

    public Task MoveAsync(string volume, string to) =>
        Services.Jobs.RunAsync(
            Services.Move,
            new MoveVolumeRequest { Volume = volume, Target = to },
            Operator,
            default
        );

    public Task SnapshotAsync(string volume = Vm) =>
        Services.Snapshots.CreateAsync(new() { Snapshot = volume + "@s" }, Caller.Self, default);

    /// <summary>Clones a snapshot of a volume, and removes the snapshot, so that only the clone keeps it.</summary>
    public async Task CloneAsync(string volume, string clone)
    {
        await SnapshotAsync(volume);
        await Services.Clones.CreateAsync(new() { Snapshot = volume + "@s", Volume = clone }, Caller.Self, default);
        await Services.Snapshots.RemoveAsync(new() { Snapshot = volume + "@s" }, Caller.Self, default);
    }

    public Task FlattenAsync(string clone) =>
        Services.Jobs.RunAsync(Services.Flatten, new FlattenVolumeRequest { Volume = clone }, Caller.Self, default);

    public Task GroupAsync(string group, params string[] volumes) =>
        Services.Groups.CreateAsync(new() { Group = group, Volumes = { volumes } }, Caller.Self, default);

    public async Task<string[]> MembersAsync(string group) =>
        [.. (await Services.Groups.GetAsync(new() { Group = group }, Caller.Self, default)).Volumes];

    /// <summary>Makes a schedule of snapshots that is due each second, or one of backups.</summary>
    public Task ScheduleAsync(string volume = Vm, string group = "", string target = "", Caller? by = null) =>
        Services.Schedules.CreateAsync(
            new()
            {
                Schedule = "nightly",
                Volume = group.Length == 0 ? volume : "",
                Group = group,
                Target = target,
                EverySeconds = target.Length == 0 ? 1 : 3600,
                Keep = new() { Last = target.Length == 0 ? 100 : 1 },
                Replace = true,
            },
            by ?? Caller.Self,
            default
        );

    public Task UnscheduleAsync(string schedule) =>
        Services.Schedules.RemoveAsync(new() { Schedule = schedule, MustExist = true }, Operator, default);

    public async Task<Schedule[]> SchedulesAsync() =>
        [.. (await Services.Schedules.ListAsync(new(), Caller.Self, default)).Schedules];

    /// <summary>Lets the schedules of all pools run once.</summary>
    public async Task TickAsync()
    {
        await Jobs.PauseAsync(TimeSpan.FromSeconds(1.1));
        foreach (PoolInfo pool in Store.Client.Map!.Pools.Where(VolumeName.MayHoldVolumes))
        {
            await new ScheduleRunner(Services, Jobs.Log.Add, _ => { }).CatchUpAsync(pool, default);
        }

        // A runner does not wait for the runs that it has begun, and they end within their claim.
        await Jobs.PauseAsync(2 * JobWorld.QuickSchedules.Claim);
    }

    /// <summary>Whether a schedule takes a snapshot of a volume.</summary>
    public async Task<bool> IsProtectedAsync(string volume)
    {
        List<string> before = await Backups.Cluster.SnapshotsAsync(volume);
        await TickAsync();
        return (await Backups.Cluster.SnapshotsAsync(volume)).Except(before).Any();
    }

    /// <summary>Lets a gateway make the first backup of the only schedule.</summary>
    public async Task AwaitScheduledBackupAsync()
    {
        await using JobWorld.RunningGateway gateway = Jobs.Start();
        await Jobs.UntilAsync(async () => Assert.Single(await SchedulesAsync()).HasLastRun);
    }

    public Task OpenTargetAsync(params string[] allow)
    {
        AddBackupTargetRequest request = Backups.Target(allow);
        request.Replace = true;
        return Services.BackupTargets.AddAsync(request, Caller.Self, default);
    }

    public async Task<string[]> AllowedAsync() =>
        [
            .. (await Services.BackupTargets.ListAsync(new(), Caller.Self, default))
                .Targets.Single(one => one.Name == "store")
                .Allow,
        ];

    /// <summary>Backs a volume up to a target that is open to its tenant, who does that.</summary>
    public async Task BackUpAsync()
    {
        await OpenTargetAsync(Space);
        await Backups.BackUpAsync(Vm, Tenant, Services);
    }

    public async Task<int> CountBackupsAsync(Caller caller) =>
        (await Services.Backups.ListAsync(new() { Target = "store" }, caller, default)).Backups.Count;

    /// <summary>Starts a backup job, which waits because no gateway runs.</summary>
    public async Task<Job> StartJobAsync(string volume = Vm, Caller? by = null, string target = "store")
    {
        await (target == "store" ? OpenTargetAsync(Space) : Task.CompletedTask);
        var request = new CreateBackupRequest { Target = target, Volumes = { volume } };
        return await Services.Jobs.StartAsync(Services.BackupJob, request, by ?? Caller.Self, default);
    }

    public async Task CancelAsync(Job job)
    {
        await Services.Jobs.CancelAsync(new() { Id = job.Id }, Caller.Self, default);
        await Jobs.DrainAsync();
    }

    public Task<BlockTarget> ExportAsync(string volume = Vm, Caller? by = null) =>
        Services.Targets.AddAsync(
            new()
            {
                Volume = volume,
                Protocol = "iscsi",
                Hosts = { Host },
                Authenticate = true,
            },
            by ?? Caller.Self,
            default
        );

    public Task<BlockTarget> TargetOfAsync(string volume) =>
        Services.Targets.GetAsync(new() { Volume = volume }, Caller.Self, default);

    /// <summary>Mirrors a volume, a group or a pool to a peer without an address, so nothing is dialled.</summary>
    public async Task MirrorAsync(string name)
    {
        await (
            Monitor.Map.FindPool("records") is null
                ? AddPoolAsync("records", PoolInfo.MirrorApplication)
                : Task.CompletedTask
        );
        var peers = new MirrorTable<MirrorPeer>(Store.Client, Monitor.Map.FindPool("records")!.Id, "peer/");
        await peers.PutAsync(s_peer.ToString(), new(new(s_peer, "away", [], [], true), "secret", true, true), default);
        await Services.Mirrors.EnableAsync(new() { Name = name }, Caller.Self, default);
    }

    public async Task UnmirrorAsync(string name) =>
        Assert.All((await Services.Mirrors.DisableAsync(new() { Name = name }, Caller.Self, default)).Results, one =>
            Assert.True(one.Done, one.Message)
        );

    public async Task<string[]> MirrorsAsync() =>
        [.. (await MirrorSite.MirrorsOf(Store.Client, Monitor.Map.FindPool("records")!.Id).ListAsync(default)).Keys];

    /// <summary>Gives the cluster S3, with the user <c>alice</c>, who has a key.</summary>
    public async Task AddS3Async()
    {
        await AddPoolAsync("s3.index", "object");
        await AddPoolAsync("s3.data", "object");
        await Services.S3Users.CreateAsync(new() { Id = "alice" }, Caller.Self, default);
        S3Key = await Services.S3Users.CreateKeyAsync(new() { User = "alice" }, Caller.Self, default);
    }

    public async Task ShowMapAsync()
    {
        _s3.Map = Monitor.Map.WithoutTrash;
        foreach (
            VolumeStore store in (VolumeStore[])
                [Store, Jobs.Store, Jobs.Observer.Context.Store, Backups.Services.Context.Store]
        )
        {
            await store.Client.WaitForMapAsync(Monitor.Map.Epoch);
        }
    }

    public void ExpectTold(params string[] parts) =>
        Assert.True(
            Told.Exists(text => parts.All(part => text.Contains(part, StringComparison.Ordinal))),
            $"nothing that was told has {string.Join(" and ", parts)}: {string.Join('\n', Told)}"
        );

    public void Dispose() => Backups.Dispose();

    private static byte[] NewKey()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        return key.ExportSubjectPublicKeyInfo();
    }

    // Namespaces get no tags here: TenantWorld has those.
    private sealed class Monitors(DependencyWorld world, IVolumeAuthority plain)
        : IVolumeAuthority,
            ITenantAuthority,
            IShareAuthority
    {
        public async ValueTask<Epoch> SetShareAsync(
            Guid volume,
            ShareRecord? before,
            ShareRecord? after,
            CancellationToken cancellation
        )
        {
            var request = new Admin.ShareSetRequest
            {
                Volume = volume.ToString(),
                Expected = before?.Encode() ?? "",
                Record = after?.Encode() ?? "",
            };
            await world.AdminAsync("ShareSet", request);
            return world.Monitor.Map.Epoch;
        }

        public ValueTask<ulong> CreateAsync(long pool, ulong request, CancellationToken cancellation) =>
            plain.CreateAsync(pool, request, cancellation);

        public ValueTask<Epoch> PublishAsync(long pool, CancellationToken cancellation) =>
            plain.PublishAsync(pool, cancellation);

        public ValueTask RemoveAsync(long pool, ulong snapshot, CancellationToken cancellation) =>
            plain.RemoveAsync(pool, snapshot, cancellation);

        public ValueTask<Epoch> FenceAsync(ulong lockOwner, CancellationToken cancellation) =>
            plain.FenceAsync(lockOwner, cancellation);

        public ValueTask<Epoch> CreateTagAsync(long pool, string name, CancellationToken cancellation) =>
            new(Epoch.None);

        public ValueTask<Epoch> ReleaseAsync(
            long pool,
            ulong volume,
            IEnumerable<ulong> snapshots,
            CancellationToken cancellation
        ) => throw new InvalidOperationException("no volume has a tag");

        public ValueTask ForgetAsync(long pool, ulong volume, CancellationToken cancellation) =>
            throw new InvalidOperationException("no volume has a tag");

        public async ValueTask<Epoch> RetireAsync(long pool, string name, CancellationToken cancellation)
        {
            await world.AdminAsync(
                "NamespaceRetire",
                new Admin.NamespaceRetireRequest { PoolId = pool, Namespace = name }
            );
            return world.Monitor.Map.Epoch;
        }
    }
}
