using System.Text.RegularExpressions;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Storage.Cluster;
using Storage.Consensus;
using Storage.Fuzz.Tests.Input;
using Storage.Fuzz.Tests.Kit;
using Storage.Messaging;
using Storage.Messaging.Memory;
using Storage.Monitor;
using Storage.Reactor.Virtual;
using Storage.Rpc.Admin;
using Storage.Tests.Kit.Messaging;
using Storage.Wire;
using MonitorInfo = Storage.Cluster.MonitorInfo;

namespace Storage.Fuzz.Tests.Cores;

/// <summary>Three monitors, and everything that an administrator, their own OSDs and one of themselves may say. No
/// monitor may end, and each must start again from what it has stored.</summary>
internal sealed partial class MonitorCoreFuzzer : IFuzzer
{
    public Task RunAsync(Session session)
    {
        using var quorum = new Quorum(session);
        quorum.Run();
        return Task.CompletedTask;
    }

    [GeneratedRegex(@"-?[\d.]+")]
    private static partial Regex Number();

    private sealed class Quorum(Session session) : IDisposable
    {
        private const int OsdCount = 4;
        private const long MostAllocated = 1L << 30; // bytes for one step, by all monitors together

        private static readonly Guid s_fsid = new(9, 9, 9, 1, 2, 3, 4, 5, 6, 7, 8);
        private static readonly NodeAddress s_nowhere = new("nowhere", 1); // of the virtual network

        private readonly Extremes _random = session.Random;
        private readonly VirtualLoop _loop = new();
        private readonly MonitorInfo[] _monitors =
        [
            .. Enumerable
                .Range(1, 3)
                .Select(id => new MonitorInfo((ulong)id, $"{(char)('a' + id - 1)}", new($"mon{id}", 1), default)),
        ];
        private readonly List<(MonitorDaemon Daemon, MemoryTransport Transport, MemoryRaftStorage Storage)> _nodes = [];
        private readonly Dictionary<PeerIdentity, IConnection> _connections = [];
        private MemoryNetwork _network = null!;
        private AdminRequests _requests = null!;

        private ClusterMap Map => _nodes.Select(node => node.Daemon.Map).MaxBy(map => map?.Epoch.Value)!;

        private MonitorMessages Messages => new(_random, Map, _requests, s_nowhere);

        public void Run()
        {
            Found();
            for (int i = 0; i < 150; i++)
            {
                long before = GC.GetAllocatedBytesForCurrentThread();
                Step();
                Wait(_random.OneIn(30) ? 3 : 0.01);
                if (GC.GetAllocatedBytesForCurrentThread() - before is > MostAllocated and long allocated)
                {
                    session.Report("one step takes too much memory", $"{allocated >> 20} MiB");
                }
            }

            foreach (MethodDescriptor method in AdminRequests.Methods.Where(AdminRequests.IsQuery))
            {
                Ask(method.Name, method.InputType.Parser.ParseFrom([]));
            }

            session.Step = "a restart";
            for (int i = 0; i < _nodes.Count; i++)
            {
                _network.Crash(_nodes[i].Transport);
                _nodes[i].Daemon.Stop();
                _nodes[i] = Start(_monitors[i], _nodes[i].Storage);
            }

            Wait(3);
        }

        public void Dispose() => _nodes.ForEach(node => node.Storage.Dispose());

        private static Guid DiskOf(int osd) => new(osd, 0, 0, [1, 1, 1, 1, 1, 1, 1, 1]);

        private MonitorOptions OptionsOf(MonitorInfo monitor) =>
            new()
            {
                Fsid = s_fsid,
                Id = monitor.Id,
                Monitors = _monitors,
                SnapshotEntries = 20,
                RetainedEntries = 5,
            };

        private (MonitorDaemon, MemoryTransport, MemoryRaftStorage) Start(
            MonitorInfo monitor,
            MemoryRaftStorage storage
        )
        {
            var self = new PeerIdentity(EntityKind.Monitor, monitor.Id, (ulong)_random.NextInt64());
            MemoryTransport transport = _network.CreateTransport(monitor.Address.Host, self, s_fsid);
            var daemon = new MonitorDaemon(_loop, transport, storage, OptionsOf(monitor), new Random(_random.Next()));
            daemon.Start();
            return (daemon, transport, storage);
        }

