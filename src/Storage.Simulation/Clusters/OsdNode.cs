using System.Globalization;
using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.ObjectStore.Memory;
using Storage.Osd;
using Storage.Rpc.Admin;
using Storage.Simulation.Checking;
using Storage.Simulation.Disks;
using Storage.Simulation.Processes;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Clusters;

/// <summary>An OSD with its disk.</summary>
internal sealed class OsdNode : SimulatedNode, IDisposable
{
    public const int Port = 6800;

    private const long Capacity = 256 << 20;
    private const double FullRatio = 0.95;

    private static readonly Dictionary<OsdId, Epoch> s_nobody = [];
    private static readonly TimeSpan s_slowest = TimeSpan.FromMilliseconds(400);

    // Longer than any run: the model of a real store commits when that store does.
    private static readonly TimeSpan s_modelLatency = TimeSpan.FromDays(1);

    private readonly Guid _uuid;
    private readonly (TimeSpan Min, TimeSpan Max) _commitLatency;
    private OsdProcess? _daemon;
    private RealDisk? _real;
    private bool _isFormatted;

    public OsdNode(SimulatedCluster cluster, int number)
        : base(cluster, EntityKind.Osd, (ulong)number, $"osd.{number}", $"osd{number}")
    {
        Id = new OsdId(number);
        _uuid = DrawUuid();
        _commitLatency = DrawCommitLatency();
    }

    public OsdId Id { get; }

    /// <summary>Its disk, as the process sees it; null before the first start.</summary>
    public NodeStore? Store { get; private set; }

    /// <summary>Sees each transaction that the disk has taken, in all lives of the OSD.</summary>
    public Action<MemoryObjectStore, Transaction>? Submitted { get; set; }

    /// <summary>Its disk as a thing that outlives processes.</summary>
    public MemoryDisk Disk { get; private set; } = NewDisk();

    /// <summary>Set while the disk is to fail: the daemon ends for it, and that is right.</summary>
    public bool IsFailing { get; private set; }

    /// <summary>Whether its disk has ever failed a write, or damaged a block.</summary>
    public bool HasHadDiskErrors { get; private set; }

    /// <inheritdoc/>
    protected override bool IsEnding => IsFailing;

    /// <summary>The OSD to which its mover has sent the last operation.</summary>
    public OsdId LastAsked { get; private set; } = OsdId.None;

    /// <summary>What makes its id known to the monitors.</summary>
    public OsdCreateRequest CreateRequest() =>
        new()
        {
            Uuid = _uuid.ToString(),
            Osd = Id.Value,
            CrushWeight = 1,
            DeviceClass = Tiers.TierOperator.ClassOf(Cluster.Scenario, Id.Value),
            Location = { ["root"] = "default", ["host"] = Host },
        };

    /// <summary>What this OSD says of a PG; null if it does not run or does not know it.</summary>
    public GroupState? StateOf(PgId group) => _daemon?.StateOf(group);

    /// <summary>A PG on this OSD; null if it does not run or does not hold it.</summary>
    public GroupView? FindGroup(PgId group) => _daemon?.FindGroup(group);

    /// <summary>How often its process took each rare path; empty while it does not run.</summary>
    public IReadOnlyList<long> RarePaths => _daemon?.RarePaths ?? [];

    /// <summary>Background work of its process that had not ended after seconds.</summary>
    public long OverdueWork => _daemon?.OverdueWork ?? 0;

    /// <summary>Lists what its process has not ended, once everything is at rest.</summary>
    public void ListLeftovers(List<string> left) => _daemon?.ListLeftovers(left);

    /// <summary>The map that its process has.</summary>
    public ClusterMap? Map => _daemon?.Map;

    /// <summary>The map of an epoch, as far as its process has it.</summary>
    public ClusterMap? MapAt(Epoch epoch) => _daemon?.MapAt(epoch);

    /// <summary>The oldest map on its disk, as its process has it.</summary>
    public Epoch OldestMap => _daemon?.OldestMap ?? Epoch.None;

    /// <summary>Since when it has been up with the disk that it has.</summary>
    public Epoch DiskSince => _daemon?.DiskSince ?? Epoch.None;

    /// <inheritdoc cref="OsdDaemon.LostBefore"/>
    public Epoch LostBefore => _daemon?.LostBefore ?? Epoch.None;

    /// <summary>Lives of other OSDs that it holds to be over, by the epoch in which they began.</summary>
    public IReadOnlyDictionary<OsdId, Epoch> KnownDead => _daemon?.KnownDead ?? s_nobody;

