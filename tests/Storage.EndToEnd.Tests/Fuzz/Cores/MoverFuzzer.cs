using Storage.Client;
using Storage.Cluster;
using Storage.Fuzz.Tests.Input;
using Storage.Fuzz.Tests.Kit;
using Storage.Messaging;
using Storage.Osd;
using Storage.Tests.Kit.Osd;

namespace Storage.Fuzz.Tests.Cores;

/// <summary>A mover's steps in any order and with any records, between real moves and writes. The object may be ruined,
/// but OSDs must live on, recover what they have accepted, and serve others.</summary>
/// <param name="layout">The code of the second tier.</param>
internal sealed class MoverFuzzer(StripeLayout layout) : IFuzzer
{
    private const string Name = "a";

    public Task RunAsync(Session session)
    {
        Extremes random = session.Random;
        var cluster = new OsdCluster(layout.Shards, seed: session.Seed);
        cluster.EditPool(pool => pool with { SnapshotSequence = 8 });
        byte[] content = random.Bytes(5000);
        Assert.Equal(ResultCode.Ok, cluster.Write(Bystander.Name, content));
        long[] tiers = [OsdCluster.Pool, cluster.AddTier(layout)];
        ObjectMover mover = cluster.NewMover(20);
        int away = random.Next(layout.Shards);
        for (int i = 0; i < 60; i++)
        {
            if (i == 30)
            {
                cluster.Crash(away);
                cluster.RunUntil(() => !cluster.Monitor.Map.FindOsd(new OsdId(away))!.IsUp, "the OSD is down");
            }

            session.Step = $"step {i}";
            session.Count(cluster.Loop.Run(() => StepAsync(random, cluster, mover, tiers), TimeSpan.FromMinutes(1)));
            cluster.Check();
        }

        session.Step = "recovery";
        cluster.Start(away);
        cluster.WaitClean(600);
        Assert.Equal(content, cluster.Read(Bystander.Name));
        return Task.CompletedTask;
    }

    private static async Task<string> StepAsync(Extremes random, OsdCluster cluster, ObjectMover mover, long[] tiers)
    {
        // Records that no mover would write may send a client in a circle.
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(1), cluster.Loop.TimeProvider);
        PoolTiering tiering = cluster.Monitor.Map.FindPool(OsdCluster.Pool)!.Tiering!;
        long tier = random.Pick(tiers);
        var operation = new ObjectOperation();
        try
        {
            if (random.OneIn(5))
            {
                return $"{(await mover.MoveAsync(tier, Name, tier, tiers.Sum() - tier, default, limit.Token)).Outcome}";
            }

            TierRecord record = (
                await new TierObject(cluster.Client, tiering, Name, limit.Token).OutlineAsync(tier)
            ).Record;
            var context = new OperationContext { MoverPlace = new ObjectPlace(tier, record.Generation) };
            switch (random.Next(5))
            {
                case 0:
                    context = new OperationContext(new SnapshotContext(0, [(ulong)random.Next(1, 9)]));
                    operation.AddData(OperationCode.Write, random.Next(9000), random.Bytes(5000));
                    break;
                case 1:
                    long id = random.Mostly(random.Next(1, 9));
                    operation.Add(OperationCode.KeepClone, id, value: BitConverter.GetBytes(random.Mostly(id)));
                    operation = random.OneIn(3) ? new ObjectOperation().Add(OperationCode.Truncate, 5000) : operation;
                    break;
                case 2:
                    operation.Add(
                        OperationCode.OutlineObject,
                        0,
                        random.Number(),
                        random.Bytes(random.Pick(0, 11, 12))
                    );
                    break;
                default:
                    byte[] swap = SwapOf(random, record, tiering).Encode();
                    operation.Add(OperationCode.SwapTierRecord, value: random.OneIn(6) ? random.Damage(swap) : swap);
                    break;
            }

            using OperationResult result = await cluster.Client.ExecuteAsync(
                tier,
                Name,
                operation,
                context,
                limit.Token
            );
            return result.IsOk ? Session.Served : $"{result.Result}";
        }
        catch (OperationCanceledException)
        {
            return "waits";
        }
        finally
        {
            operation.Clear();
        }
    }

    private static RecordSwap SwapOf(Extremes random, TierRecord record, PoolTiering tiering)
    {
        var next = new TierRecord
        {
            Generation = random.OneIn(2) ? record.Generation : (ulong)random.Mostly(random.Next(4)),
            IsArriving = random.OneIn(2),
            Leaving = random.OneIn(4) ? (ulong)random.Number() : 0,
            Forward = random.OneIn(3) ? new ObjectPlace(random.Mostly(random.Next(3)), (ulong)random.Next(4)) : default,
            IsSettled = random.OneIn(4),
            IsGone = random.OneIn(8),
        };
        return new RecordSwap(record, random.OneIn(4) ? default : next)
        {
            Planned = tiering.Changed,
            OnlyIfEmpty = random.OneIn(6),
            Bytes = random.Mostly(0),
            Claim = new MoveClaim((MoveReason)random.Next(7), random.Number(), random.Number()),
        };
    }
}
