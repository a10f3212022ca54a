using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Messaging;
using Storage.Tests.Kit.Osd;
using Storage.Wire;
using Xunit;
using static Storage.Tests.Kit.Osd.OsdCluster;

namespace Storage.Osd.Tests;

public sealed class TierGateTests
{
    private const string Name = "object";
    private static readonly TimeSpan s_limit = TimeSpan.FromSeconds(3); // less than records stand before a sweep acts
    private static readonly byte[] s_data = "some data"u8.ToArray();

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void A_stub_that_leads_to_a_removed_tier_holds_no_client(int otherTiers)
    {
        var cluster = new OsdCluster(3);
        long[] tiers = [.. Enumerable.Range(0, otherTiers).Select(_ => cluster.AddTier())];
        cluster.WaitClean();

        // What a placement leaves whose empty copy was cleared away just before it entered the stub.
        Swap(cluster, Pool, new RecordSwap(default, TierRecord.StubTo(new ObjectPlace(tiers[0], 77))));
        cluster.EditTiers(tiering => tiering with { Tiers = [.. tiering.Tiers.Where(one => one.Pool != tiers[0])] });
        cluster.RunFor(1);

        Assert.Null(cluster.Loop.Run(() => ReadAsync(cluster.Client, Name), s_limit));
        Assert.Empty(cluster.TiersWith(Name));
    }

    [Fact]
    public void What_a_dead_mover_left_in_the_successor_of_a_directory_holds_no_reader()
    {
        var cluster = new OsdCluster(3);
        long tier = cluster.AddTier();
        cluster.WaitClean();
        Swap(cluster, tier, new RecordSwap(default, new TierRecord { Forward = new ObjectPlace(Pool, 77) }));
        DrainDirectory(cluster);

        Assert.Null(cluster.Loop.Run(() => ReadAsync(cluster.Client, Name), s_limit));
    }

    [Fact]
    public void An_object_is_not_missing_because_another_one_with_its_hash_is()
    {
        var cluster = new OsdCluster(3);
        (string missing, string present) = NamesWithOneHash();
        cluster.Write(present, s_data);
        cluster.AddTier();
        DrainDirectory(cluster);

        // The second read begins at each moment of the first one.
        for (int delay = 0; delay < 40; delay++)
        {
            byte[]?[] read = cluster.Loop.Run(
                async () =>
                {
                    Task<byte[]?> first = ReadAsync(cluster.Client, missing);
                    await Task.Delay(TimeSpan.FromMilliseconds(delay), cluster.Loop.TimeProvider);
                    return await Task.WhenAll(
                        first,
                        ReadAsync(cluster.Client, present),
                        ReadAsync(cluster.Client, present)
                    );
                },
                s_limit
            );
            Assert.Equal([null, s_data, s_data], read);
        }
    }

    [Fact]
    public void Removing_a_missing_object_takes_no_room_in_the_successor_of_a_directory()
    {
        var cluster = new OsdCluster(3);
        cluster.AddTier();
        DrainDirectory(cluster);
        for (int osd = 0; osd < 3; osd++)
        {
            cluster.Disk(osd).CapacityBytes = 1;
        }

        cluster.RunFor(3);
        Assert.Equal(ResultCode.NoSpace, cluster.Write(Name, s_data));
        ResultCode removal = cluster.Loop.Run(
            async () =>
            {
                var remove = new ObjectOperation().Add(OperationCode.Remove);
                using OperationResult result = await cluster.Client.ExecuteAsync(Pool, Name, remove);
                return result.Result;
            },
            s_limit
        );
        Assert.Equal(ResultCode.NotFound, removal);
        Assert.Empty(cluster.TiersWith(Name));
    }