    /// <summary>Whether its process has seen itself up in the map, which may still show the life before.</summary>
    public bool IsUp => _daemon is { IsUp: true };

    /// <summary>What its disk is known to have made durable.</summary>
    public DurableGroups Durable { get; private set; } = new();

    /// <summary>Whether an empty disk took the place of one that held data.</summary>
    public bool WasReplaced { get; private set; }

    /// <summary>PGs whose split has left work for its process.</summary>
    public int SplitsUnderWay => _daemon?.SplitsUnderWay ?? 0;

    /// <summary>Objects that its process has begun to move between tiers, or to settle.</summary>
    public int MovesUnderWay => _daemon?.MovesUnderWay ?? 0;

    /// <summary>The collection that an object of a PG lies in, as far as a process runs that knows it.</summary>
    public CollectionId Locate(CollectionId group, ObjectId id) => _daemon?.Locate(group, id) ?? group;

    /// <summary>Version of the copy of an object on its disk, whether the process runs or not; Zero if there is
    /// none.</summary>
    public PgVersion VersionOf(CollectionId collection, ObjectId id) =>
        Store is null ? PgVersion.Zero : StoredGroups.VersionOf(Store, Locate(collection, id), id);

    /// <summary>Which shard of an object its disk has; null for a whole copy, and if there are no bytes.</summary>
    public StoredShard? ShardOf(CollectionId collection, ObjectId id) =>
        Store is null ? null : StoredGroups.ShardOf(Store, Locate(collection, id), id);

    /// <summary>All objects on its disk that a predicate accepts.</summary>
    public List<(CollectionId Collection, ObjectId Object)> ListObjects(Predicate<ObjectId> which)
    {
        var copies = new List<(CollectionId, ObjectId)>();
        var objects = new List<ObjectId>();
        foreach (CollectionId collection in Store?.ListCollections() ?? [])
        {
            objects.Clear();
            Store!.ListObjects(collection, null, int.MaxValue, objects);
            copies.AddRange(objects.Where(id => which(id)).Select(id => (collection, id)));
        }

        return copies;
    }

    /// <summary>All objects of one pool on its disk that a predicate accepts.</summary>
    public List<(CollectionId Collection, ObjectId Object)> ListObjects(long pool, Predicate<ObjectId> which) =>
        ListObjects(which).FindAll(copy => copy.Collection.Group.Pool == pool);

    /// <summary>The network of the client with which its process moves objects between tiers.</summary>
    public ITransport CreateMoverTransport(ulong client) =>
        CreateTransport(EntityKind.Client, client, new MoverWatch(this));

    protected override IMessageWatch CreateWatch() => new OsdMessageWatch(Cluster, this);

    /// <summary>Puts an empty disk in the place of the old one; the process must not run.</summary>
    public void ReplaceDisk()
    {
        Note("gets an empty disk");
        Dispose();
        Disk = NewDisk();
        _isFormatted = false;
        Durable = new DurableGroups();
        WasReplaced = true;
        Cluster.Damaged.RemoveWhere(damaged => damaged.Osd == Id);
        Cluster.Receipts.OnDiskReplaced(Id);
    }

    /// <summary>The newest epoch when its disk last went back behind what it had confirmed; none if it never did.
    /// </summary>
    public Epoch ForgotAt { get; private set; }

    /// <summary>Whether it has started again from a disk that went back during an interval. That disk may know the
    /// interval and lack its work, but the new life has no part in it.</summary>
    public bool HasGoneBackIn(Epoch interval) =>
        Cluster.Coverage.Exempts(Exemption.MemberWentBack, ForgotAt >= interval && !IsUp);

    /// <summary>The machine loses power, and its disk the last writes that it has confirmed.</summary>
    /// <param name="pick">Chooses how many, and what a mount sees of that.</param>
    public void LoseWrites(int pick)
    {
        _real?.BreakPromises();
        Crash(power: true);
        Note("has lost confirmed writes");
        ForgotAt = Cluster.NewestMap?.Epoch ?? ForgotAt;
        if (_real is null)
        {
            Disk.GoBackTo(Disk.Transactions - Math.Min(Disk.Transactions - 1, 1UL << (pick % 5)));
            Disk.JournalDamage = (pick % 3) switch
            {
                0 => Disk.JournalDamage with { TornAt = (ulong)Starts },
                1 => Disk.JournalDamage with { CutAt = (ulong)Starts },
                _ => Disk.JournalDamage,
            };
        }
    }

