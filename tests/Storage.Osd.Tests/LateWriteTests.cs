using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Storage.Wire;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>A write that comes again, or late, never lands on a newer one.</summary>
public sealed class LateWriteTests
{
    private const ulong LateId = 50;
    private const int Remembered = 30;

    [Theory]
    [InlineData("nothing")]
    [InlineData("a failover")]
    [InlineData("a restart of all OSDs")]
    [InlineData("new disks")]
    [InlineData("a split")]
    public void AWriteThatItsGroupHasForgottenEndsInDoubtAfter(string change)
    {
        OsdCluster cluster = NewCluster();
        Task<ResultCode> late = WriteUnanswered(cluster, default);
        cluster.Write("x", Bytes("new"));
        WriteOthers(cluster, 20 * Remembered); // also the disks' logs are trimmed

        Happen(cluster, change);

        Assert.Equal(ResultCode.InDoubt, Wake(cluster, late));
        Assert.Equal(Bytes("new"), cluster.Read("x"));
    }

    [Theory]
    [InlineData(FormatLevel.SickDisks, FormatLevel.SickDisks)]
    [InlineData(FormatLevel.SickDisks, FormatLevel.Newest)]
    public void ItAlsoDoesBeforeTheUpgradeIsFinished(byte level, byte clientLevel)
    {
        OsdCluster cluster = NewCluster(level);
        Task<ResultCode> late = WriteUnanswered(cluster, default, clientLevel);
        cluster.Write("x", Bytes("new"));
        WriteOthers(cluster, 2 * Remembered);

        Assert.Equal(ResultCode.InDoubt, Wake(cluster, late));
        Assert.Equal(Bytes("new"), cluster.Read("x"));
    }

    [Fact]
    public void AWriteThatNeverArrivedRunsHoweverLateItComes()
    {
        OsdCluster cluster = NewCluster();
        ObjectClient client = cluster.NewClient(LateId);
        cluster.Loop.Run(() => OsdCluster.WriteAsync(client, "x", Bytes("one")), TimeSpan.FromSeconds(10));
        cluster.Network.Partition($"client{LateId}", PrimaryOf(cluster).Host);
        Task<ResultCode> late = cluster.Loop.Invoke(() => OsdCluster.WriteAsync(client, "x", Bytes("two")));
        WriteOthers(cluster, 20 * Remembered);
        cluster.Network.BreakConnections($"client{LateId}", PrimaryOf(cluster).Host);

        Assert.Equal(ResultCode.Ok, Wake(cluster, late));
        Assert.Equal(Bytes("two"), cluster.Read("x"));
    }

    [Fact]
    public void AWriteThatMayRunTwiceIsNotRefused()
    {
        OsdCluster cluster = NewCluster();
        Task<ResultCode> late = WriteUnanswered(cluster, new OperationContext { IsRepeatable = true });
        WriteOthers(cluster, 2 * Remembered);

        Assert.Equal(ResultCode.Ok, Wake(cluster, late));
    }

    [Fact]
    public void AClientThatHasMadeRoomForOthersIsKnownByTheMapOfItsWrite()
    {
        var forgotten = new ForgottenOperations();
        forgotten.Add(new OperationId(LateId, 9));
        forgotten.Stamp(new Epoch(5));
        for (ulong client = 1000; client < 1000 + ForgottenOperations.MostClients; client++)
        {
            forgotten.Add(new OperationId(client, 3));
        }

        forgotten.Stamp(new Epoch(6));
        var writer = new WireWriter();
        forgotten.Encode(writer);
        var reader = new WireReader(writer.WrittenSpan);
        var loaded = new ForgottenOperations();
        loaded.Include(ref reader);

        Assert.Equal(ForgottenOperations.MostClients, loaded.Count);
        Assert.True(loaded.MayInclude(new OperationId(LateId, 9), new Epoch(5)));
        Assert.False(loaded.MayInclude(new OperationId(LateId, 10), new Epoch(6)));
        Assert.True(loaded.MayInclude(new OperationId(1000, 3), new Epoch(6)));
        Assert.False(loaded.MayInclude(new OperationId(1000, 4), new Epoch(6)));
    }

    [Fact]
    public void AProgramThatStartsAgainUnderItsOldIdIsNotToldThatItsWriteIsDone()
    {
        OsdCluster cluster = NewCluster();
        var old = new Connection(cluster);
        Assert.Equal(ResultCode.Ok, old.Write(sequence: 1, attempt: 1, "x", "one"));

        var anew = new Connection(cluster);

        Assert.Equal(ResultCode.InDoubt, anew.Write(sequence: 1, attempt: 1, "x", "two"));
        Assert.Equal(ResultCode.InDoubt, anew.Write(sequence: 1, attempt: 2, "y", "one"));
        Assert.Equal(ResultCode.Ok, anew.Write(sequence: 1, attempt: 2, "x", "one"));
    }

    [Fact]
    public void AWriteOnAConnectionThatItsClientHasGivenUpHasNoEffect()
    {
        OsdCluster cluster = NewCluster();
        (var old, var next) = (new Connection(cluster), new Connection(cluster));
        Assert.Equal(ResultCode.Ok, next.Write(sequence: 1, attempt: 2, "x", "old"));
        Assert.Equal(ResultCode.Ok, next.Write(sequence: 2, attempt: 1, "x", "new"));
        WriteOthers(cluster, 2 * Remembered);

        Assert.Null(old.Write(sequence: 1, attempt: 1, "x", "old"));
        Assert.Equal(Bytes("new"), cluster.Read("x"));
    }

