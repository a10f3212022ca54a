using Storage.Cluster;
using Storage.Fuzz.Tests.Input;
using Storage.Fuzz.Tests.Kit;
using Storage.Messaging;
using Storage.Osd.Protocol;
using Storage.Rpc.Admin;

namespace Storage.Fuzz.Tests.Ports;

/// <summary>Sessions with the OSDs' ports: a client's operations on a pool of its own, and messages of peers that call
/// themselves OSDs or monitors.</summary>
internal sealed class OsdFuzzer(FuzzedCluster cluster) : IFuzzer
{
    private const string Pool = "objects";

    private ulong _lastClient = 1000;

    public static async Task<OsdFuzzer> CreateAsync(FuzzedCluster cluster)
    {
        using var admin = new AdminClient([(string)cluster.Endpoints["admin"]!]);
        await admin.PoolCreateAsync(new PoolCreateRequest { Name = Pool, PgNum = 4 });
        await admin.PoolSetAsync(
            new PoolSetRequest
            {
                Name = Pool,
                Key = "quota_bytes",
                Value = $"{256 << 20}",
            }
        );
        return new OsdFuzzer(cluster);
    }

    public async Task RunAsync(Session session)
    {
        ClusterMap map = await FrameConnection.FetchMapAsync(cluster.WithRole("mon")[0].Port);
        var self = new PeerIdentity(EntityKind.Client, ++_lastClient, 1);
        var operations = new Operations(session.Random, map, map.Pools.Single(pool => pool.Name == Pool), self.Id);
        var connections = new Dictionary<OsdId, FrameConnection>();
        for (int i = 0; i < 40; i++)
        {
            (PeerMessage message, OsdId primary, bool mayWait) = operations.Next();
            await SendAsync(message, primary, mayWait);
        }

        foreach ((PeerMessage message, OsdId primary) in operations.Removals())
        {
            await SendAsync(message, primary, mayWait: false);
        }

        await PlayDaemonAsync(session, map);

        async Task SendAsync(PeerMessage message, OsdId osd, bool mayWait)
        {
            session.Step = message.ToString();
            if (!connections.Remove(osd, out FrameConnection? connection))
            {
                connection = session.Keep(await FrameConnection.OpenAsync(map.FindOsd(osd)!.Address.Port, self));
            }

            if (message.Body.Length + message.Data.Length < 500 && session.Random.OneIn(100))
            {
                session.Count("flooded");
                await connection.FloodAsync(message, session.Random.Length(2000));
            }
            else if (await connection.SendAsync(message) && !mayWait)
            {
                byte[]? answer = await connection.ReceiveAsync(MessageType.OperationReply);
                ResultCode? result = answer is null ? null : OperationReply.Decode(answer).Result;
                session.Count(result == ResultCode.Ok ? Session.Served : result?.ToString() ?? "disconnected");
                if (answer is not null)
                {
                    connections[osd] = connection;
                }
            }
        }
    }

    // As a life of an OSD that the map does not know, or as a monitor. Maps, which hold addresses, are never made up.
    private async Task PlayDaemonAsync(Session session, ClusterMap map)
    {
        Extremes random = session.Random;
        for (int i = 0; i < 4; i++)
        {
            EntityKind kind = random.Pick(EntityKind.Osd, EntityKind.Osd, EntityKind.Monitor, EntityKind.Client);
            var self = new PeerIdentity(kind, (ulong)random.Pick(100, -1, int.MaxValue, long.MinValue + 100), 1);
            FrameConnection connection = session.Keep(
                await FrameConnection.OpenAsync(random.Pick(cluster.WithRole("osd")).Port, self)
            );
            bool isOpen = true;
            for (int count = random.Next(10); count > 0 && isOpen; count--)
            {
                PeerMessage message = DaemonMessage(random, map, kind);
                session.Step = $"{self}: {message}";
                isOpen = await connection.FloodAsync(message, random.OneIn(20) ? random.Length(2000) : 1);
            }

            await connection.StallAsync(random.Pick(MessageType.MapUpdate, MessageType.Operation), random);
        }
    }

    private static PeerMessage DaemonMessage(Extremes random, ClusterMap map, EntityKind kind)
    {
        var epoch = new Epoch((uint)random.Mostly(map.Epoch.Value, 3));
        var group = new PgId(random.Mostly(map.Pools.Max(pool => pool.Id)), (uint)random.Mostly(0));
        if (kind == EntityKind.Client || random.OneIn(6))
        {
            return PeerMessage.Of(MessageType.MapSubscribe, new MapSubscribe(epoch).Encode);
        }

        MessageType type =
            kind == EntityKind.Monitor
                ? random.Pick(MessageType.PgQuery, MessageType.PgCommand)
                : random.Pick(OsdMessageType.Ping, OsdMessageType.PingReply, (MessageType)random.Next(0x300, 0x315));
        return PeerMessage.Of(type, body =>
        {
            if (OsdMessageType.IsOfGroup(type))
            {
                new GroupHeader(group, epoch, epoch).Encode(body);
                body.WriteRaw(random.Bytes(random.Length(1000)));
            }
            else if (kind == EntityKind.Monitor)
            {
                body.WriteByte(1);
                body.WriteInt64(random.Number());
                body.WriteInt64(group.Pool);
                body.WriteUInt32(group.Seed);
                body.WriteByte((byte)random.Mostly(random.Next(16)));
                body.WriteInt32((int)random.Number());
            }
            else
            {
                body.WriteByte(2);
                body.WriteUInt32(epoch.Value);
                body.WriteInt64(random.Number());
                body.WriteInt64(random.Number());
                body.WriteInt64(random.Number());
                body.WriteBoolean(random.OneIn(2));
            }
        });
    }
}