    [Fact]
    public void A_write_that_the_quota_refuses_leaves_no_records()
    {
        var cluster = new OsdCluster(3);
        cluster.AddTier(isFastest: true);
        cluster.EditPool(pool => pool with { IsFull = true });
        cluster.RunFor(1);

        Assert.Equal(ResultCode.NoSpace, cluster.Write(Name, s_data));
        Assert.Empty(cluster.TiersWith(Name));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Nobody_creates_an_object_that_no_mover_could_find_by_its_name(bool hasTiers)
    {
        var cluster = new OsdCluster(3);
        if (hasTiers)
        {
            cluster.AddTier();
        }

        cluster.WaitClean();
        var body = new WireWriter();
        new OperationRequest
        {
            Id = new OperationId(50, 1),
            MapEpoch = cluster.Monitor.Map.Epoch,
            Pool = Pool,
            Hash = Placement.HashName(Name) + 1,
            Flags = OperationFlags.Write,
            ReadSnapshot = ObjectId.NoSnapshot,
            Name = Encoding.UTF8.GetBytes(Name),
            StepCount = 1,
            Steps = new ObjectOperation().Add(OperationCode.Create).EncodedSteps,
        }.Encode(body);
        ResultCode? result = null;
        var handler = new ScriptHandler
        {
            Received = (IConnection _, in Message answer) => result = OperationReply.Decode(answer.Body).Result,
        };
        cluster
            .Network.CreateTransport("client50", new PeerIdentity(EntityKind.Client, 50, 1), MapAuthority.Fsid)
            .Connect(cluster.Monitor.Map.FindOsd(new OsdId(cluster.Primary(cluster.Group)))!.Address, handler)
            .Send(MessageType.Operation, body.WrittenSpan);

        cluster.RunUntil(() => result is not null, "an answer");
        Assert.Equal(ResultCode.Invalid, result);
    }

    [Fact]
    public void A_record_that_both_holds_and_forwards_an_object_is_refused()
    {
        var cluster = new OsdCluster(3);
        long tier = cluster.AddTier();
        cluster.WaitClean();
        cluster.Write(Name, s_data);
        PoolTiering tiering = cluster.Monitor.Map.FindPool(Pool)!.Tiering!;

        ResultCode result = cluster.Loop.Run(ForwardAsync, s_limit);

        Assert.Equal(ResultCode.Ok, cluster.Write(Name, s_data));
        Assert.Equal(ResultCode.NotSupported, result);

        async Task<ResultCode> ForwardAsync()
        {
            TierRecord held = (await new TierObject(cluster.Client, tiering, Name, default).OutlineAsync(Pool)).Record;
            var swap = new RecordSwap(held, held with { Forward = new ObjectPlace(tier, 77) })
            {
                Planned = tiering.Changed,
            };
            using OperationResult answer = await cluster.Client.ExecuteAsync(
                Pool,
                Name,
                new ObjectOperation().Add(OperationCode.SwapTierRecord, value: swap.Encode()),
                new OperationContext { MoverPlace = new ObjectPlace(Pool, 0) },
                CancellationToken.None
            );
            return answer.Result;
        }
    }

    private static void DrainDirectory(OsdCluster cluster)
    {
        cluster.EditTiers(tiering =>
            tiering with
            {
                Tiers = [tiering.Tiers[0] with { IsDraining = true }, tiering.Tiers[1]],
            }
        );
        cluster.RunUntil(() => cluster.Client.Map?.Epoch == cluster.Monitor.Map.Epoch, "the client has the map");
    }

    private static void Swap(OsdCluster cluster, long tier, RecordSwap swap)
    {
        var at = new TierObject(cluster.Client, cluster.Monitor.Map.FindPool(Pool)!.Tiering!, Name, default);
        Assert.True(cluster.Loop.Run(() => at.TrySwapAsync(tier, swap), TimeSpan.FromSeconds(60)));
    }

    private static (string, string) NamesWithOneHash()
    {
        var names = new Dictionary<uint, string>();
        for (int i = 0; ; i++)
        {
            string name = $"object{i}";
            if (!names.TryAdd(Placement.HashName(name), name))
            {
                return (names[Placement.HashName(name)], name);
            }
        }
    }
}
