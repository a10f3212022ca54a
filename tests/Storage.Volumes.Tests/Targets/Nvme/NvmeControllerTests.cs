using System.Text;
using Storage.Gateway;
using Storage.Nvme;
using Storage.Tests.Kit.Nvme;
using Storage.Volumes;
using Xunit;
using static Storage.Targets.Tests.Nvme.NvmeWorld;
using static Storage.Tests.Kit.Nvme.Commands;

namespace Storage.Targets.Tests.Nvme;

public sealed class NvmeControllerTests
{
    [Fact]
    public void AStrangerCannotTellASubsystemThatExistsFromOneThatDoesNot()
    {
        using var world = new NvmeWorld();
        foreach (string subsystem in (string[])[world.Target.Name, "nqn.2026-01.test:none"])
        {
            RawQueue queue = world.Dial().Initialize();
            RawAnswer answer = queue.Connect(new(subsystem, "nqn.2026-01.test:stranger", Guid.Empty));
            Assert.True(answer is { Status: NvmeStatus.ConnectInvalidHost, Result: 0, MayRetry: true });
            queue.AwaitEnd();
        }
    }

    [Fact]
    public void CommandsWaitForConnectAndForTheControllerToBeEnabled()
    {
        using var world = new NvmeWorld();
        RawQueue admin = world.Dial().Initialize();
        Assert.Equal(NvmeStatus.CommandSequenceError, admin.Do(GetProperty(8)).Status);
        ushort id = (ushort)admin.Connect(world.Request()).Ok().Result;
        Assert.Equal(NvmeStatus.CommandSequenceError, admin.Do(Identify(1)).Status);
        Assert.Equal(NvmeStatus.CommandSequenceError, admin.Connect(world.Request()).Status);
        ConnectRequest early = world.Request() with { QueueId = 1, ControllerId = id };
        Assert.Equal(NvmeStatus.CommandSequenceError, world.Dial().Initialize().Connect(early).Status);
        admin.Do(Configure(Enabled)).Ok();
        admin.Do(Identify(1)).Ok();
    }

    [Fact]
    public void AnIoQueueJoinsOnlyItsOwnHostsControllerAndARefusalLeavesThatAlone()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        ConnectRequest valid = host.RequestFor(2);
        (ConnectRequest, NvmeStatus, ulong)[] cases =
        [
            (valid with { HostName = Second }, NvmeStatus.ConnectInvalidParameters, 0x1_0010),
            (valid with { HostId = Guid.AllBitsSet }, NvmeStatus.ConnectInvalidParameters, 0x1_0010),
            (valid with { ControllerId = 999 }, NvmeStatus.ConnectInvalidParameters, 0x1_0010),
            (valid with { QueueId = 5 }, NvmeStatus.ConnectInvalidParameters, 42),
            (valid with { QueueSize = 129 }, NvmeStatus.ConnectInvalidParameters, 44),
            (valid with { HostName = "a\nb" }, NvmeStatus.ConnectInvalidParameters, 0x1_0200),
            (valid with { QueueId = 1 }, NvmeStatus.CommandSequenceError, 0),
        ];
        foreach ((ConnectRequest request, NvmeStatus status, ulong field) in cases)
        {
            RawQueue queue = host.Dial();
            RawAnswer answer = queue.Connect(request);
            Assert.Equal((status, field), (answer.Status, answer.Result));
            queue.AwaitEnd();
        }

