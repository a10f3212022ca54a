using Storage.Client;
using Storage.Cluster;
using Storage.Crush;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>A pool whose tiers lie on disks of their own, three for each tier, with the objects of one
/// volume.</summary>
internal sealed class TierWorld
{
    public const int ObjectBytes = 64 << 10;
    public const ulong Volume = 0x1234;

    /// <summary>Seconds in which heat halves.</summary>
    public const double HalfLife = 12 * 3600 * Scale;

    private const double Scale = 0.0002;
    private const int DisksPerTier = 3;

    private readonly Random _random = new(5);

    /// <param name="capacities">For each tier but the slowest: the objects that would fill its disks.</param>
    /// <param name="directory">Which tier the pool's own PGs are.</param>
    /// <param name="slowCode">The code of the slowest tier; null for copies.</param>
    /// <param name="sharesDisks">All tiers lie on the disks of the fastest.</param>
    public TierWorld(int[] capacities, int directory = 0, StripeLayout? slowCode = null, bool sharesDisks = false)
    {
        int tiers = capacities.Length + 1;
        Cluster = new OsdCluster(tiers * DisksPerTier);
        CrushMap crush = Cluster.Monitor.Map.Crush;
        for (int osd = 0; osd < tiers * DisksPerTier; osd++)
        {
            crush = crush.WithDeviceClass(osd, $"class{osd / DisksPerTier}");
            Cluster.Disk(osd).CapacityBytes =
                osd / DisksPerTier < capacities.Length ? (long)capacities[osd / DisksPerTier] * ObjectBytes : 1L << 30;
        }

        for (int tier = 0; tier < tiers; tier++)
        {
            crush = crush.WithReplicatedRule($"rule{tier}", "default", "host", $"class{(sharesDisks ? 0 : tier)}");
        }

        Tiers = [.. Enumerable.Range(0, tiers).Select(tier => tier == directory ? Owner : Owner + 1 + tier)];
        Cluster.Monitor.ChangeNow(increment =>
        {
            increment.Crush = crush.Encode();
            increment.Configuration["global/" + TierTime.Setting] = FormattableString.Invariant($"{Scale}");
            increment.Pools.AddRange(
                Tiers.Select(
                    (id, tier) =>
                        new PoolInfo
                        {
                            Id = id,
                            Name = $"pool{id}",
                            TierOf = id == Owner ? 0 : Owner,
                            Tiering =
                                tiers == 1
                                    ? null
                                    : new PoolTiering
                                    {
                                        Tiers = [.. Tiers.Select(pool => new PoolTier(pool, $"tier{pool}"))],
                                        Directory = Owner,
                                        Changed = increment.Epoch,
                                    },
                            Layout = tier == tiers - 1 ? slowCode : null,
                            RuleId = crush.FindRule($"rule{tier}"),
                            PgCount = 8,
                            Created = increment.Epoch,
                        }
                )
            );
        });
        Began = Cluster.Loop.Now;
        Cluster.RunUntil(
            () =>
                Tiers.All(tier =>
                    Enumerable.Range(0, 8).All(seed => Cluster.StateOf(new PgId(tier, (uint)seed)) == "active+clean")
                ),
            "all tiers clean"
        );
    }

    public static long Owner => OsdCluster.Pool + 1;

    public OsdCluster Cluster { get; }

    /// <summary>When the pool was created.</summary>
    public TimeSpan Began { get; }

    /// <summary>The tiers' pools, fastest first.</summary>
    public long[] Tiers { get; }

    /// <summary>Objects that OSDs have moved up or down, as they report.</summary>
    public long Moves => Tiers.SelectMany(Reports).Sum(one => one.Promoted.Objects + one.Demoted.Objects);

    public static string NameOf(int index) => $"{VolumeObjects.DataPrefix}{VolumeObjects.IdOf(Volume)}.{index:x16}";

    public IEnumerable<TierStatistics> Reports(long pool) =>
        Cluster.Monitor.Statistics.Values.Select(osd => osd.Tiers.GetValueOrDefault(pool)).OfType<TierStatistics>();

