using System.Text;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Nvme;
using Storage.Tests.Kit.Nvme;
using Storage.Volumes;
using Xunit;
using static Storage.Targets.Tests.Nvme.NvmeWorld;
using static Storage.Tests.Kit.Nvme.Commands;

namespace Storage.Targets.Tests.Nvme;

public sealed class NvmeIoTests
{
    private static readonly NvmeCommand s_fusedCompare = Io(IoOpcode.Compare, 7, fuse: 1);
    private static readonly NvmeCommand s_fusedWrite = Io(IoOpcode.Write, 7, fuse: 2);

    [Fact]
    public void BlocksOf4096BytesAreAddressedAsSuch()
    {
        using var world = new NvmeWorld(blockSize: 4096);
        RawHost host = world.Connect();
        byte[] space = host.Identify(0, 1);
        Assert.Equal((Size / 4096, 12), (BitConverter.ToInt64(space), space[130]));
        host.Io.Do(Io(IoOpcode.Write, (Size / 4096) - 1), Pattern(4096)).Ok();
        Assert.Equal([.. new byte[4096], .. Pattern(4096)], host.Io.Do(Read((Size / 4096) - 2, 2, 4096)).Data);
        Assert.Equal(NvmeStatus.BlockOutOfRange, host.Io.Do(Read(Size / 4096, 1, 4096)).Status);
    }

    [Fact]
    public void InvalidCommandsAreRefusedForGoodAndTheQueueGoesOn()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        (NvmeCommand Command, NvmeStatus Status)[] cases =
        [
            (Read((Size / 512) - 1, 2), NvmeStatus.BlockOutOfRange),
            (Read(ulong.MaxValue, 2), NvmeStatus.BlockOutOfRange),
            (Io(IoOpcode.WriteZeroes, 1ul << 55), NvmeStatus.BlockOutOfRange),
            (Read(0, 2049), NvmeStatus.InvalidField),
            (Io(IoOpcode.Verify, 0, 2049), NvmeStatus.InvalidField),
            (Read(0, 2) with { DataLength = 512 }, NvmeStatus.DataLengthInvalid),
            (Io(IoOpcode.Write) with { DataLength = uint.MaxValue }, NvmeStatus.InvalidField),
            (Read(0, 1) with { Namespace = 2 }, NvmeStatus.InvalidNamespace),
            (Io((IoOpcode)0x19), NvmeStatus.InvalidOpcode),
            (GetProperty(8), NvmeStatus.InvalidOpcode),
        ];
        foreach ((NvmeCommand command, NvmeStatus status) in cases)
        {
            RawAnswer answer = host.Io.Do(command);
            Assert.Equal((status, false, 0), (answer.Status, answer.MayRetry, answer.Data.Length));
        }