    /// <summary>The machine loses power, and its disk is restored from an older copy.</summary>
    /// <param name="pick">Chooses how old.</param>
    /// <param name="transactions">Or how many transactions the copy has; not for a real store.</param>
    public void RestoreOlderDisk(int pick, ulong? transactions = null)
    {
        Crash(power: true);
        Note("gets an older copy of its disk");
        ForgotAt = Cluster.NewestMap?.Epoch ?? ForgotAt;
        _real?.RestoreBackup();
        if (_real is null)
        {
            Disk.GoBackTo(transactions ?? 1 + ((ulong)pick % Disk.Transactions));
        }
    }

    /// <summary>Lets the next write of the real store land where a recent one did.</summary>
    public void MisdirectDeviceWrite()
    {
        HasHadDiskErrors = true;
        _real!.MisdirectNextWrite();
    }

    /// <summary>Removes the files of the real store, if there is one.</summary>
    public void Dispose()
    {
        _real?.Dispose();
        _real = null;
    }

    /// <summary>Damages a block at rest.</summary>
    /// <param name="pick">Chooses the object, among those with data, and the block.</param>
    /// <param name="damage">How.</param>
    /// <param name="may">Whether an object of a name may be damaged here.</param>
    /// <returns>False if there is none.</returns>
    public bool Damage(int pick, BlockDamage damage, Func<string, bool> may)
    {
        if (Store is null || !IsRunning)
        {
            return false;
        }

        var found = new List<(CollectionId Collection, ObjectId Object, long Offset)>();
        var objects = new List<ObjectId>();
        var extents = new List<DataExtent>();
        foreach (CollectionId collection in Store.ListCollections())
        {
            objects.Clear();
            Store.ListObjects(collection, null, int.MaxValue, objects);
            foreach (ObjectId id in objects)
            {
                if (id.Name.Length == 0 || !may(id.Name) || !Store.TryStat(collection, id, out long size))
                {
                    continue;
                }

                Store.ListExtents(collection, id, 0, size, extents);
                foreach (DataExtent extent in extents)
                {
                    for (
                        long at = extent.Offset / StoreLimits.BlockSize * StoreLimits.BlockSize;
                        at < extent.Offset + extent.Length;
                        at += StoreLimits.BlockSize
                    )
                    {
                        found.Add((collection, id, at));
                    }
                }
            }
        }

        if (found.Count == 0)
        {
            return false;
        }

        (CollectionId where, ObjectId what, long offset) = found[pick % found.Count];
        return DamageBlock(where, what, offset, damage);
    }

    /// <summary>Lets a coming write land on another object's block: neither block is then what its checksum
    /// says.</summary>
    /// <param name="pick">Chooses the other block.</param>
    /// <param name="may">Whether an object of a name may be damaged here.</param>
    public void MisdirectWrite(int pick, Func<string, bool> may)
    {
        if (Store is not null && IsRunning)
        {
            Store.MisdirectNext = (collection, id, offset) =>
                id.Name.Length > 0
                && may(id.Name)
                && Damage(pick, BlockDamage.Flipped, name => name != id.Name && may(name))
                && DamageBlock(collection, id, offset, BlockDamage.Flipped);
        }
    }

    /// <summary>Ends <see cref="MisdirectWrite"/>, if no write has come since.</summary>
    public void DirectWrites()
    {
        if (Store is not null)
        {
            Store.MisdirectNext = null;
        }
    }

    /// <summary>The disk reports errors for writes and syncs; the daemon ends.</summary>
    /// <returns>False if it does not run.</returns>
    public bool FailWrites()
    {
        if (!IsRunning || IsPaused || !Loop!.IsAlive)
        {
            return false;
        }

        Note("cannot write to its disk");
        IsFailing = HasHadDiskErrors = true;
        Loop.Run(_ => Store!.Inner.FailWrites(new IOException("input/output error, injected")), null);
        return true;
    }

    /// <summary>What is wrong with what this OSD keeps of a PG for snapshots.</summary>
    public string? FindSnapshotFault(PgId group, SnapshotIntervals live) => _daemon?.FindSnapshotFault(group, live);

    /// <summary>What scrub knows of a PG; null if this OSD does not run or does not hold it.</summary>
    public ScrubStatus? ScrubStatusOf(PgId group) => _daemon?.ScrubStatusOf(group);

    /// <summary>Orders a deep scrub that repairs.</summary>
    public void Repair(PgId group) => _daemon?.Repair(group);

