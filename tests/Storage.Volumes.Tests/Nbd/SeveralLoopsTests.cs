using System.Diagnostics;
using System.Net;
using Storage.Block;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Tests.Kit.Gateway;
using Storage.Volumes;
using Xunit;
using static Storage.Tests.Kit.Gateway.LoopsWorld;

namespace Storage.Nbd.Tests;

/// <summary>A gateway with several loops is one gateway to its clients, its operators and its peers.</summary>
public sealed class SeveralLoopsTests : IDisposable
{
    private const int Read = 0,
        Write = 1,
        Disconnect = 2;
    private const string VolumesByLoop = "storage_gateway_loop_volumes";

    private readonly List<NbdPeer> _peers = [];
    private LoopsWorld _world = null!;
    private NbdServer _server = null!;

    public void Dispose()
    {
        _peers.ForEach(peer => peer.Dispose());
        using LoopsWorld world = _world;
        Assert.Equal([0], world.Metric("storage_nbd_failures_total", _server.WriteMetricsAsync));
        world.Stop(_server);
    }

    [Fact]
    public void EachVolumeGetsTheLoopWithTheFewestAndKeepsItUnderAnyName()
    {
        Start();
        NbdPeer[] guests = [Open("a"), Open("volumes/a")];
        Assert.Empty(_world.Loops.Others);

        guests = [.. guests, Open("b"), Open("volumes/b"), Open("c"), Open("c"), Open("d"), Open("d")];
        Assert.Equal([2, 1, 1], _world.Metric(VolumesByLoop));
        for (int i = 0; i < guests.Length; i += 2)
        {
            Store(guests[i], i);
            Assert.Equal(Pattern(4096, i), Load(guests[i + 1]));
        }

        Assert.Equal([8], _world.Metric("storage_nbd_connections", _server.WriteMetricsAsync));
        Assert.Equal([4], _world.Metric("storage_gateway_moved_connections_total"));
        Assert.Equal([2, 2, 2, 2], _world.Metric("storage_volume_clients"));
        Assert.Single(
            "abcd".Select(name => Openers($"{name}").Single()).DistinctBy(one => (one.Gateway, one.Instance))
        );

        Array.ForEach(guests[2..4], guest => guest.Send(NbdPeer.Request(Disconnect, 0, 0, 0)));
        Until(() => _world.Loops.Volumes == 3);
        Open("e");
        Assert.Equal([2, 1, 1], _world.Metric(VolumesByLoop));
    }

    [Fact]
    public void RequestsThatAreSentBehindTheOptionMoveWithTheConnection()
    {
        Start();
        Open("a");
        byte[] data = Pattern(300_000, 1);
        NbdPeer eager = Connect();
        eager.Send([
            .. NbdPeer.Option(1, [(byte)'b']), // NBD_OPT_EXPORT_NAME
            .. NbdPeer.Request(Write, 0, 0, (uint)data.Length, payload: data),
        ]);
        eager.Receive(10);
        Assert.Equal(0U, eager.Answer().Error);
        Assert.Equal(data, Load(Open("b"), data.Length));
        Assert.Equal([1, 1], _world.Metric(VolumesByLoop));
    }

    [Fact]
    public void ClientsThatHangUpWhileTheyMoveLeaveNothingBehind()
    {
        Start();
        Open("a");
        NbdPeer guest = Open("b");
        for (int i = 0; i < 100; i++)
        {
            using var hasty = new NbdPeer(_server.LocalEndPoint);
            hasty.Send(NbdPeer.Option(NbdPeer.Go, NbdPeer.Named("b", 0, 0)));
            if (i % 2 == 0)
            {
                hasty.Reset();
            }
        }

        Until(() => _world.Metric("storage_nbd_connections", _server.WriteMetricsAsync) is [2]);
        Store(guest, 1);
    }

    [Fact]
    public void AnotherGatewayGetsTheLockOfAVolumeOnAnyLoopWithoutFencing()
    {
        Start();
        Open("a");
        NbdPeer guest = Open("b");
        VolumeStore store = _world.NewStore(_world.First, async (_, volume, _) =>
        {
            await _world.Core.InspectAsync(volume.ToString(), new("peer:1", []), default);
            return true;
        });
        VolumeSession other = _world.Run(() =>
            new GatewayCore(store, new("other")).OpenAsync("b", new("guest:1", []), default).AsTask()
        );

        Store(guest, 1);
        Assert.Equal(ResultCode.Ok, _world.Run(() => other.ZeroAsync(0, 1024).AsTask()));
        Assert.Equal([.. new byte[1024], .. Pattern(4096, 1)[1024..]], Load(guest));
        Store(guest, 2);
        Assert.Empty(_world.Fenced);
    }

