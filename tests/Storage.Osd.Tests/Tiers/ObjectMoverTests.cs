using System.Buffers.Binary;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Tests.Kit.Osd;
using Xunit;
using static Storage.Tests.Kit.Osd.OsdCluster;

namespace Storage.Osd.Tests;

public sealed class ObjectMoverTests
{
    private const string Name = "object";
    private static readonly TimeSpan s_limit = TimeSpan.FromSeconds(60);
    private static readonly StripeLayout s_code = new(2, 1, 8192);

    public static TheoryData<bool, bool> Redundancies =>
        new()
        {
            { false, false },
            { false, true },
            { true, false },
            { true, true },
        };

    [Theory]
    [MemberData(nameof(Redundancies))]
    public void An_object_keeps_its_snapshots_and_their_differences_on_its_way_down_and_up(
        bool ownCoded,
        bool tierCoded
    )
    {
        var cluster = new OsdCluster(4, layout: ownCoded ? s_code : null);
        cluster.EditPool(pool => pool with { SnapshotSequence = 9 });
        Change(
            cluster,
            [],
            new ObjectOperation()
                .AddData(OperationCode.Write, 4096, Bytes(1, (1 << 20) + 69_632))
                .AddAttribute(OperationCode.SetAttribute, "a", [1])
        );
        Change(
            cluster,
            [3, 2],
            new ObjectOperation()
                .AddData(OperationCode.Write, 20_000, Bytes(2, 100))
                .Add(OperationCode.SetOmap, key: [7], value: [8])
        );
        Change(
            cluster,
            [4, 3, 2],
            new ObjectOperation().Add(OperationCode.Zero, 65536, 16384).AddAttribute(OperationCode.RemoveAttribute, "a")
        );
        Change(cluster, [5, 4, 3, 2], new ObjectOperation().Add(OperationCode.Remove));
        Change(cluster, [6, 5, 4, 3, 2], new ObjectOperation().AddData(OperationCode.Write, 100_000, Bytes(3, 6496)));
        Change(cluster, [7, 6, 5, 4, 3, 2], new ObjectOperation().Add(OperationCode.Truncate, 102_400));
        string before = Describe(cluster);
        long tier = cluster.AddTier(tierCoded ? s_code : null);
        ObjectMover mover = cluster.NewMover(20);

        MoveResult down = Run(cluster, () => mover.MoveAsync(Pool, Name, Pool, tier));
        Assert.Equal(MoveOutcome.Moved, down.Outcome);
        Assert.InRange(down.Bytes, 1 << 20, (1 << 20) + 120_000); // what the versions share went once
        Assert.Equal(before, Describe(cluster));
        Assert.Equal(MoveOutcome.NotThere, Run(cluster, () => mover.MoveAsync(Pool, Name, Pool, tier)).Outcome);

        Assert.Equal(MoveOutcome.Moved, Run(cluster, () => mover.MoveAsync(Pool, Name, tier, Pool)).Outcome);
        Assert.Equal(before, Describe(cluster));
        Assert.Equal([Pool], cluster.TiersWith(Name));
    }

    [Fact]
    public void Tools_for_a_stopped_osd_tell_a_stub_from_an_object()
    {
        var cluster = new OsdCluster(3);
        cluster.Write(Name, Bytes(1, 5000));
        long tier = cluster.AddTier();
        ObjectMover mover = cluster.NewMover(20);
        Assert.Null(NoteIn(Pool));

        Run(cluster, () => mover.MoveAsync(Pool, Name, Pool, tier));
        Assert.Equal($"stub: the object lies in a PG of pool {tier}", NoteIn(Pool));
        Assert.Null(NoteIn(tier));

        string? NoteIn(long pool)
        {
            PgId group = ClusterMap.GroupOf(cluster.Monitor.Map.FindPool(pool)!, Placement.HashName(Name));
            return StoredTiers.Describe(
                cluster.Store(cluster.Primary(group)),
                new CollectionId(group),
                Placement.ObjectOf(Name)
            );
        }
    }