    /// <summary>Stops the process in good order.</summary>
    /// <param name="stopped">Called when it has ended; not if something else ends it before.</param>
    public void Stop(Action stopped)
    {
        Note("is to stop");
        Loop!.Run(
            _ =>
                _daemon?.Stop(() =>
                {
                    Crash();
                    stopped();
                }),
            null
        );
    }

    /// <summary>Gives up what no OSD has any more of a PG's objects, as soon as the daemon gets to it.</summary>
    public void GiveUpUnfound(PgId group, bool revert) =>
        Loop!.Run(
            _ =>
            {
                if (_daemon?.TryGiveUpUnfound(group, revert) == true)
                {
                    Cluster.Coverage.Count("beyond.unfound_given_up");
                }
            },
            null
        );

    /// <summary>What scrub found wrong.</summary>
    public string? ListInconsistent(PgId group) => _daemon?.ListInconsistent(group);

    /// <summary>Leaves the disk room for a few blocks only, or all it needs.</summary>
    /// <param name="blocks">Blocks that can still be written; null to lift the limit.</param>
    public void LimitSpace(int? blocks)
    {
        Note(blocks is null ? "has room again" : $"has room for {blocks} blocks only");
        Cluster.WasFull |= blocks is not null;

        // An empty disk keeps one block, because a size of 0 tells an OSD that its store has no limit.
        Disk.CapacityBytes = blocks is { } count
            ? Math.Max(StoreLimits.BlockSize, (long)((Disk.UsedBytes + (count * StoreLimits.BlockSize)) / FullRatio))
            : Capacity;
    }

    /// <summary>Limits the room of the metadata database.</summary>
    /// <param name="mebibytes">What is left; null for no limit.</param>
    public void LimitDatabase(int? mebibytes)
    {
        long room = (long?)mebibytes << 20 ?? long.MaxValue;
        if (room != Disk.MetadataRoomBytes)
        {
            Note(mebibytes is null ? "has room for its database again" : $"has {mebibytes} MiB for its database");
            Disk.MetadataRoomBytes = room;

            // As the only fault it must refuse no write. Beside others, the OSD may be needed and have to stay.
            Cluster.WasFull |= Cluster.Scenario.Plan is not { Faults.Count: 1 };
        }
    }

    /// <summary>Slows the disk down.</summary>
    /// <param name="factor">1 for not at all.</param>
    public void SlowDown(double factor)
    {
        factor = Math.Clamp(
            factor,
            1,
            Math.Max(
                1,
                s_slowest
                    / (
                        _commitLatency.Max > Cluster.Scenario.ReadLatency
                            ? _commitLatency.Max
                            : Cluster.Scenario.ReadLatency
                    )
            )
        );
        Note(
            factor > 1
                ? string.Create(CultureInfo.InvariantCulture, $"has a disk {factor:F0} times slower")
                : "has a fast disk again"
        );
        Disk.Slowness = factor;
    }

    /// <summary>The daemon gave up.</summary>
    /// <returns>Whether that was to be expected.</returns>
    public bool OnGaveUp()
    {
        if (IsFailing)
        {
            Cluster.Coverage.Count("osd.died_of_write_error");
            int life = Starts;
            Cluster.Loop.Schedule(
                OsdDaemon.LastReportTime,
                _ =>
                {
                    if (Starts == life)
                    {
                        Crash();
                    }
                },
                null
            );
        }

        return IsFailing;
    }

    /// <summary>Explains a PG.</summary>
    public string? Explain(PgId group) => _daemon?.Explain(group);

    /// <summary>Asserts what must hold between events.</summary>
    public void CheckInvariants() => _daemon?.CheckInvariants();

    private static MemoryDisk NewDisk() => new(Capacity);

    /// <summary>Damages one block of a copy.</summary>
    /// <returns>False if there is no such block.</returns>
    public bool DamageBlock(CollectionId collection, ObjectId id, long offset, BlockDamage damage)
    {
        if (!Store!.Inner.Damage(collection, id, offset, damage))
        {
            return false;
        }

        HasHadDiskErrors = true;
        Cluster.Damaged.Add((Id, id.Name));
        Cluster.Receipts.OnDamaged(Id, id.Name);
        Cluster.Losses.OnDamaged(collection, id, offset);
        Note($"{id} at {offset} is {(damage == BlockDamage.Flipped ? "corrupt" : "unreadable")}");
        return true;
    }

