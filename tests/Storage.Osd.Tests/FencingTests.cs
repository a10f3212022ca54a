using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Osd;
using Storage.Tests.Kit.Messaging;
using Storage.Tests.Kit.Osd;
using Storage.Wire;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>Whose operations an OSD takes.</summary>
public sealed class FencingTests
{
    // A rollback waits under the clone's id, not under the object's: nobody who comes later stands in line behind it.
    [Fact]
    public void AWriteThatWaitsForACloneIsJudgedAgainBeforeItRuns()
    {
        const ulong Owner = 77;
        var cluster = new OsdCluster(3);
        var snapshots = new SnapshotKit(cluster);
        cluster.WaitClean();
        snapshots.Write("a", "first");
        int member = cluster.Monitor.Map.Locate(cluster.Group).Acting[2].Value;
        cluster.Crash(member);
        cluster.RunUntil(
            () => cluster.StateOf(cluster.Group).Contains("degraded", StringComparison.Ordinal),
            "degraded"
        );
        snapshots.Write("a", new string('x', 600_000));
        ulong snapshot = snapshots.Take();
        snapshots.Write("a", "second");

        // There is room for the object as it is now, not for its clone.
        cluster.Disk(member).CapacityBytes = 300_000;
        cluster.Start(member);
        cluster.RunUntil(
            () =>
                cluster.Store(member).TryStat(new(cluster.Group), Placement.ObjectOf("a"), out long size) && size == 6,
            "the object is recovered"
        );
        cluster.RunFor(1);
        Task<ResultCode> rollback = cluster.Loop.Invoke(async () =>
        {
            var operation = new ObjectOperation().Add(OperationCode.Rollback, (long)snapshot);
            using OperationResult result = await cluster.Client.ExecuteAsync(
                OsdCluster.Pool,
                "a",
                operation,
                new OperationContext(snapshots.Context, LockOwner: Owner)
            );
            return result.Result;
        });
        cluster.RunFor(1);
        Assert.False(rollback.IsCompleted, "it waits for the clone");
        cluster.Monitor.ChangeNow(increment => increment.Blocklisted[Owner] = long.MaxValue);
        cluster.RunFor(1);
        Assert.Equal("second", snapshots.Read("a")); // the new owner looks

        cluster.Disk(member).CapacityBytes = 1 << 30;
        cluster.WaitClean();
        Assert.Equal(ResultCode.Blocklisted, cluster.Loop.Run(() => rollback, TimeSpan.FromSeconds(10)));
        Assert.Equal("second", snapshots.Read("a"));
    }

    // Nobody here can tell what else it would have meant to do.
    [Fact]
    public void AnOperationWithAnUnknownFlagOrStepIsAnsweredAndItsConnectionLives()
    {
        var cluster = new OsdCluster(1, size: 1, minSize: 1);
        cluster.WaitClean();
        var answers = new List<(ulong Sequence, ushort Attempt, ResultCode Result)>();
        var handler = new ScriptHandler
        {
            Received = (IConnection _, in Message message) =>
            {
                if (message.Type == MessageType.OperationReply)
                {
                    OperationReply reply = OperationReply.Decode(message.Body);
                    answers.Add((reply.Sequence, reply.Attempt, reply.Result));
                }
            },
        };
        IConnection connection = cluster
            .Network.CreateTransport("newer", new PeerIdentity(EntityKind.Client, 9, 1), MapAuthority.Fsid)
            .Connect(cluster.Monitor.Map.FindOsd(new OsdId(0))!.Address, handler);
        cluster.RunFor(1);
        Send(1, 3, OperationFlags.Write | (OperationFlags)0x8000, OperationCode.Create);
        Send(2, 1, OperationFlags.Write, (OperationCode)63);
        Send(3, 1, OperationFlags.Write, (OperationCode)200);
        Send(4, 1, OperationFlags.Write, OperationCode.AssertMissing);
        cluster.RunFor(1);
        Assert.Equal(
            [
                (1UL, (ushort)3, ResultCode.NotSupported),
                (2UL, (ushort)1, ResultCode.NotSupported),
                (3UL, (ushort)1, ResultCode.NotSupported),
                (4UL, (ushort)1, ResultCode.Ok),
            ],
            answers
        );
        Assert.True(connection.IsAlive);

        void Send(ulong sequence, ushort attempt, OperationFlags flags, OperationCode second)
        {
            var body = new WireWriter();
            new OperationRequest
            {
                Id = new OperationId(9, sequence),
                Attempt = attempt,
                MapEpoch = cluster.Monitor.Map.Epoch,
                Pool = OsdCluster.Pool,
                Hash = Placement.HashName("a"),
                Flags = flags,
                ReadSnapshot = ObjectId.NoSnapshot,
                Name = "a"u8,
                StepCount = 2,
                Steps = new ObjectOperation().Add(OperationCode.AssertMissing).Add(second).EncodedSteps,
            }.Encode(body);
            connection.Send(MessageType.Operation, body.WrittenSpan);
        }
    }
}