    [Theory]
    [InlineData(0, 1)]
    [InlineData(1, 0)]
    [InlineData(1, 2)]
    public void A_mover_that_dies_after_any_step_loses_nothing_and_leaves_nothing(int from, int to)
    {
        var cluster = new OsdCluster(4);
        long[] tiers = [Pool, cluster.AddTier(), cluster.AddTier(s_code)];
        ObjectMover other = cluster.NewMover(20);
        bool isFinished = false;
        for (int steps = 1; !isFinished; steps++)
        {
            string name = $"object{steps}";
            Assert.Equal(ResultCode.Ok, cluster.Write(name, Bytes(steps, 9000)));
            Run(cluster, () => other.MoveAsync(Pool, name, Pool, tiers[from]));
            using var death = new CancellationTokenSource();
            int left = steps;
            ObjectMover mortal = cluster.NewMover(100 + (ulong)steps, _ =>
            {
                if (--left == 0)
                {
                    death.Cancel();
                }
            });
            Exception? end = Record.Exception(() =>
                Run(cluster, () => mortal.MoveAsync(Pool, name, tiers[from], tiers[to], cancellation: death.Token))
            );
            isFinished = end is null;
            Assert.True(isFinished ? steps > 5 : end is OperationCanceledException, $"after {steps} steps: {end}");
            Assert.Equal(Bytes(steps, 9000), cluster.Read(name));
            if (steps % 2 == 0)
            {
                Assert.Equal(ResultCode.Ok, cluster.Write(name, Bytes(steps, 9000)));
            }

            Assert.True(Run(cluster, () => other.SettleAsync(Pool, name)));
            Assert.Equal(Bytes(steps, 9000), cluster.Read(name));
            Assert.Equal(new[] { Pool, tiers[steps < 4 ? from : to] }.Distinct(), cluster.TiersWith(name));
        }
    }

    [Fact]
    public void An_object_that_is_written_all_the_time_moves_and_its_writes_keep_their_order()
    {
        var cluster = new OsdCluster(4);
        long tier = cluster.AddTier(s_code);
        ObjectMover mover = cluster.NewMover(20);
        var expected = new List<byte>(Bytes(0, 100));
        cluster.Write(Name, [.. expected]);
        bool isMoving = true;
        Run(cluster, async () =>
        {
            Task[] writers = [.. Enumerable.Range(0, 4).Select(_ => AppendAsync())];
            for (int i = 0; i < 6; i++)
            {
                (long from, long to) = i % 2 == 0 ? (Pool, tier) : (tier, Pool);
                Assert.Equal(MoveOutcome.Moved, (await mover.MoveAsync(Pool, Name, from, to)).Outcome);
            }

            isMoving = false;
            await Task.WhenAll(writers);
            return true;
        });
        Assert.Equal(expected, cluster.Read(Name)!);
        Assert.True(Enumerable.Range(0, 4).Sum(osd => cluster.Reached(osd, RarePath.MoveHeldWrites)) > 0);

        async Task AppendAsync()
        {
            while (isMoving)
            {
                byte[] data = Bytes(expected.Count, 50);
                expected.AddRange(data);
                ObjectOperation append = new ObjectOperation().AddData(OperationCode.Append, 0, data);
                using OperationResult result = await cluster.Client.ExecuteAsync(Pool, Name, append, default);
                append.Clear();
                Assert.Equal(ResultCode.Ok, result.Result);
            }
        }
    }

    [Fact]
    public void A_stream_starts_in_the_slow_tier_and_its_removal_clears_both()
    {
        var cluster = new OsdCluster(4);
        long tier = cluster.AddTier(s_code);
        var stream = new OperationContext { Use = DataUsage.Stream };
        cluster.Execute(Name, new ObjectOperation().AddData(OperationCode.Write, 0, Bytes(1, 9000)), stream).Dispose();
        cluster.Write("other", Bytes(2, 9000));
        Assert.Equal([Pool, tier], cluster.TiersWith(Name));
        Assert.Equal([Pool], cluster.TiersWith("other"));
        Assert.Equal(Bytes(1, 9000), cluster.Read(Name));

        Change(cluster, [], new ObjectOperation().Add(OperationCode.Remove));
        Assert.Null(cluster.Read(Name));
        cluster.RunUntil(() => cluster.TiersWith(Name).Length == 0, "the records are gone");
    }