    private static OsdCluster NewCluster(byte level = FormatLevel.Newest)
    {
        var cluster = new OsdCluster(
            3,
            configure: options => options with { LogEntries = 10, DuplicateEntries = Remembered - 10 },
            level: level
        );
        cluster.WaitClean();
        return cluster;
    }

    private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);

    private static NodeAddress PrimaryOf(OsdCluster cluster) =>
        cluster.Monitor.Map.FindOsd(new OsdId(cluster.Primary(cluster.Group)))!.Address;

    // The write is carried out, and its client hears nothing from anybody until it is woken.
    private static Task<ResultCode> WriteUnanswered(
        OsdCluster cluster,
        OperationContext context,
        byte level = FormatLevel.Newest
    )
    {
        ObjectClient client = cluster.NewClient(LateId, level: level);
        cluster.Loop.Run(() => OsdCluster.WriteAsync(client, "x", Bytes("one")), TimeSpan.FromSeconds(10));
        string[] osds = [.. cluster.Monitor.Map.Osds.Select(osd => osd.Address.Host)];
        Array.ForEach(osds, osd => cluster.Network.Block(osd, $"client{LateId}"));
        Task<ResultCode> late = cluster.Loop.Invoke(async () =>
        {
            var operation = new ObjectOperation().AddData(OperationCode.Write, 0, Bytes("old"));
            using OperationResult result = await client.ExecuteAsync(OsdCluster.Pool, "x", operation, context);
            return result.Result;
        });
        cluster.RunFor(0.1);
        Assert.Equal(Bytes("old"), cluster.Read("x"));
        cluster.Network.Partition([$"client{LateId}"], osds);
        Array.ForEach(osds, osd => cluster.Network.BreakConnections(osd, $"client{LateId}"));
        return late;
    }

    private static void WriteOthers(OsdCluster cluster, int count)
    {
        for (int i = 0; i < count; i++)
        {
            Assert.Equal(ResultCode.Ok, cluster.Write($"other{i % 4}", Bytes($"{i}")));
        }
    }

    private static ResultCode Wake(OsdCluster cluster, Task<ResultCode> late)
    {
        Assert.False(late.IsCompleted);
        cluster.Network.HealAll();
        cluster.RunUntil(() => late.IsCompleted, "the late write has ended");
        return late.Result;
    }

    private static void Happen(OsdCluster cluster, string change)
    {
        int[] all = [0, 1, 2];
        switch (change)
        {
            case "a failover":
                Kill(cluster.Primary(cluster.Group));
                break;
            case "a restart of all OSDs":
                Array.ForEach(all, cluster.Crash);
                Array.ForEach(all, cluster.Start);
                break;
            case "new disks":
                foreach (int osd in all)
                {
                    Kill(osd);
                    cluster.ReplaceDisk(osd);
                    cluster.Start(osd);
                    cluster.RunUntil(() => cluster.Monitor.Map.IsUp(new OsdId(osd)), "it is up");
                    cluster.WaitClean();
                }

                break;
            case "a split":
                cluster.Split(8);
                cluster.WaitClean();
                Assert.NotEqual(cluster.Group, cluster.GroupOf("x"));
                Array.ForEach(all, cluster.Crash);
                Array.ForEach(all, cluster.Start);
                break;
            default:
                break;
        }

        void Kill(int osd)
        {
            cluster.Crash(osd);
            cluster.RunUntil(() => !cluster.Monitor.Map.IsUp(new OsdId(osd)), "it is down");
        }
    }

    // To the primary, with the ids that it is told.
    private sealed class Connection : IConnectionHandler
    {
        private readonly OsdCluster _cluster;
        private readonly IConnection _connection;
        private ResultCode? _answer;

        public Connection(OsdCluster cluster)
        {
            var self = new PeerIdentity(EntityKind.Client, LateId, 1);
            _cluster = cluster;
            _connection = cluster
                .Network.CreateTransport("raw", self, MapAuthority.Fsid)
                .Connect(PrimaryOf(cluster), this);
            cluster.RunFor(0.1);
        }

        /// <returns>Null if the OSD has closed the connection.</returns>
        public ResultCode? Write(ulong sequence, ushort attempt, string name, string text)
        {
            var steps = new ObjectOperation().AddData(OperationCode.Write, 0, Bytes(text));
            var body = new WireWriter();
            new OperationRequest
            {
                Id = new OperationId(LateId, sequence),
                Attempt = attempt,
                MapEpoch = _cluster.Monitor.Map.Epoch,
                Pool = OsdCluster.Pool,
                Hash = Placement.HashName(name),
                Flags = OperationFlags.Write,
                ReadSnapshot = ObjectId.NoSnapshot,
                Name = Bytes(name),
                StepCount = steps.Count,
                Steps = steps.EncodedSteps,
            }.Encode(body);
            _answer = null;
            _connection.Send(MessageType.Operation, body.WrittenSpan, steps.Data);
            steps.Clear();
            _cluster.RunUntil(() => _answer is not null || !_connection.IsAlive, "an answer");
            return _answer;
        }

        public void OnOpened(IConnection connection) { }

        public void OnMessage(IConnection connection, in Message message) =>
            _answer = message.Type == MessageType.OperationReply ? OperationReply.Decode(message.Body).Result : _answer;

        public void OnDrained(IConnection connection) { }

        public void OnClosed(IConnection connection, CloseReason reason) { }
    }
}