        private void Found()
        {
            _network = new MemoryNetwork(_loop, new Random(session.Seed));
            _requests = new AdminRequests(_random, (s_nowhere.Host, s_nowhere.Port), sparesCluster: false);
            foreach (MonitorInfo monitor in _monitors)
            {
                var storage = new MemoryRaftStorage();
                MonitorStore.BootstrapRaft(storage, OptionsOf(monitor));
                _nodes.Add(Start(monitor, storage));
            }

            Assert.True(
                _loop.RunUntil(() => _nodes.TrueForAll(node => node.Daemon.Map is not null), TimeSpan.FromSeconds(30))
            );
            for (int osd = 0; osd < OsdCount; osd++)
            {
                Assert.NotNull(
                    Ask(
                        "OsdCreate",
                        new OsdCreateRequest
                        {
                            Uuid = $"{DiskOf(osd)}",
                            CrushWeight = 1,
                            Location = { ["host"] = $"host{osd}" },
                        }
                    )
                );
                var self = new PeerIdentity(EntityKind.Osd, (ulong)osd, 1);
                var address = new NodeAddress($"osd{osd}", 1);
                _network
                    .CreateTransport(address.Host, self, s_fsid)
                    .Listen(address, _ => new ScriptHandler { Received = AnswerOrder });
                Send(
                    self,
                    PeerMessage.Of(
                        MessageType.OsdBoot,
                        new OsdBoot(new OsdId(osd), DiskOf(osd), 1, address, Map.Epoch).Encode
                    )
                );
            }

            Assert.True(_loop.RunUntil(() => Map.Osds.Count(osd => osd.IsUp) == OsdCount, TimeSpan.FromSeconds(30)));
            Assert.NotNull(
                Ask(
                    "PoolCreate",
                    new PoolCreateRequest
                    {
                        Name = AdminRequests.PoolName,
                        PgNum = 4,
                        Confirmed = true,
                    }
                )
            );
            var coded = new PoolCreateRequest
            {
                Name = "coded",
                PgNum = 2,
                DataChunks = 2,
                CodingChunks = 1,
                Confirmed = true,
            };
            Assert.NotNull(Ask("PoolCreate", coded));
        }

        private void Step()
        {
            int osd = _random.Next(OsdCount);
            switch (_random.Next(10))
            {
                case 0:
                    Send(new PeerIdentity(EntityKind.Client, 1, 1), Messages.OfClient());
                    break;
                case 1:
                    ulong from = (ulong)_random.Next(1, 5);
                    ulong term = _nodes.Max(node => node.Daemon.Raft?.Term ?? 0);
                    Send(
                        new PeerIdentity(EntityKind.Monitor, from, 1),
                        Messages.OfMonitor(from, (from % 3) + 1, term, new OsdId(osd))
                    );
                    break;
                case < 5:
                    Send(new PeerIdentity(EntityKind.Osd, (ulong)osd, 1), Messages.OfOsd(new OsdId(osd), DiskOf(osd)));
                    break;
                default:
                    MethodDescriptor method = _random.Pick([.. AdminRequests.Methods]);
                    Ask(method.Name, method.Name == "CrushSet" ? SpoiledCrushMap() : _requests.Make(method));
                    break;
            }
        }

        private CrushSetRequest SpoiledCrushMap()
        {
            string text = Ask("CrushGet", new CrushGetRequest()) is { } reply
                ? CrushGetReply.Parser.ParseFrom(reply).Text
                : "";
            return new CrushSetRequest
            {
                Text = Number().Replace(text, match => _random.OneIn(30) ? _random.NumberText() : match.Value),
                Confirmed = true,
            };
        }

        private void AnswerOrder(IConnection connection, in Message message)
        {
            if (message.Type is MessageType.PgQuery or MessageType.PgCommand)
            {
                ulong request = new WireReader(message.Body[1..]).ReadUInt64();
                PeerMessage.Of(message.Type + 1, body => Messages.AnswerTo(body, request)).SendOn(connection);
            }
        }

        private void Send(PeerIdentity from, PeerMessage message)
        {
            session.Step = $"{from}: {message}";
            if (!_connections.TryGetValue(from, out IConnection? connection) || !connection.IsAlive)
            {
                _connections[from] = connection = _network
                    .CreateTransport($"{from}", from, s_fsid)
                    .Connect(_monitors[from.Id % 3].Address, new ScriptHandler { Received = AnswerOrder });
            }

            message.SendOn(connection);
        }

        // Null if it is refused, or not answered because the session has ruined the quorum.
        private byte[]? Ask(string method, IMessage request)
        {
            session.Step = $"{method} {request}";
            MonitorDaemon daemon = _random.Pick(_nodes).Daemon;
            Task<ReadOnlyMemory<byte>>? answer = null;
            _loop.Post(
                _ =>
                    answer = daemon
                        .HandleAdminAsync(new AdminRequest(method, request.ToByteArray()), Principal.Anybody, default)
                        .AsTask(),
                null
            );
            _loop.RunUntil(() => answer is { IsCompleted: true }, TimeSpan.FromSeconds(1));
            Wait(0);
            try
            {
                byte[]? reply = answer!.IsCompleted ? answer.GetAwaiter().GetResult().ToArray() : null;
                session.Count(reply is null ? "waits" : Session.Served);
                return reply;
            }
            catch (RefusedException e)
            {
                session.Count($"{e.Reason}");
                if (e.Message.Contains("has met a bug", StringComparison.Ordinal))
                {
                    session.Report(e.Message.Split(';')[0]);
                }

                return null;
            }
        }

        private void Wait(double seconds)
        {
            _loop.RunFor(TimeSpan.FromSeconds(seconds));
            foreach ((MonitorDaemon daemon, _, _) in _nodes)
            {
                // A monitor that the administrator has removed ends on purpose.
                if (daemon.Failure is { } failure && Map.Monitors.Any(monitor => monitor.Id == daemon.Id))
                {
                    System.Runtime.ExceptionServices.ExceptionDispatchInfo.Throw(failure);
                }
            }
        }
    }
}