    [Fact]
    public void A_tier_takes_the_place_of_a_drained_directory_while_a_client_sleeps()
    {
        var cluster = new OsdCluster(4);
        cluster.Write(Name, Bytes(1, 9000));
        long tier = cluster.AddTier(s_code);
        cluster.EditTiers(tiering =>
            tiering with
            {
                Tiers = [tiering.Tiers[0] with { IsDraining = true }, tiering.Tiers[1]],
            }
        );
        ObjectMover mover = cluster.NewMover(20);
        Assert.Null(cluster.Read("new"));
        Assert.Equal(ResultCode.Ok, cluster.Write("new", Bytes(2, 100)));
        Assert.Equal([Pool, tier], cluster.TiersWith("new"));
        Assert.Equal(MoveOutcome.Moved, Run(cluster, () => mover.MoveAsync(Pool, Name, Pool, tier)).Outcome);
        Assert.Equal(MoveOutcome.Refused, Run(cluster, () => mover.MoveAsync(Pool, Name, tier, Pool)).Outcome);

        cluster.EditTiers(tiering => tiering with { Tiers = [tiering.Tiers[1]], Directory = tier });
        Assert.Equal(ResultCode.Ok, cluster.Write("newer", Bytes(3, 100)));
        Assert.Equal(Bytes(1, 9000), cluster.Read(Name));
        Assert.Equal(Bytes(2, 100), cluster.Read("new"));
        Assert.Equal(Bytes(3, 100), cluster.Read("newer"));
        Assert.Equal("2+1", cluster.Client.Map!.FindPool(Pool)!.Redundancy);
        cluster.RunUntil(
            () => Enumerable.Range(0, 4).All(osd => cluster.Daemon(osd).Groups.All(group => group.Pool == tier)),
            "the old PGs are gone"
        );
    }

    [Fact]
    public void A_version_of_one_tier_passes_no_guard_in_another()
    {
        var cluster = new OsdCluster(4, pgCount: 2);
        long tier = cluster.AddTier();
        cluster.Write(Name, Bytes(1, 100));
        ObjectMover mover = cluster.NewMover(20);
        Run(cluster, () => mover.MoveAsync(Pool, Name, Pool, tier));
        using OperationResult stat = cluster.Execute(Name, new ObjectOperation().Add(OperationCode.Stat));
        Assert.Equal(stat.Version, stat.StatOf(0).Version);
        for (long number = 1; number < 10; number++)
        {
            using OperationResult old = cluster.Execute(
                Name,
                new ObjectOperation().Add(OperationCode.AssertVersion, number)
            );
            Assert.Equal(ResultCode.GuardFailed, old.Result);
        }

        Change(
            cluster,
            [],
            new ObjectOperation().Add(OperationCode.AssertVersion, (long)stat.Version.Number).Add(OperationCode.Remove)
        );
    }

    private static byte[] Bytes(int seed, int length)
    {
        byte[] bytes = new byte[length];
        new Random(seed).NextBytes(bytes);
        return bytes;
    }

    private static T Run<T>(OsdCluster cluster, Func<Task<T>> work) => cluster.Loop.Run(work, s_limit);

    private static void Change(OsdCluster cluster, ulong[] snapshots, ObjectOperation operation)
    {
        using OperationResult result = cluster.Execute(Name, operation, new(new SnapshotContext(0, snapshots)));
        Assert.Equal(ResultCode.Ok, result.Result);
    }

    // All that a client can learn of the object at each snapshot, and what has changed since the one before.
    private static string Describe(OsdCluster cluster) =>
        string.Join(
            '\n',
            Enumerable
                .Range(2, 8)
                .Select(snapshot =>
                {
                    byte[] before = new byte[8];
                    BinaryPrimitives.WriteInt64LittleEndian(before, snapshot - 1);
                    ObjectOperation question = new ObjectOperation()
                        .Add(OperationCode.ListChanges, 0, 2 << 20, before)
                        .Add(OperationCode.ListExtents, 0, 2 << 20)
                        .Add(OperationCode.GetAttributes)
                        .Add(OperationCode.ListOmap, 0, 100)
                        .Add(OperationCode.Read, 0, 2 << 20);
                    using OperationResult result = cluster.Execute(Name, question, new(ReadSnapshot: (ulong)snapshot));
                    IEnumerable<string> answers = Enumerable
                        .Range(0, result.StepCount)
                        .Select(step => Convert.ToHexString(result.InlineOf(step)));
                    return $"{result.Result} {string.Join(' ', answers)} {Coding.Crc32C.Compute(result.AllData.Span)}";
                })
        );
}
