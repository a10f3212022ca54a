using Storage.Cluster;
using Storage.Fuzz.Tests.Input;
using Storage.Fuzz.Tests.Kit;
using Storage.Messaging;

namespace Storage.Fuzz.Tests.Ports;

/// <summary>Sessions with the monitors' ports for messages: as a client, and as an OSD or a monitor that the map does
/// not know. <see cref="Cores.MonitorCoreFuzzer"/> plays those that it knows.</summary>
internal sealed class MonitorFuzzer(FuzzedCluster cluster) : IFuzzer
{
    public async Task RunAsync(Session session)
    {
        Extremes random = session.Random;
        ClusterMap map = await FrameConnection.FetchMapAsync(cluster.WithRole("mon")[0].Port);
        var admin = new AdminRequests(random, ("127.0.0.1", cluster.SinkPort), sparesCluster: true);
        var messages = new MonitorMessages(random, map, admin, new NodeAddress("127.0.0.1", cluster.SinkPort));
        for (int i = 0; i < 10; i++)
        {
            MonitorInfo monitor = random.Pick([.. map.Monitors]);
            var self = new PeerIdentity((EntityKind)random.Next(1, 4), (ulong)random.Pick(100, -1, int.MaxValue), 1);
            var osd = new OsdId((int)self.Id);
            FrameConnection connection = session.Keep(await FrameConnection.OpenAsync(monitor.Address.Port, self));
            for (int count = random.Next(1, 12); count > 0; count--)
            {
                PeerMessage message = (random.OneIn(20) ? (EntityKind)random.Next(1, 4) : self.Kind) switch
                {
                    EntityKind.Monitor => messages.OfMonitor(self.Id, monitor.Id, 0, osd),
                    EntityKind.Osd => messages.OfOsd(osd, Guid.Empty),
                    _ => messages.OfClient(),
                };
                session.Step = $"{self}: {message}";
                await connection.FloodAsync(
                    message,
                    message.Body.Length < 100 && random.OneIn(40) ? random.Length(2000) : 1
                );
            }

            // The answer shows that the monitor has dealt with all before it.
            await connection.SendAsync(PeerMessage.Of(MessageType.MapSubscribe, new MapSubscribe(Epoch.None).Encode));
            session.Count(
                await connection.ReceiveAsync(MessageType.MapUpdate) is null ? "disconnected" : Session.Served
            );
            await connection.StallAsync(random.Pick(MessageType.Raft, MessageType.OsdStatistics), random);
        }

        await AdminFuzzer.RemovePoolsAsync(cluster, map.Pools.Select(pool => pool.Name));
    }
}