    [Fact]
    public void AnOperatorsRequestReachesTheLoopOfItsVolume()
    {
        Start();
        (NbdPeer first, NbdPeer second) = (Open("a"), Open("b"));
        _world.Run(() => _world.Store.Openers.ReconnectAsync(VolumeName.Parse("b")).AsTask());
        Assert.True(second.IsClosed());
        Store(first, 1);
    }

    [Fact]
    public async Task TheGatewayFallsSilentWhileAnyOfItsLoopsHangs()
    {
        Start();
        Open("a");
        Open("b");
        int beats = 0;
        using var hanging = new ManualResetEventSlim();
        using var release = new ManualResetEventSlim();
        Task hang = _world
            .Loops.Others[0]
            .Thread.InvokeAsync(() =>
            {
                hanging.Set();
                release.Wait();
            });
        hanging.Wait();
        _world.Client.Fault = (_, name, _) =>
        {
            beats += name.StartsWith("volume_gateway.", StringComparison.Ordinal) ? 1 : 0;
            return ResultCode.Ok;
        };

        // Ten periods by the first loop's own timers. One sign of life may have been on its way.
        for (int i = 0; i < 10; i++)
        {
            await _world.First.InvokeAsync(() => Task.Delay(_world.Store.LockTimes.Beat, _world.Store.Time));
        }

        int whileHanging = beats;
        release.Set();
        await hang;
        Assert.InRange(whileHanging, 0, 1);
        Until(() => beats > 2);
    }

    [Fact]
    public void TheLimitOfConnectionsHoldsForAllLoopsTogether()
    {
        Start(new NbdOptions { MaxConnections = 3 });
        NbdPeer[] guests = [Open("a"), Open("b"), Open("c")];
        Assert.True(Connect().IsClosed());
        Array.ForEach(guests, guest => Store(guest, 1));
    }

    [Fact]
    public void MemoryThatOneLoopGivesBackLetsAConnectionOnAnotherGoOn()
    {
        const int Large = 32 << 20;
        Start(world: new LoopsWorld(memory: RequestMemory.LeastBytes));
        (NbdPeer first, NbdPeer second, NbdPeer third) = (Open("a"), Open("b"), Open("c"));

        // A write holds its memory while its payload is due.
        first.Send(NbdPeer.Request(Write, 0, 0, Large));
        Until(() => _world.Core.Memory.Lent > 0);
        second.Send(NbdPeer.Request(Write, 0, 0, Large));
        third.Send(NbdPeer.Request(Read, 0, 0, Large));
        Until(() => _world.Core.Memory.IsShort);
        Assert.InRange(_world.Core.Memory.Lent, Large / 2, RequestMemory.LeastBytes);

        first.Dispose();
        second.Dispose();
        Assert.Equal(0U, third.Answer().Error);
    }

    [Fact]
    public void TheLimitsOfANamespaceHoldForAllLoopsTogether()
    {
        Start();
        _world.Run(async () =>
        {
            await _world.Store.Namespaces.CreateNamespaceAsync(new("volumes", "shop", null, null));
            await _world.Store.CreateAsync(VolumeName.Parse("volumes/shop/x"), 1 << 20);
            await _world.Store.CreateAsync(VolumeName.Parse("volumes/shop/y"), 1 << 20);
            return await _world.Store.Namespaces.ChangeGroupLimitsAsync("volumes", "shop", limits =>
                limits.With(LimitKind.Operations, new RateLimit(200))
            );
        });
        NbdPeer[] guests = [Open("volumes/shop/x"), Open("volumes/shop/y")];
        Assert.Equal([1, 1], _world.Metric(VolumesByLoop));

        // A slow machine only makes this longer. With a limit for each loop it would take 0.2 s.
        long began = Stopwatch.GetTimestamp();
        NbdPeer[] turns = [.. Enumerable.Range(0, 80).Select(i => guests[i % 2])];
        Array.ForEach(turns, guest => guest.Send(NbdPeer.Request(Read, 0, 0, 512)));
        Assert.All(turns, guest => Assert.Equal(0U, guest.Answer().Error));
        Assert.InRange(Stopwatch.GetElapsedTime(began).TotalSeconds, 0.32, double.MaxValue);
    }

