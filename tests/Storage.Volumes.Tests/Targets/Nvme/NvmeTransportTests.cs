using System.Text;
using Storage.Gateway;
using Storage.Nvme;
using Storage.Tests.Kit.Nvme;
using Storage.Tests.Kit.Tools;
using Storage.Volumes;
using Xunit;
using static Storage.Targets.Tests.Nvme.NvmeWorld;
using static Storage.Tests.Kit.Nvme.Commands;

namespace Storage.Targets.Tests.Nvme;

public sealed class NvmeTransportTests
{
    [Theory]
    [InlineData(0, 0, false)]
    [InlineData(1, 2, true)]
    [InlineData(2, 0, true)]
    [InlineData(3, 31, false)]
    public void DataComesBackWithEachDigestAndAlignment(int digests, int alignment, bool withoutFlowControl)
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect(
            world.Request() with
            {
                DisablesFlowControl = withoutFlowControl,
            },
            digests,
            alignment
        );
        host.Io.PieceLength = 300_000;
        foreach (int length in (int[])[512, 8192, 8704, 1 << 20])
        {
            // The longer ones cross the end of the first object.
            host.Write(8180, Pattern(length, length)).Ok();
            RawAnswer answer = host.Io.Do(Read(8180, (uint)length / 512)).Ok();
            Assert.Equal(Pattern(length, length), answer.Data);
            Assert.Equal(withoutFlowControl, answer.Head is null);
        }

