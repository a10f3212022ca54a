using Storage.Cluster;
using Storage.Fuzz.Tests.Input;
using Storage.Fuzz.Tests.Kit;
using Storage.Invariants;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.ObjectStore.Transactions;
using Storage.Osd.Protocol;
using Storage.Tests.Kit.Osd;

namespace Storage.Fuzz.Tests.Cores;

/// <summary>
/// Damages the messages that real OSDs send each other while they replicate, peer, recover, backfill and scrub. In half
/// of the sessions messages are cut short: no OSD may end, and all data must be there afterwards. In the others a
/// member lies with extreme fields. A PG believes its members, so an OSD that finds the protocol's rules broken stops
/// on purpose; any other exception is a finding.
/// </summary>
/// <param name="layout">The pool's code, of at most four shards; null for three copies.</param>
internal sealed class OsdPeerFuzzer(StripeLayout? layout = null) : IFuzzer
{
    public Task RunAsync(Session session)
    {
        var tampering = new Tampering(session, lies: session.Random.OneIn(2));
        return tampering.Lies ? Invariant.Divert(_ => { }, () => Run(session, tampering)) : Run(session, tampering);
    }

    private Task Run(Session session, Tampering tampering)
    {
        var cluster = new OsdCluster(
            4,
            pgCount: 2,
            seed: session.Seed,
            configure: options => options with { LogEntries = 10 },
            wrap: transport => new TamperedTransport(transport, tampering),
            layout: layout
        );
        cluster.WaitClean();
        tampering.IsOn = true;
        Dictionary<string, byte[]> written = [];
        try
        {
            Work(cluster, session.Random, written);
        }
        catch (Exception e) when (tampering.Lies && IsAssertion(e))
        {
            session.Count("stopped by a lie");
            return Task.CompletedTask;
        }

        tampering.IsOn = false;
        if (!tampering.Lies)
        {
            cluster.WaitClean(600);
            Assert.NotEmpty(written);
            Assert.All(written, one => Assert.Equal(one.Value, cluster.Read(one.Key)));
        }

        session.Count(Session.Served);
        return Task.CompletedTask;
    }

    // The store's own assertion is that a transaction can be applied to what it holds.
    private static bool IsAssertion(Exception failure) =>
        failure is InvariantException
        || (failure is ArgumentException && failure.TargetSite?.DeclaringType == typeof(TransactionCheck));

    private static void Work(OsdCluster cluster, Extremes random, Dictionary<string, byte[]> written)
    {
        for (int round = 0; round < 3; round++)
        {
            int away = random.Next(4);
            Write(5);
            cluster.Crash(away);
            Write(random.Pick(3, 30));
            cluster.Start(away);
            cluster.RunFor(10);
        }

        // A block that is bad everywhere brings the messages of mending and salvage.
        Write(1, "rotten");
        written.Remove("rotten");
        for (int osd = 0; osd < 4; osd++)
        {
            cluster.Store(osd).FlipBit(new CollectionId(cluster.GroupOf("rotten")), Placement.ObjectOf("rotten"), 0);
        }

        PgId group = cluster.GroupOf("rotten");
        if (cluster.Primary(group) is >= 0 and int primary)
        {
            cluster.Daemon(primary).RequestScrub(group, deep: true);
        }

        cluster.RunFor(10);

        void Write(int count, string? only = null)
        {
            for (int i = 0; i < count; i++)
            {
                string name = only ?? $"object{random.Next(8)}";
                byte[] content = written[name] = random.Bytes(only is null ? 9000 : 300_000);
                Task<ResultCode>? write = null;
                cluster.Loop.Post(_ => write = OsdCluster.WriteAsync(cluster.Client, name, content), null);
                if (!cluster.Loop.RunUntil(() => write is { IsCompleted: true }, TimeSpan.FromSeconds(30)))
                {
                    return; // the client goes on trying
                }
            }
        }
    }

    private sealed class Tampering(Session session, bool lies)
    {
        private int _left = 6;

        public bool IsOn { get; set; }

        public bool Lies => lies;

        public byte[]? Damage(MessageType type, ReadOnlySpan<byte> body)
        {
            // These would use up all damage.
            bool isFrequent =
                type
                is (>= OsdMessageType.ReplicaWrite and <= OsdMessageType.LeaseReply)
                    or OsdMessageType.Ping
                    or OsdMessageType.PingReply;
            if (!IsOn || _left == 0 || type < MessageType.OsdPeerFirst || !session.Random.OneIn(isFrequent ? 400 : 25))
            {
                return null;
            }

            _left--;
            byte[] damaged = lies
                ? session.Random.Damage(body.ToArray())
                : body[..session.Random.Next(body.Length)].ToArray();
            session.Step += $"0x{(int)type:x} of {body.Length} bytes, at {body.CommonPrefixLength(damaged)}; ";
            session.Count("damaged");
            return damaged;
        }
    }

    private sealed class TamperedTransport(ITransport inner, Tampering tampering) : ITransport
    {
        public IConnection Connect(NodeAddress address, IConnectionHandler handler) =>
            inner.Connect(address, new TamperedHandler(handler, tampering));

        public IListener Listen(NodeAddress address, Func<IConnection, IConnectionHandler?> accept) =>
            inner.Listen(address, connection =>
                accept(connection) is { } handler ? new TamperedHandler(handler, tampering) : null
            );
    }

    private sealed class TamperedHandler(IConnectionHandler inner, Tampering tampering) : IConnectionHandler
    {
        public void OnOpened(IConnection connection) => inner.OnOpened(connection);

        public void OnMessage(IConnection connection, in Message message) =>
            inner.OnMessage(
                connection,
                tampering.Damage(message.Type, message.Body) is { } body
                    ? new Message(message.Type, body, message.Data)
                    : message
            );

        public void OnDrained(IConnection connection) => inner.OnDrained(connection);

        public void OnClosed(IConnection connection, CloseReason reason) => inner.OnClosed(connection, reason);
    }
}
