using Storage.Cluster;
using Storage.Fuzz.Tests.Input;
using Storage.Fuzz.Tests.Kit;
using Storage.Messaging;
using Storage.Tests.Kit.Messaging;
using Storage.Tests.Kit.Osd;

namespace Storage.Fuzz.Tests.Cores;

/// <summary>A client's operations, with snapshots between them and an OSD that is away meanwhile. Whatever the OSDs
/// have accepted, they must then be able to recover, and to copy to an empty disk.</summary>
/// <param name="layout">The pool's code; null for three copies.</param>
internal sealed class OsdCoreFuzzer(StripeLayout? layout = null) : IFuzzer
{
    // Bytes that all OSDs together may allocate for one operation, of which a message holds 20 MiB at most.
    private const long MostAllocated = 512 << 20;

    public Task RunAsync(Session session)
    {
        Extremes random = session.Random;
        var cluster = new OsdCluster(layout?.Shards ?? 3, pgCount: 2, seed: session.Seed, layout: layout);
        var snapshots = new SnapshotKit(cluster);
        cluster.WaitClean();
        byte[] content = random.Bytes(5000);
        Assert.Equal(ResultCode.Ok, cluster.Write(Bystander.Name, content));
        int away = random.Next(3);
        for (int round = 0; round < 3; round++)
        {
            var self = new PeerIdentity(EntityKind.Client, (ulong)(100 + round), 1);
            Operate(session, cluster, self, new Operations(random, cluster.Monitor.Map, snapshots.Pool, self.Id));
            snapshots.Take();
            if (round == 0)
            {
                cluster.Crash(away);
                cluster.RunUntil(() => !cluster.Monitor.Map.FindOsd(new OsdId(away))!.IsUp, "the OSD is down");
            }
        }

        session.Step = "recovery";
        if (random.OneIn(2))
        {
            cluster.ReplaceDisk(away);
        }

        cluster.Start(away);
        snapshots.Remove(1, 2);
        cluster.WaitClean(600);
        Assert.Equal(content, cluster.Read(Bystander.Name));
        return Task.CompletedTask;
    }

    private static void Operate(Session session, OsdCluster cluster, PeerIdentity self, Operations operations)
    {
        ITransport transport = cluster.Network.CreateTransport($"client{self.Id}", self, MapAuthority.Fsid);
        for (int i = 0; i < 25; i++)
        {
            (PeerMessage message, OsdId primary, bool mayWait) = operations.Next();
            session.Step = message.ToString();
            string? outcome = null;
            var handler = new ScriptHandler
            {
                Closed = (_, _) => outcome ??= "disconnected",
                Received = (IConnection _, in Message answer) =>
                    outcome ??=
                        answer.Type == MessageType.OperationReply
                            ? $"{OperationReply.Decode(answer.Body).Result}"
                            : null,
            };
            IConnection connection = transport.Connect(cluster.Monitor.Map.FindOsd(primary)!.Address, handler);
            long before = GC.GetAllocatedBytesForCurrentThread();
            message.SendOn(connection);
            if (!cluster.Loop.RunUntil(() => outcome is not null, TimeSpan.FromSeconds(mayWait ? 0.1 : 60)) && !mayWait)
            {
                session.Report("an operation is never answered", cluster.Describe());
            }

            if (GC.GetAllocatedBytesForCurrentThread() - before is > MostAllocated and long allocated)
            {
                session.Report("one operation takes too much memory", $"{allocated >> 20} MiB");
            }

            session.Count(outcome == nameof(ResultCode.Ok) ? Session.Served : outcome ?? "waits");
            connection.Close();
            cluster.Check();
        }
    }
}