        Assert.Equal([.. new byte[512], .. Pattern(1 << 20, 1 << 20)[..512]], host.Read(8179, 2));
        Assert.Equal(new byte[1 << 20], host.Read(100_000, 2048));
    }

    [Fact]
    public void TheQueueHeadCountsCommandsAndWraps()
    {
        using var world = new NvmeWorld();
        RawQueue queue = world.Dial().Initialize();
        Assert.Equal((ushort)1, queue.Connect(world.Request() with { QueueSize = 3 }).Ok().Head);
        Assert.Equal([2, 0, 1], Enumerable.Range(0, 3).Select(_ => (int)queue.Do(GetProperty(8)).Head!));
    }

    [Fact]
    public void APduMayArriveByteByByte()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect(world.Request(), digests: 3);
        NvmeCommand write = Io(IoOpcode.Write, 5);
        foreach (byte next in host.Io.Capsule(ref write, Pattern(512)))
        {
            host.Io.Send([next]);
            world.Site.OnLoop(() => { });
        }

        host.Io.Await(write.Id).Ok();
        Assert.Equal(Pattern(512), host.Read(5, 1));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void DataThatDoesNotMatchItsDigestIsNotWrittenAndMayBeSentAgain(bool inCapsule)
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect(world.Request(), digests: 3);
        NvmeCommand write = Io(IoOpcode.Write, 0, 2);
        byte[] pdu = host.Io.Capsule(ref write, Pattern(1024), inCapsule);
        if (inCapsule)
        {
            pdu[^9] ^= 1;
            host.Io.Send(pdu);
        }
        else
        {
            host.Io.Send(pdu);
            ushort tag = host.Io.ReceiveTag();
            pdu = host.Io.HostData(write.Id, tag, 0, Pattern(512));
            pdu[^9] ^= 1;
            host.Io.Send([.. pdu, .. host.Io.HostData(write.Id, tag, 512, Pattern(512))]);
        }

        Assert.True(host.Io.Await(write.Id) is { Status: NvmeStatus.TransientTransportError, MayRetry: true });
        Assert.Equal(new byte[1024], host.Read(0, 2));
    }

    [Fact]
    public void AMalformedPduEndsItsOwnControllerOnly()
    {
        using var world = new NvmeWorld();
        RawHost bystander = world.Connect(Second);
        (int Offset, byte Value, FatalError Error, uint Field)[] cases =
        [
            (0, 0x55, FatalError.InvalidHeaderField, 0),
            (0, 0x05, FatalError.InvalidHeaderField, 0),
            (0, 0x00, FatalError.SequenceError, 0),
            (1, 0x01, FatalError.InvalidHeaderField, 1),
            (1, 0x02, FatalError.InvalidHeaderField, 1),
            (2, 0x18, FatalError.InvalidHeaderField, 2),
            (3, 0x04, FatalError.InvalidHeaderField, 3),
            (5, 0x21, FatalError.DataLimitExceeded, 0),
            (7, 0xFF, FatalError.DataLimitExceeded, 0),
        ];
        foreach ((int offset, byte value, FatalError error, uint field) in cases)
        {
            RawHost host = world.Connect();
            NvmeCommand write = Io(IoOpcode.Write);
            byte[] pdu = host.Io.Capsule(ref write, Pattern(512));
            pdu[offset] = value;
            host.Io.Send(pdu);
            Assert.Equal((error, field), host.Io.ReceiveTermination());
            Assert.Equal(new byte[512], bystander.Read(0, 1));
        }
    }

    [Fact]
    public void AHeaderThatDoesNotMatchItsDigestEndsTheConnection()
    {
        using var world = new NvmeWorld();
        RawQueue queue = world.Dial().Initialize(digests: 1);
        byte[] pdu = queue.Frame(GetProperty(8), null);
        pdu[20] ^= 1;
        queue.Send(pdu);
        Assert.Equal((FatalError.HeaderDigestError, BitConverter.ToUInt32(pdu, 72)), queue.ReceiveTermination());
    }

    [Fact]
    public void AnInitializationThatIsNotSupportedIsRefusedByItsField()
    {
        using var world = new NvmeWorld();
        (int, FatalError)[] cases =
        [
            (4, FatalError.InvalidHeaderField),
            (8, FatalError.UnsupportedParameter),
            (10, FatalError.InvalidHeaderField),
        ];
        foreach ((int field, FatalError error) in cases)
        {
            RawQueue queue = world.Dial();
            byte[] pdu = RawQueue.InitializeRequest();
            pdu[field] = 32;
            queue.Send(pdu);
            Assert.Equal((error, (uint)field), queue.ReceiveTermination());
        }
    }

    [Fact]
    public void DataIsTakenOnlyAsItWasAskedFor()
    {
        using var world = new NvmeWorld();
        (int Id, int Tag, int Offset, int Length, FatalError Error)[] cases =
        [
            (1, 0, 0, 512, FatalError.InvalidHeaderField),
            (0, 1, 0, 512, FatalError.InvalidHeaderField),
            (0, 0, 512, 512, FatalError.DataOutOfRange),
            (0, 0, -512, 512, FatalError.DataOutOfRange),
            (0, 0, 0, 1028, FatalError.DataOutOfRange),
        ];
        foreach ((int wrongId, int wrongTag, int offset, int length, FatalError error) in cases)
        {
            RawQueue queue = world.Connect().Io;
            ushort id = queue.Submit(Io(IoOpcode.Write, 0, 2), Pattern(1024), inCapsule: false);
            ushort tag = queue.ReceiveTag();
            queue.Send(queue.HostData((ushort)(id + wrongId), (ushort)(tag + wrongTag), offset, Pattern(length)));
            Assert.Equal(error, queue.ReceiveTermination().Error);
        }
    }

    [Fact]
    public void MoreWritesThanTheMemoryOfAQueueHoldsAllComplete()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        byte[] data = Pattern(1 << 20);
        ushort[] ids =
        [
            .. Enumerable
                .Range(0, 40)
                .Select(index => host.Io.Submit(Io(IoOpcode.Write, (ulong)index * 2048, 2048), data)),
        ];
        world.Until(() => world.Site.A.Targets.Memory.Lent > 31 << 20);
        Assert.InRange(world.Site.OnLoop(() => world.Site.A.Targets.Memory.Lent), 0, 32 << 20);
        Assert.All(ids, id => host.Io.Await(id).Ok());
        Assert.Equal(data[..512], host.Read(39 * 2048, 1));
    }

    [Fact]
    public void WhileMemoryIsShortEarlierWritesGetTheirDataAndLaterOnesWaitOrAreAborted()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        RequestMemory shared = world.Site.A.Targets.Memory;
        byte[] data = Pattern(1 << 20);
        ushort early = host.Io.Submit(Io(IoOpcode.Write, 0, 2048), data);
        ushort tag = host.Io.ReceiveTag();
        var others = new ConnectionMemory(shared, 0, long.MaxValue, () => { });
        Assert.True(world.Site.OnLoop(() => others.TryTake(RequestMemory.DefaultBytes - shared.Lent)));

        ushort aborted = host.Io.Submit(Io(IoOpcode.Write, 2048, 2048), data);
        world.Until(() => shared.IsShort);
        host.Write(4096, Pattern(512)).Ok();
        Assert.Equal(0ul, host.Admin.Do(Admin(AdminOpcode.Abort, 1 | ((uint)aborted << 16))).Result);
        Assert.Equal(NvmeStatus.AbortRequested, host.Io.Await(aborted).Status);
        ushort late = host.Io.Submit(Io(IoOpcode.Write, 1, 2048), data);
        host.Io.Send(host.Io.HostData(early, tag, 0, data));
        host.Io.Await(early).Ok();

        world.Site.OnLoop(() => others.Give(others.Held));
        host.Io.Await(late).Ok();
        Assert.Equal([.. data[..512], .. data[..512]], host.Read(0, 2));
        world.Until(() => shared.Lent == 0);
    }

    [Fact]
    public void MemoryThatWasLentForAnAbortedCommandGoesBack()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        RequestMemory shared = world.Site.A.Targets.Memory;
        var others = new ConnectionMemory(shared, 0, long.MaxValue, () => { });
        Assert.True(world.Site.OnLoop(() => others.TryTake(RequestMemory.DefaultBytes)));
        ushort read = host.Io.Submit(Read(0, 2048));
        world.Until(() => shared.IsShort);
        Assert.Equal(0ul, host.Admin.Do(Admin(AdminOpcode.Abort, 1 | ((uint)read << 16))).Result);
        world.Site.OnLoop(() => others.Give(others.Held));
        world.Until(() => shared.Lent == 0);
    }

    [Fact]
    public void AFullQueueOfCapsulesWaitsForASlowVolume()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        Action release = world.HoldData();
        ushort[] ids =
        [
            .. Enumerable
                .Range(0, 127)
                .Select(index => host.Io.Submit(Io(IoOpcode.Write, (ulong)index * 8, 8), Pattern(4096, index))),
        ];
        world.Until(() => world.HeldOperations >= 63);
        host.Admin.Do(Admin(AdminOpcode.KeepAlive)).Ok();
        Assert.InRange(world.HeldOperations, 63, 64);
        release();
        Assert.All(ids, id => host.Io.Await(id).Ok());
        Assert.Equal(Pattern(4096, 126), host.Read(126 * 8, 8));
    }

    [Fact]
    public void AHostThatOverrunsItsQueueIsDisconnected()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        Action release = world.HoldData();
        host.Io.Send([
            .. Enumerable.Range(0, 140).SelectMany(_ => host.Io.Frame(Read(0, 1) with { DataType = 0x5A }, null)),
        ]);
        Assert.Equal(FatalError.SequenceError, host.Io.ReceiveTermination().Error);
        release();
    }

    [Theory]
    [InlineData(IoOpcode.Write)]
    [InlineData(IoOpcode.Read)]
    public void AHostThatNeitherSendsNorTakesItsDataIsDisconnected(IoOpcode opcode)
    {
        using var world = new NvmeWorld(new() { StallTimeout = TimeSpan.FromMilliseconds(10) });
        RawHost host = world.Connect();
        byte[] pdu = host.Io.Frame(Io(opcode, 0, 2048) with { DataLength = 1 << 20, DataType = 0x5A }, null);
        host.Io.Send([.. Enumerable.Repeat(pdu, 100).SelectMany(one => one)]);
        world.Until(() =>
        {
            Assert.InRange(world.Site.A.Targets.Memory.Lent, 0, 32 << 20);
            return world.Problems.Any(problem => problem.Contains("stands still", StringComparison.Ordinal));
        });
        world.Until(() => world.Site.A.Targets.Memory.Lent == 0);
    }

    [Fact]
    public void StrangersMakeRoomForHostsAndHaveLimitedTime()
    {
        using (var world = new NvmeWorld(new() { MaxConnections = 3 }))
        {
            RawHost discovery = world.Connect(world.Request() with { SubsystemName = ConnectRequest.DiscoveryName });
            RawQueue silent = world.Dial().Initialize();
            world.Dial().Initialize();
            world.Connect().Read(0, 1);
            discovery.Admin.AwaitEnd();
            silent.AwaitEnd();
        }

        using var impatient = new NvmeWorld(new() { ConnectTimeout = TimeSpan.FromMilliseconds(20) });
        Assert.Equal(0, impatient.Dial().AwaitEnd());
    }

    public static TheoryData<int> Seeds => [.. Effort.SeedsOfEveryRun(2)];

    [Theory]
    [MemberData(nameof(Seeds))]
    public void RandomSessionsHarmNobodyAndLeaveNothing(int seed)
    {
        using var world = new NvmeWorld();
        Target other = world.Site.OnLoop(() => world.Site.AddTargetAsync("other", TargetProtocol.Nvme, [new(Second)]));
        RawHost bystander = world.Connect(world.Request(Second) with { SubsystemName = other.Name });
        bystander.Write(0, Pattern(512)).Ok();
        var statuses = new HashSet<NvmeStatus>();
        var session = new RandomSession(new Random(seed), status => statuses.Add(status));
        for (int left = 30; left > 0; left--)
        {
            using RawHost host = session.Run(world.Ports[0], world.Target.Name, First);
            Assert.Equal(Pattern(512), bystander.Read(0, 1));
        }

        Assert.InRange(statuses.Count, 10, 100);
        Assert.DoesNotContain(NvmeStatus.InternalPathError, statuses);
    }
}