    protected override void Boot(NodeLoop loop, NodeTransport transport, ulong instance, ILogger logger)
    {
        if (Cluster.Scenario.RealStores || Faults.ForgetfulDisks.ArePartOf(Cluster.Scenario))
        {
            Disk.KeepPast();
        }

        if (!_isFormatted)
        {
            var empty = new MemoryObjectStore(loop, Cluster.NextRandom(), Disk);
            OsdDaemon.Format(empty, Cluster.Fsid, Id, _uuid);
            empty.Close();
            _isFormatted = true;
        }

        // In some lives all metadata is cached, in some a little is not, and in some much.
        Random random = Cluster.NextRandom();
        var options = new MemoryStoreOptions
        {
            MissShare = Cluster.Scenario.DisksVary ? random.GetItems<double>([0, 0.03, 0.25], 1)[0] : 0,
            CommitLatencyMin = Cluster.Scenario.RealStores ? s_modelLatency : _commitLatency.Min,
            CommitLatencyMax = _commitLatency.Max,
            ReadLatencyMin = TimeSpan.FromMilliseconds(0.05),
            ReadLatencyMax = Cluster.Scenario.ReadLatency,
            Pool = Cluster.Buffers,
            FreedAfter = Cluster.Scenario.FreedAfter,
        };
        IObjectStore? real = Cluster.Scenario.RealStores ? MountRealStore(loop, random) : null;
        Store = new NodeStore(loop, new MemoryObjectStore(loop, random, Disk, options), Durable, real);
        Store.Submitted = Cluster.Losses.OnSubmitted;
        Store.Submitted += transaction => Cluster.Receipts.OnApplied(this, transaction);
        Store.Submitted += transaction => Submitted?.Invoke(Store.Inner, transaction);
        IsFailing = false;
        _daemon = OsdProcess.Start(this, loop, transport, instance, logger);
    }

    /// <summary>The run is over: what the last life did counts too.</summary>
    public void Collect() => _daemon?.Collect(Cluster.Coverage);

    protected override void OnDead()
    {
        Collect();
        _daemon = null;
        Store!.Crash();
        _real?.Crash();
    }

    private ObjectStore.Disk.DiskObjectStore MountRealStore(NodeLoop loop, Random random)
    {
        _real ??= new RealDisk(Cluster.NextRandom(), _uuid, Cluster.Scenario.Staging);
        ObjectStore.Disk.DiskObjectStore store = _real.Open(loop, CompleteOnDevice, found =>
            Cluster.Coverage.Count(found)
        );
        if (store.DurableTransactions == 0)
        {
            OsdDaemon.Format(store, Cluster.Fsid, Id, _uuid);
        }

        Disk.GoBackTo(Math.Max(1, store.DurableTransactions));
        return store;

        void CompleteOnDevice(Action end)
        {
            TimeSpan latency = _commitLatency.Min + ((_commitLatency.Max - _commitLatency.Min) * random.NextDouble());
            loop.Schedule((latency * Disk.Slowness) + Disk.Delay, _ => EndUnlessHung(end), null);
        }

        // Such a device hangs as a whole, whichever kind of request the fault names.
        void EndUnlessHung(Action end)
        {
            if (Disk.Hanging == ObjectStore.Device.BlockOperations.None)
            {
                end();
            }
            else
            {
                loop.Schedule(TimeSpan.FromMilliseconds(200), _ => EndUnlessHung(end), null);
            }
        }
    }

    // Each disk is of its own kind: some are far slower than the network, always or now and then.
    private (TimeSpan Min, TimeSpan Max) DrawCommitLatency()
    {
        Random random = Cluster.NextRandom();
        TimeSpan longest =
            Cluster.Scenario.CommitLatency
            * (Cluster.Scenario is { Varies: true, DisksVary: true } && random.Next(4) == 0 ? 3 : 1);
        return (
            random.Next(3) == 0 ? longest / 2 : TimeSpan.FromMilliseconds(Math.Min(0.1, longest.TotalMilliseconds)),
            longest
        );
    }

    private Guid DrawUuid()
    {
        byte[] bytes = new byte[16];
        Cluster.NextRandom().NextBytes(bytes);
        return new Guid(bytes);
    }

    private sealed class MoverWatch(OsdNode node) : IMessageWatch
    {
        public void OnReceiving(PeerIdentity peer, in Message message) { }

        public void OnSending(PeerIdentity peer, MessageType type, ReadOnlySpan<byte> body) =>
            node.LastAsked = type == MessageType.Operation ? new OsdId((int)peer.Id) : node.LastAsked;
    }
}