    /// <summary>The place of the tier that stores an object's data; -1 unless there is exactly one.</summary>
    public int TierOf(string name) =>
        Tiers.Index().Where(tier => Stored(tier.Item, name) > 0).Select(tier => tier.Index).ToArray() is [int only]
            ? only
            : -1;

    public int TierOf(int index) => TierOf(NameOf(index));

    /// <summary>The size of what a tier's primary stores under a name; -1 if it has not even a record.</summary>
    public long Stored(long pool, string name)
    {
        PgId group = ClusterMap.GroupOf(Cluster.Monitor.Map.FindPool(pool)!, Placement.HashName(name));
        var collection = new ObjectStore.CollectionId(group);
        return Cluster.Store(Cluster.Primary(group)).TryStat(collection, Placement.ObjectOf(name), out long size)
            ? size
            : -1;
    }

    public void EditTiers(Func<PoolTiering, PoolTiering> edit, bool isChange = true) =>
        Cluster.Monitor.ChangeNow(increment =>
        {
            PoolInfo owner = Cluster.Monitor.Map.FindPool(Owner)!;
            PoolTiering next = edit(owner.Tiering!);
            increment.Pools.Add(owner with { Tiering = isChange ? next with { Changed = increment.Epoch } : next });
        });

    public void Wish(TierWish wish) =>
        Cluster.Monitor.ChangeNow(increment =>
            increment.Configuration[new WishSubject(WishKind.Volume, Owner, VolumeObjects.IdOf(Volume)).Key] =
                TierWishes.ValueOf(wish)
        );

    public void Fill(int objects, DataUsage use = DataUsage.Normal, int from = 0)
    {
        for (int i = from; i < from + objects; i++)
        {
            Write(NameOf(i), use);
        }
    }

    public void Write(string name, DataUsage use = DataUsage.Normal)
    {
        byte[] data = new byte[ObjectBytes];
        _random.NextBytes(data);
        Execute(name, new ObjectOperation().AddData(OperationCode.Write, 0, data), use);
    }

    public void Execute(string name, ObjectOperation operation, DataUsage use = DataUsage.Normal) =>
        Run(() => ExecuteAsync(name, operation, use));

    /// <summary>Reads from objects at random, at an even rate. Each read takes an object's first bytes.</summary>
    /// <param name="shares">Of the requests, by object.</param>
    /// <param name="requests">How many.</param>
    /// <param name="seconds">In what time.</param>
    /// <param name="use">What the reads say of themselves.</param>
    /// <param name="offset">Where they read.</param>
    public void Load(double[] shares, int requests, double seconds, DataUsage use = DataUsage.Normal, int offset = 0)
    {
        const int Batch = 20;
        double sum = 0;
        double[] bounds = Array.ConvertAll(shares, share => sum += share);
        TimeSpan start = Cluster.Loop.Now;
        for (int done = 0; done < requests; done += Batch)
        {
            Run(() =>
                Task.WhenAll(
                    Enumerable
                        .Range(0, Batch)
                        .Select(_ => ~Array.BinarySearch(bounds, _random.NextDouble() * sum))
                        .Select(index =>
                            ExecuteAsync(NameOf(index), new ObjectOperation().Add(OperationCode.Read, offset, 512), use)
                        )
                )
            );
            TimeSpan ahead = start + TimeSpan.FromSeconds(seconds * (done + Batch) / requests) - Cluster.Loop.Now;
            Cluster.Loop.RunFor(ahead > TimeSpan.Zero ? ahead : TimeSpan.Zero);
        }
    }

    /// <summary>How many of the first objects lie in a tier.</summary>
    public int Count(int tier, int objects) => Enumerable.Range(0, objects).Count(index => TierOf(index) == tier);

    /// <summary>Lets the OSDs report.</summary>
    public void AwaitReports() => Cluster.Loop.RunFor(TimeSpan.FromSeconds(4.5));

    private void Run(Func<Task> work) => Cluster.Loop.Run(work, TimeSpan.FromSeconds(60));

    private async Task ExecuteAsync(string name, ObjectOperation operation, DataUsage use)
    {
        using OperationResult result = await Cluster.Client.ExecuteAsync(
            Owner,
            name,
            operation,
            new OperationContext { Use = use }
        );
        operation.Clear();
        Assert.Equal(ResultCode.Ok, result.Result);
    }
}