        host.Io.Do(Io(IoOpcode.Flush) with { Namespace = uint.MaxValue }).Ok();
        Assert.Empty(host.Io.Do(Io(IoOpcode.Verify, 0, 2048)).Ok().Data);
    }

    [Fact]
    public void ZeroingAndDeallocatingChangeExactlyTheirRanges()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        byte[] expected = Pattern(32 * 512);
        host.Write(0, expected).Ok();
        byte[] beyond = [.. Range(0, 1), .. Range(Size / 512, 1)];
        Assert.Equal(NvmeStatus.BlockOutOfRange, host.Io.Do(Deallocate(2), beyond).Status);
        host.Io.Do(Deallocate(1) with { Dword11 = 3 }, Range(0, 32)).Ok(); // only hints

        host.Io.Do(Io(IoOpcode.WriteZeroes, 1, 2)).Ok();
        host.Io.Do(Io(IoOpcode.WriteZeroes, 4) with { Dword12 = 1 << 25 }).Ok();
        byte[] page = [.. Range(7, 10), .. Range(20, 0), .. Range(30, 1), .. Range(0, 1), .. new byte[4032]];
        ushort[] ids = [.. Enumerable.Range(0, 20).Select(_ => host.Io.Submit(Deallocate(3), page))];
        Assert.All(ids, id => host.Io.Await(id).Ok());
        foreach ((int first, int blocks) in ((int, int)[])[(1, 2), (4, 1), (7, 10), (30, 1)])
        {
            Array.Clear(expected, first * 512, blocks * 512);
        }

        Assert.Equal(expected, host.Read(0, 32));
    }

    [Fact]
    public void CompareFindsADifferenceInDataAndInHoles()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        host.Write(8191, Pattern(512)).Ok();
        byte[] expected = [.. Pattern(512), .. new byte[512]];
        host.Io.Do(Io(IoOpcode.Compare, 8191, 2), expected).Ok();
        foreach (int wrong in (int[])[3, 1023])
        {
            expected[wrong] ^= 1;
            Assert.Equal(NvmeStatus.CompareFailure, host.Io.Do(Io(IoOpcode.Compare, 8191, 2), expected).Status);
            expected[wrong] ^= 1;
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AFusedWriteHappensOnlyIfItsCompareMatchesWhateverComesBetween(bool inCapsule)
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        Assert.Equal((NvmeStatus.Success, NvmeStatus.Success), Swap(new byte[512], Pattern(512)));
        Assert.Equal((NvmeStatus.CompareFailure, NvmeStatus.FusedCommandFailed), Swap(new byte[512], Pattern(512, 2)));
        Assert.Equal(Pattern(512), host.Read(7, 1));

        (NvmeStatus, NvmeStatus) Swap(byte[] expected, byte[] data)
        {
            ushort compare = host.Io.Submit(s_fusedCompare, expected, inCapsule);
            host.Write(100, Pattern(16384)).Ok();
            ushort otherCompare = host.Io.Submit(s_fusedCompare with { FirstBlock = 100 }, Pattern(16384)[..512]);
            ushort write = host.Io.Submit(s_fusedWrite, data, inCapsule);
            host.Io.Do(s_fusedWrite with { FirstBlock = 100 }, data).Ok();
            host.Io.Await(otherCompare).Ok();
            return (host.Io.Await(compare).Status, host.Io.Await(write).Status);
        }
    }

    [Fact]
    public void HalfOfAFusedPairWritesNothing()
    {
        using var world = new NvmeWorld(new() { FusedTimeout = TimeSpan.FromMilliseconds(20) });
        RawHost host = world.Connect();
        Assert.Equal(NvmeStatus.FusedCommandMissing, host.Io.Do(s_fusedCompare, new byte[512]).Status);
        Assert.Equal(NvmeStatus.FusedCommandMissing, host.Io.Do(s_fusedWrite, Pattern(512)).Status);
        Assert.Equal((NvmeStatus.InvalidField, NvmeStatus.InvalidField), Pair(s_fusedCompare with { FirstBlock = 8 }));
        Assert.Equal(
            (NvmeStatus.InvalidNamespace, NvmeStatus.FusedCommandFailed),
            Pair(s_fusedCompare with { Namespace = 2 })
        );
        Assert.Equal(new byte[1024], host.Read(7, 2));

        (NvmeStatus, NvmeStatus) Pair(NvmeCommand compare)
        {
            NvmeCommand write = s_fusedWrite;
            host.Io.Send([.. host.Io.Capsule(ref compare, new byte[512]), .. host.Io.Capsule(ref write, Pattern(512))]);
            return (host.Io.Await(compare.Id).Status, host.Io.Await(write.Id).Status);
        }
    }

    [Fact]
    public void AbortEndsACommandThatHasNotBegunAndSaysSoOfOthers()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        ushort waiting = host.Io.Submit(s_fusedCompare, new byte[512]);
        host.Read(0, 1);
        NvmeCommand abort = Admin(AdminOpcode.Abort, 1 | ((uint)waiting << 16));
        Assert.Equal(0ul, host.Admin.Do(abort).Ok().Result);
        Assert.Equal(NvmeStatus.AbortRequested, host.Io.Await(waiting).Status);
        Assert.Equal(1ul, host.Admin.Do(abort).Ok().Result);
    }

    [Fact]
    public async Task TwoHostsThatCountThroughTwoGatewaysLoseNoCount()
    {
        using var world = new NvmeWorld();
        RawHost[] hosts = [world.Connect(), world.Connect(Second, gateway: 1)];
        await Task.WhenAll(hosts.Select(host => Task.Run(() => Count(host))));
        Assert.Equal(40, hosts[0].Read(7, 1)[0]);

        static void Count(RawHost host)
        {
            for (int done = 0; done < 20; )
            {
                byte[] seen = host.Read(7, 1);
                ushort compare = host.Io.Submit(s_fusedCompare, seen);
                done +=
                    host.Io.Do(s_fusedWrite, [(byte)(seen[0] + 1), .. seen[1..]]).Status == NvmeStatus.Success ? 1 : 0;
                host.Io.Await(compare);
            }
        }
    }

    [Fact]
    public void AReadOnlyNamespaceSaysSoAndRefusesEveryChange()
    {
        using var world = new NvmeWorld();
        world.Site.OnLoop(() => world.Site.Directory.Put(world.Target with { IsReadOnly = true }));
        RawHost host = world.Connect();
        Assert.Equal((1, 1), (host.Identify(0, 1)[99], host.Identify(8, 1)[8]));
        host.Io.Submit(s_fusedCompare, new byte[512]);
        RawAnswer[] answers =
        [
            host.Io.Do(s_fusedWrite, Pattern(512)),
            host.Write(0, Pattern(512)),
            host.Io.Do(Io(IoOpcode.WriteZeroes)),
            host.Io.Do(Deallocate(1), Range(0, 8)),
            Reserve(host, IoOpcode.ReservationRegister, 0, 0, 1),
        ];
        Assert.All(answers, answer => Assert.Equal(NvmeStatus.WriteProtected, answer.Status));
        Assert.Equal(new byte[4096], host.Read(0, 8));
    }

    [Fact]
    public void AHostFencesAnotherThroughAnotherGatewayAndThatOneIsNotified()
    {
        using var world = new NvmeWorld();
        (RawHost first, RawHost second) = (world.Connect(), world.Connect(Second, gateway: 1));
        Reserve(first, IoOpcode.ReservationRegister, 0, 0, 0xA).Ok();
        Reserve(first, IoOpcode.ReservationAcquire, 0x300, 0xA).Ok(); // write exclusive, registrants only
        Assert.True(second.Write(0, Pattern(512)) is { Status: NvmeStatus.ReservationConflict, MayRetry: false });
        Reserve(second, IoOpcode.ReservationRegister, 0, 0, 0xB).Ok();
        byte[] report = Report(second);
        Assert.Equal([2, 0, 0, 0, 3, 2, 0], report[..7]);
        Assert.Equal((1, 0xA, 0, 0xB), (report[66], report[72], report[130], report[136]));
        Assert.Equal(first.Request.HostId.ToByteArray(bigEndian: true), report[80..96]);

        // A write whose data is still to come is among the commands that are aborted.
        ushort notice = first.RequestEvent(notices: 0);
        ushort write = first.Io.Submit(Io(IoOpcode.Write), Pattern(512), inCapsule: false);
        ushort tag = first.Io.ReceiveTag();
        Reserve(second, IoOpcode.ReservationAcquire, 0x202, 0xB, 0xA).Ok(); // preempt and abort; exclusive access
        Assert.Equal(0x80_0006ul, first.Admin.Await(notice).Ok().Result);
        Assert.Equal([1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1], first.Log(0x80, 64)[..13]);
        Assert.Equal(new byte[64], first.Log(0x80, 64));
        first.Io.Send(first.Io.HostData(write, tag, 0, Pattern(512)));
        Assert.Equal(NvmeStatus.AbortedByPreempt, first.Io.Await(write).Status);
        Assert.Equal(NvmeStatus.ReservationConflict, first.Io.Do(Read(0, 1)).Status);

        second.Io.Do(Io(IoOpcode.ReservationRelease, 1), BitConverter.GetBytes(0xBL)).Ok(); // clear
        Assert.Equal([0, 0], Report(first)[4..6]);
        Assert.Equal(new byte[512], first.Read(0, 1));
    }

    // Linux's block layer sends two keys with every command, although a release has one. It registers by "replace" if
    // it is given an old key, also one that it shall ignore, and unregisters by a replacement with 0.
    [Fact]
    public void TheReservationCommandsOfLinuxsBlockLayerWork()
    {
        const uint Replace = 0xC000_0002,
            IgnoreKey = 8;
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        Assert.Equal(NvmeStatus.ReservationConflict, Reserve(host, IoOpcode.ReservationRegister, Replace, 7, 5).Status);
        Reserve(host, IoOpcode.ReservationRegister, Replace | IgnoreKey, 7, 5).Ok();
        Reserve(host, IoOpcode.ReservationAcquire, 0x100, 5).Ok();
        Assert.Equal([1, 1], Report(host)[4..6]);

        Assert.Equal(
            NvmeStatus.DataLengthInvalid,
            host.Io.Do(Io(IoOpcode.ReservationRelease, 0x100), [5, 0, 0, 0]).Status
        );
        Reserve(host, IoOpcode.ReservationRelease, 0x100, 5).Ok();
        Assert.Equal([0, 1], Report(host)[4..6]);
        Reserve(host, IoOpcode.ReservationRegister, Replace, 5, 0).Ok();
        Assert.Equal([0, 0], Report(host)[4..6]);

        Reserve(host, IoOpcode.ReservationRegister, 0xC000_0000, 0, 6).Ok();
        Reserve(host, IoOpcode.ReservationRelease, 1, 6).Ok(); // clear
        Assert.Equal([0, 0], Report(host)[4..6]);
    }

    // SPDK sends a keep-alive time with each Connect, asks for far more queues than it gets, probes for zoned
    // namespaces, and sends both halves of a fused pair with their data in their capsules.
    [Fact]
    public void SpdkStartsAControllerAndComparesAndWrites()
    {
        using var world = new NvmeWorld();
        ConnectRequest request = world.Request() with { KeepAliveMilliseconds = 60_000 };
        RawQueue admin = world.Dial().Initialize(),
            io = world.Dial().Initialize();
        ushort controller = (ushort)admin.Connect(request).Ok().Result;
        admin.Do(Configure(Enabled | 0x60)).Ok(); // all command sets
        Assert.Equal(60_000ul, admin.Do(Admin(AdminOpcode.GetFeatures, 0x0F)).Ok().Result);
        Assert.Equal(NvmeStatus.InvalidField, admin.Do(Identify(6) with { Dword11 = 2 << 24 }).Status);
        Assert.Equal(0x3_0003ul, admin.Do(Admin(AdminOpcode.SetFeatures, 7, 1023 * 0x1_0001)).Ok().Result);
        Assert.Equal(1, admin.Do(GetLog(0x0C, 52)).Ok().Data[48]);
        io.Connect(request with { QueueId = 1, QueueSize = 128, ControllerId = controller }).Ok();
        io.Do(Io(IoOpcode.Write, 8, 8), Pattern(4096)).Ok();
        NvmeCommand compare = Io(IoOpcode.Compare, 8, 8, NvmeCommand.FusedFirst),
            write = Io(IoOpcode.Write, 8, 8, NvmeCommand.FusedSecond);

        io.Send([.. io.Capsule(ref compare, Pattern(4096)), .. io.Capsule(ref write, Pattern(4096, 2))]);

        io.Await(compare.Id).Ok();
        io.Await(write.Id).Ok();
        Assert.Equal(Pattern(4096, 2), io.Do(Read(8, 8)).Ok().Data);
    }

    [Fact]
    public void HostsWithoutAnIdentifierDoNotShareARegistration()
    {
        using var world = new NvmeWorld();
        RawHost first = world.Connect(world.Request() with { HostId = Guid.Empty });
        RawHost second = world.Connect(world.Request(Second) with { HostId = Guid.Empty });
        Reserve(first, IoOpcode.ReservationRegister, 0, 0, 1).Ok();
        Reserve(first, IoOpcode.ReservationAcquire, 0x100, 1).Ok();
        Assert.Equal(NvmeStatus.ReservationConflict, second.Write(0, Pattern(512)).Status);
    }

    [Theory]
    [InlineData(ResultCode.NoSpace, NvmeStatus.CapacityExceeded)]
    [InlineData(ResultCode.IoError, NvmeStatus.WriteFault)]
    public void TheClustersRefusalReachesTheHost(ResultCode result, NvmeStatus status)
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        world.Site.Client.Fault = (_, name, _) => IsData(name) ? result : ResultCode.Ok;
        Assert.Equal(status, host.Write(0, Pattern(512)).Status);
    }

    [Fact]
    public void AFencedGatewayGivesAPathErrorOrHangsUpAndNeverAMediaError()
    {
        using var world = new NvmeWorld();
        RawHost host = world.Connect();
        host.Write(0, Pattern(512)).Ok();
        world.Site.Client.Fault = (_, name, _) => IsData(name) ? ResultCode.Blocklisted : ResultCode.Ok;
        RawAnswer? answer = null;
        Exception? hangUp = Record.Exception(() => answer = host.Write(0, Pattern(512)));
        Assert.True(
            hangUp is EndOfStreamException || answer is { Status: NvmeStatus.InternalPathError, MayRetry: true }
        );
    }

    [Fact]
    public void AnExceptionInOneVolumeEndsItsControllersAndNoOthers()
    {
        using var world = new NvmeWorld { ExpectedFailures = 1 };
        Target other = world.Site.OnLoop(() => world.Site.AddTargetAsync("other", TargetProtocol.Nvme, [new(Second)]));
        RawHost bystander = world.Connect(world.Request(Second) with { SubsystemName = other.Name });
        (RawHost host, RawHost neighbour) = (world.Connect(), world.Connect(Second));
        host.Write(0, Pattern(512)).Ok();
        world.Site.Client.Fault = (_, name, _) => IsData(name) ? throw new InvalidOperationException("a bug") : default;
        host.Io.Submit(Read(0, 2048));
        Assert.Equal(0, host.Io.AwaitEnd());
        neighbour.Admin.AwaitEnd();
        world.Site.Client.Fault = null;
        bystander.Write(0, Pattern(512)).Ok();
    }

    private static RawAnswer Reserve(RawHost host, IoOpcode opcode, uint dword10, long key, long otherKey = 0) =>
        host.Io.Do(Io(opcode, dword10), [.. BitConverter.GetBytes(key), .. BitConverter.GetBytes(otherKey)]);

    private static byte[] Report(RawHost host) =>
        host.Io.Do(Io(IoOpcode.ReservationReport) with { Dword10 = 63, Dword11 = 1, DataLength = 256 }).Ok().Data;
}
