using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Google.Protobuf;
using Storage.Cluster;
using Storage.Faults.Incidents;
using Storage.Hosting.Configuration;
using Storage.Hosting.Flight;
using Storage.Hosting.Incidents;
using Xunit;

namespace Storage.Cli.Tests;

/// <summary>What <c>incident save</c> makes of daemons that are slow or silent. The daemons are mocks.</summary>
public sealed class IncidentCollectorTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("storage-incident-");

    // The monitor's admin port: it is bound, and refuses connections.
    private readonly Socket _admin = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
    private readonly ConcurrentDictionary<string, TimeSpan> _delays = [];

    public IncidentCollectorTests() => _admin.Bind(new IPEndPoint(IPAddress.Loopback, 0));

    public void Dispose()
    {
        _admin.Dispose();
        _folder.Delete(recursive: true);
    }

    [Fact]
    public async Task SlowDaemonsAreAskedAgainWithMorePatience()
    {
        _delays["mon.a"] = _delays["osd.0"] = TimeSpan.FromSeconds(20);
        Incident incident = await CollectAsync();
        Assert.Equal(["mon.a", "osd.0"], incident.Recorded.Select(daemon => daemon.Name));
        Assert.StartsWith("health and the cluster's log", Assert.Single(incident.Header.Missing));
    }

    [Fact]
    public async Task ASilentDaemonIsNotCountedAndItsOwnErrorComesFirst()
    {
        _delays["osd.0"] = TimeSpan.MaxValue;
        Incident incident = await CollectAsync();
        Assert.Equal(["mon.a"], incident.Header.Daemons);
        Assert.Equal("osd.0", Assert.Single(incident.Header.Absent).Name);
        Assert.Equal("osd.0: does not answer in time; through mon.a: access denied", incident.Header.Missing[^1]);
    }

    private Task<Incident> CollectAsync()
    {
        int port = ((IPEndPoint)_admin.LocalEndPoint!).Port;
        var cluster = new ClusterFile
        {
            Folder = _folder.FullName,
            Fsid = Guid.NewGuid(),
            Monitors = [new(1, "a", $"127.0.0.1:{port - PortLayout.AdminOffset}", $"127.0.0.1:{port}")],
        };
        return new IncidentCollector(cluster, TimeSpan.FromMinutes(1), withLogs: false)
        {
            NewCaller = patience => new Daemons(_delays, patience),
        }.CollectAsync(default);
    }

    private sealed class Daemons(IReadOnlyDictionary<string, TimeSpan> delays, TimeSpan patience) : IDaemonCaller
    {
        public Task<(DaemonAnswer? Answer, string Problem)> AskAsync(
            string web,
            string query,
            CancellationToken cancellation
        )
        {
            string name = web == "osd.0" ? web : "mon.a";
            var answer = new DaemonAnswer
            {
                Evidence = query.Contains("&folder=", StringComparison.Ordinal)
                    ? new DaemonEvidence { Problems = { "access denied" } }
                    : new DaemonEvidence
                    {
                        Name = name,
                        Host = "host1",
                        Answered = true,
                        Records = ByteString.CopyFrom(FlightFile.Encode([new FlightRecord(1, FlightKind.Alive)])),
                    },
                Map = new MapOutline(),
                Daemons =
                {
                    new KnownDaemon
                    {
                        Name = "osd.0",
                        Web = "osd.0",
                        Machine = "host1",
                    },
                },
            };
            return Task.FromResult<(DaemonAnswer?, string)>(
                delays.GetValueOrDefault(name) > patience ? (null, "does not answer in time") : (answer, "")
            );
        }

        public void Dispose() { }
    }
}