        host.Read(0, 1);
        host.AddQueue(2).Do(Read(0, 1)).Ok();
    }

    [Fact]
    public void AHostMayConnectAgainIfItsControllerEndsBeforeItsIoQueuesHaveJoined()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        host.Io.Dispose();
        world.Until(() => world.Servers[0].Connections == 1);
        Assert.True(
            host.Dial().Connect(host.RequestFor(2)) is { Status: NvmeStatus.CommandSequenceError, MayRetry: true }
        );

        host.Admin.Dispose();
        world.Until(() => world.Servers[0].Connections == 0);
        Assert.True(
            host.Dial().Connect(host.RequestFor(2)) is { Status: NvmeStatus.ConnectInvalidParameters, MayRetry: true }
        );
        Assert.False(host.Dial().Connect(world.Request() with { ControllerId = 1 }).MayRetry);
    }

    [Fact]
    public void OneHostCannotTakeAllControllers()
    {
        using var world = new NvmeWorld();
        Assert.Distinct(Enumerable.Range(0, 16).Select(_ => world.Connect().ControllerId).ToList());
        Assert.True(
            world.Dial().Initialize().Connect(world.Request()) is { Status: NvmeStatus.ControllerBusy, MayRetry: true }
        );
        world.Connect(Second).Read(0, 1);
    }

    [Fact]
    public void TheHostsOfOneTenantCannotTakeAllConnections()
    {
        const string Third = "nqn.2026-01.test:third";
        using var world = new NvmeWorld(new NvmeOptions { MaxConnections = 20 });
        world.Site.OnLoop(() =>
            world.Site.Directory.Put(
                world.Target with
                {
                    Hosts = [new(First) { AddedBy = "tenant" }, new(Second), new(Third) { AddedBy = "tenant" }],
                }
            )
        );
        world.Connect(First);
        world.Connect(Third);
        Assert.True(
            world.Dial().Initialize().Connect(world.Request()) is { Status: NvmeStatus.ControllerBusy, MayRetry: true }
        );
        world.Connect(Second).Read(0, 1);
    }

    [Fact]
    public void TheLossOfAnyQueueEndsAllOthers()
    {
        using var world = new NvmeWorld(new() { ShutdownGrace = TimeSpan.FromMilliseconds(20) });
        RawHost host = world.Connect();
        host.AddQueue(2).Dispose();
        host.Io.AwaitEnd();
        host.Admin.AwaitEnd();

        host = world.Connect();
        host.Admin.Dispose();
        host.Io.AwaitEnd();
    }

    [Fact]
    public void AHostMayCloseItsIoQueuesBeforeItShutsTheControllerDown()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        host.Io.Dispose();
        world.Until(() => world.Servers[0].Connections == 1);
        host.Admin.Do(Configure(Enabled | 0x4000)).Ok();
        Assert.Equal(9ul, host.Admin.Do(GetProperty(0x1C)).Result);
        Assert.Empty(world.Problems);
    }

    [Fact]
    public void AResetIsCompleteOnlyWhenNoWriteIsUnderWay()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        host.Read(0, 1);
        ushort dropped = host.RequestEvent(notices: 0);
        Action release = world.HoldData();
        host.Io.Submit(Io(IoOpcode.Write), Pattern(512));
        world.Until(() => world.HeldOperations > 0);
        host.Admin.Do(Configure(0)).Ok();
        host.Io.AwaitEnd();
        Assert.Equal(1ul, host.Admin.Do(GetProperty(0x1C)).Result);
        release();
        Assert.True(SpinWait.SpinUntil(() => host.Admin.Do(GetProperty(0x1C)).Result == 0, 30_000));

        host.Admin.Do(Configure(Enabled)).Ok();
        Assert.Equal(Pattern(512), host.AddQueue(1).Do(Read(0, 1)).Ok().Data);
        Assert.False(host.Admin.IsAnswered(dropped));
    }

    [Fact]
    public void AHostThatSendsNoKeepAliveLosesAllQueues()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect(world.Request() with { KeepAliveMilliseconds = 60_000 });
        Assert.Equal(60_000ul, host.Admin.Do(Admin(AdminOpcode.GetFeatures, 0x0F)).Result);
        host.Admin.Do(Admin(AdminOpcode.KeepAlive)).Ok();
        host.Admin.Do(Admin(AdminOpcode.SetFeatures, 0x0F, 1)).Ok();
        host.Io.AwaitEnd();
        world.Until(() => world.Problems.Contains($"{First} has sent no keep-alive in time"));
    }

    [Fact]
    public void RemovingAHostEndsOnlyItsConnectionsAndANewKeyEndsNone()
    {
        using var world = new NvmeWorld();
        (RawHost first, RawHost second) = (world.Connect(), world.Connect(Second));
        world.Site.OnLoop(() => world.Site.Directory.Put(world.Target with { Hosts = [new(Second)] }));
        first.Io.AwaitEnd();
        second.Read(0, 1);
        world.Site.OnLoop(() => world.Site.Directory.Put(world.Target with { Hosts = [new(Second, Secret: "new")] }));
        second.Read(0, 1);
    }

    [Fact]
    public void IdentifyHasWhatEsxiNeedsAndIsTheSameThroughBothGateways()
    {
        using var world = new NvmeWorld();
        (RawHost one, RawHost other) = (world.Connect(), world.Connect(gateway: 1));
        (byte[] controller, byte[] space) = (one.Identify(1), one.Identify(0, 1));
        Assert.Equal(1, controller[522] & 1); // fused Compare and Write
        Assert.Equal(0x2D, controller[520] & 0x2D); // Compare, Dataset Management, Write Zeroes, reservations
        Assert.Equal(0x0B, controller[76]); // several paths, and ANA
        Assert.Equal(world.Target.Name, Encoding.UTF8.GetString(controller, 768, 256).TrimEnd('\0'));
        Assert.Equal((Size / 512, 9), (BitConverter.ToInt64(space), space[130]));
        Assert.Equal([.. world.Target.Nguid, .. world.Target.Eui64], space[104..128]);
        Assert.Equal([1, 8, 0, 0, .. world.Target.Eui64, 2, 16, 0, 0, .. world.Target.Nguid], one.Identify(3, 1)[..32]);
        Assert.Equal((1, 0), (one.Identify(2)[0], one.Identify(2, 1)[0]));

        Assert.InRange(one.ControllerId, 1, 256);
        Assert.InRange(other.ControllerId, 257, 512);
        BitConverter.GetBytes(other.ControllerId).CopyTo(controller, 78);
        Assert.Equal(controller, other.Identify(1));
        Assert.Equal(space, other.Identify(0, 1));
    }

    [Fact]
    public void TheAdminCommandsOfEsxiSucceedAndOthersAreRefusedByName()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        Assert.All([5u, 6u, 7u, 8u], subject => host.Identify(subject, 1));
        Assert.All([0u, 1u, 2u, 3u, 4u, 5u, 0x0Cu, 0x80u], page => Assert.Equal(4096, host.Log(page, 4096).Length));
        Assert.All([6u, 7u, 0x0Bu, 0x0Fu, 0x82u, 0x83u], id =>
            host.Admin.Do(Admin(AdminOpcode.GetFeatures, id, 0, 1)).Ok()
        );
        Assert.Equal(
            host.Request.HostId.ToByteArray(bigEndian: true),
            host.Admin.Do(Admin(AdminOpcode.GetFeatures, 0x81, 1) with { DataLength = 16 }).Ok().Data
        );
        (NvmeCommand Command, NvmeStatus Status)[] refused =
        [
            (Admin((AdminOpcode)0x80), NvmeStatus.InvalidOpcode),
            (Identify(0x10), NvmeStatus.InvalidField),
            (Identify(0, 2), NvmeStatus.InvalidNamespace),
            (Identify(1) with { DataLength = 8 }, NvmeStatus.DataLengthInvalid),
            (GetLog(0x70, 1024), NvmeStatus.InvalidLogPage),
            (GetLog(2, 512, offset: 516), NvmeStatus.InvalidField),
            (Admin(AdminOpcode.SetFeatures, 0x8000_000B), NvmeStatus.FeatureNotSaveable),
            (Admin(AdminOpcode.SetFeatures, 6, 1), NvmeStatus.FeatureNotChangeable),
            (Admin(AdminOpcode.SetFeatures, 7, 1), NvmeStatus.CommandSequenceError),
        ];
        Assert.All(refused, each => Assert.Equal(each.Status, host.Admin.Do(each.Command).Status));
        Assert.All([1, 2, 3, 4], _ => host.RequestEvent());
        Assert.Equal(NvmeStatus.AsyncEventLimitExceeded, host.Admin.Await(host.RequestEvent()).Status);
    }

    [Fact]
    public void AResizeIsAnnouncedOnceUntilTheHostHasReadTheLog()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        (ushort first, ushort second) = (host.RequestEvent(0x100), host.RequestEvent(0x100));
        Grow(2);
        Assert.Equal(0x04_0002ul, host.Admin.Await(first).Ok().Result);
        host.Write((2 * Size / 512) - 1, Pattern(512)).Ok();
        Grow(3);
        Assert.False(host.Admin.IsAnswered(second));
        Assert.Equal((1, 0), (host.Log(4, 4096)[0], host.Log(4, 4096)[0]));
        Grow(4);
        host.Admin.Await(second).Ok();

        void Grow(int times)
        {
            world.Site.OnLoop(async () =>
            {
                await world.Site.Store.ResizeAsync(world.Target.Volume, times * Size);
                return await world.Site.A.Core.InspectAsync("volumes/disk", new Initiator("peer:1", []), default);
            });
            Assert.True(
                SpinWait.SpinUntil(() => BitConverter.ToInt64(host.Identify(0, 1)) == times * Size / 512, 30_000)
            );
        }
    }

    [Fact]
    public void IoOnTheOtherPathMakesItOptimizedAndBothPathsSaySo()
    {
        using var world = new NvmeWorld();
        RawHost[] paths = [world.Connect(), world.Connect(gateway: 1)];
        paths = [.. paths.OrderBy(StateOf)];
        Assert.Equal([1, 2], paths.Select(StateOf));
        paths[0].Write(0, Pattern(512)).Ok();
        ushort[] events = [.. paths.Select(path => path.RequestEvent())];

        Assert.Equal(Pattern(512), paths[1].Read(0, 1));
        Assert.All([0, 1], index => Assert.Equal(0x0C_0302ul, paths[index].Admin.Await(events[index]).Result));
        Assert.Equal([2, 1], paths.Select(StateOf));

        static int StateOf(RawHost path) => path.Log(0x0C, 52)[32];
    }

    [Fact]
    public void DiscoveryListsAHostsOwnSubsystemsAtEachLivePortalAndAnnouncesChanges()
    {
        using var world = new NvmeWorld();
        RawHost stranger = world.Connect(
            new ConnectRequest(ConnectRequest.DiscoveryName, "nqn.2026-01.test:x", default)
        );
        Assert.Equal(new byte[4096], stranger.Log(0x70, 4096));

        RawHost host = world.Connect(world.Request() with { SubsystemName = ConnectRequest.DiscoveryName });
        Assert.Equal(2, host.Identify(1)[111]);
        (long generation, long count) = Header();
        Assert.Equal(2, count);
        byte[] entry = host.Log(0x70, 1024, offset: 2048);
        Assert.Equal([3, 1, 2, 6, 2, 0, 0xFF, 0xFF], entry[..8]);
        Assert.Equal(
            ($"{world.Ports[1]}", world.Target.Name, "127.0.0.1"),
            (Text(32, 32), Text(256, 256), Text(512, 256))
        );
        Assert.Equal(host.Log(0x70, 4096)[1000..2100], host.Log(0x70, 1100, offset: 1000));

        world.Site.OnLoop(() => world.Site.AddTargetAsync("foreign", TargetProtocol.Nvme, [new(Second)]));
        Assert.Equal((generation, 2), Header());

        ushort request = host.RequestEvent();
        world.Site.OnLoop(() => world.Site.AddTargetAsync("more", TargetProtocol.Nvme, [new(First)]));
        Assert.Equal(0x70_F002ul, host.Admin.Await(request).Result);
        Assert.Equal((generation + 1, 4), Header());

        request = host.RequestEvent();
        world.Site.OnLoop(() => world.Site.Portals.Edit(2, portal => portal with { IsUp = false }));
        host.Admin.Await(request).Ok();
        Assert.Equal((generation + 2, 2), Header());

        string Text(int offset, int length) => Encoding.UTF8.GetString(entry, offset, length).TrimEnd('\0', ' ');

        (long, long) Header()
        {
            byte[] header = host.Log(0x70, 16);
            return (BitConverter.ToInt64(header), BitConverter.ToInt64(header, 8));
        }
    }
}