    [Fact]
    public void ClientsOfAllLoopsAreHandedOverAndFindTheirLoopsAgain()
    {
        Start();
        NbdPeer[] guests = [Open("a"), Open("b"), Open("c")];
        _server = _world.Run(async () =>
        {
            NbdHandOver sockets = await _server.HandOverAsync(TimeSpan.FromSeconds(20));
            Assert.Equal(3, sockets.Clients.Count);
            return NbdServer.Continue(_world.First.Loop, sockets, _world.Core);
        });
        Array.ForEach(guests, guest => Store(guest, 7));
        Assert.All(guests, guest => Assert.Equal(Pattern(4096, 7), Load(guest)));
        Assert.Equal([1, 1, 1], _world.Metric(VolumesByLoop));
    }

    [Fact]
    public void ALoopThatCannotStartIsLeftOut()
    {
        Start(world: new LoopsWorld { BrokenLoop = 1 });
        Open("a");
        Assert.ThrowsAny<IOException>(() => Open("b"));
        Assert.Contains(_world.Warnings, warning => warning.Contains("loop 1 cannot start", StringComparison.Ordinal));
        Store(Open("b"), 1);
        Assert.Equal(2, _world.Loops.Others.Single().Number);
    }

    [Fact]
    public void OtherLoopsCarryOutReadsAndWritesOfABusyOneUnlessItsGuestWaitsForEachAnswer()
    {
        const int Depth = 8;
        Start(world: new LoopsWorld(busyShare: 0));
        NbdPeer guest = Open("a");

        // A volume whose operations are answered at once never has several under way.
        _world.Client.Gate = (_, _, _) => Task.Delay(1);
        int version = 0;
        Until(() =>
        {
            byte[] data = Pattern(4096, ++version);
            ulong[] places = [.. Enumerable.Range(0, Depth).Select(i => (ulong)i << 22)];
            guest.Send([.. places.SelectMany(at => NbdPeer.Request(Write, 0, at, 4096, payload: data))]);
            Assert.All(places, _ => Assert.Equal(0U, guest.Answer().Error));
            guest.Send([.. places.SelectMany(at => NbdPeer.Request(Read, 0, at, 4096))]);
            Assert.All(places, _ => Assert.Equal(data, guest.Answer().Data[sizeof(ulong)..]));
            return _world.Metric("storage_gateway_helped_reads_total")[0] >= 20
                && _world.Metric("storage_gateway_helped_writes_total")[0] >= 20;
        });

        StoreOneByOne();
        double[] helped = _world.Metric("storage_gateway_helped_writes_total");
        StoreOneByOne();
        Assert.Equal(helped, _world.Metric("storage_gateway_helped_writes_total"));

        void StoreOneByOne()
        {
            for (ulong i = 0; i < 16; i++)
            {
                guest.Send(NbdPeer.Request(Write, 0, i << 22, 4096, payload: Pattern(4096, 1)));
                Assert.Equal(0U, guest.Answer().Error);
            }
        }
    }

    private static void Store(NbdPeer guest, int seed)
    {
        guest.Send(NbdPeer.Request(Write, 0, 0, 4096, payload: Pattern(4096, seed)));
        Assert.Equal(0U, guest.Answer().Error);
    }

    private static byte[] Load(NbdPeer guest, int length = 4096) =>
        guest.Do(Read, 0, 0, (uint)length).Data[sizeof(ulong)..]; // after the offset

    private void Start(NbdOptions? options = null, LoopsWorld? world = null)
    {
        _world = world ?? new LoopsWorld();
        Array.ForEach(["a", "b", "c", "d", "e"], name => _world.Create(name));
        _server = _world.Run(() =>
            new NbdServer(_world.First.Loop, new IPEndPoint(IPAddress.Loopback, 0), _world.Core, options)
        );
    }

    private NbdPeer Connect()
    {
        _peers.Add(new NbdPeer(_server.LocalEndPoint));
        return _peers[^1];
    }

    private NbdPeer Open(string export) => Connect().Begin(export);

    private IReadOnlyList<VolumeOpener> Openers(string volume) =>
        _world.Run(() => _world.Store.GetAsync(VolumeName.Parse(volume)).AsTask()).Openers.All;
}
