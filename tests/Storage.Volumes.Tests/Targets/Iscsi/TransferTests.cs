using Storage.Gateway;
using Storage.Iscsi;
using Storage.Reactor;
using Xunit;
using static Storage.Targets.Tests.Iscsi.Cdbs;
using static Storage.Targets.Tests.Iscsi.IscsiSite;

namespace Storage.Targets.Tests.Iscsi;

/// <summary>Data, order, aborts and limits in the full feature phase.</summary>
public sealed class TransferTests
{
    private const int MiB = 1 << 20;
    private const int Ordered = 2,
        HeadOfQueue = 3;

    private static readonly string[] s_digests = ["HeaderDigest=CRC32C", "DataDigest=CRC32C"];

    [Theory]
    [InlineData("ImmediateData=Yes", "InitialR2T=Yes")]
    [InlineData("ImmediateData=No", "InitialR2T=Yes", "MaxBurstLength=20000", "FirstBurstLength=512")]
    [InlineData("ImmediateData=No", "InitialR2T=No", "MaxRecvDataSegmentLength=262144")]
    [InlineData("InitialR2T=No", "HeaderDigest=CRC32C", "DataDigest=CRC32C", "MaxRecvDataSegmentLength=5001")]
    public void WhatIsWrittenIsReadWithEveryKindOfTransfer(params string[] keys)
    {
        using var site = new IscsiSite();
        using IscsiHost host = site.LogIn(site.Add(), keys: keys);
        byte[] data = Pattern(600 << 10);

        host.Run(Write(8000, 1200), data: data).Good(); // across the end of the first object

        Assert.Equal([.. new byte[512], .. data, .. new byte[MiB / 2]], host.Run(Read(7999, 2225), 2225 * 512).Good());
    }

    [Fact]
    public void APduMayArriveByteByByte()
    {
        using var site = new IscsiSite();
        using IscsiHost host = site.LogIn(site.Add(), keys: s_digests);

        foreach (byte each in host.Encode(host.Request(0x40, 0x80, Pattern(5))))
        {
            host.Send([each]);
            site.World.OnLoop(() => { });
        }

        Assert.Equal(Pattern(5), host.Receive().Data);
    }

    [Theory]
    [InlineData(40, "a header digest is wrong")]
    [InlineData(300, "a data digest is wrong")]
    public void AFlippedBitEndsTheConnectionAndWritesNothing(int position, string problem)
    {
        using var site = new IscsiSite();
        Target target = site.Add();
        using IscsiHost host = site.LogIn(target, keys: s_digests),
            other = site.LogIn(target, name: Second);
        byte[] bytes = host.Encode(host.Command(Write(0, 1), data: Pattern(512)));
        bytes[position] ^= 1;

        host.Send(bytes);

        site.AwaitProblem(problem);
        Assert.Equal(new byte[1024], other.Run(Read(0, 2), 1024).Good());
    }

    [Fact]
    public void AnOversizedPduEndsOnlyItsConnection()
    {
        using var site = new IscsiSite();
        Target target = site.Add();
        using IscsiHost host = site.LogIn(target),
            other = site.LogIn(target, name: Second);
        Pdu pdu = host.Request(0x40, 0x80);
        pdu[4] = 0xFF_FFFF;

        host.Send(pdu.Header);

        site.AwaitProblem("the limit is 262144");
        other.Run(Write(0, 1), data: Pattern(512)).Good();
    }

    [Fact]
    public void SnackIsRejectedAndTheSessionGoesOn()
    {
        using var site = new IscsiSite();
        using IscsiHost host = site.LogIn(site.Add());
        Pdu snack = host.Request(0x50, 0x80);

        Pdu reject = host.Exchange(snack);

        Assert.Equal([0x3F, 0x80, 0x04], reject.Header[..3]);
        Assert.Equal(snack.Header, reject.Data);
        host.Run(TestUnitReady).Good();
    }

    [Fact]
    public void TheWindowClosesWhileCommandsAreOutstandingAndWhatIsBeyondItIsIgnored()
    {
        using var site = new IscsiSite(new IscsiOptions { QueueDepth = 2 });
        using IscsiHost host = site.LogIn(site.Add());
        TaskCompletionSource hold = site.HoldData();
        uint[] tags = [host.Start(Write(0, 1), data: Pattern(512)), host.Start(Write(1, 1), data: Pattern(512))];
        host.Start(Write(2, 1), data: Pattern(512));
        host.CmdSN--;

        Pdu echo = host.Ping();
        Assert.Equal((host.CmdSN, host.CmdSN - 1), (echo[28], echo[32]));
        site.World.OnLoop(hold.SetResult);

        Assert.All(tags, tag => host.Finish(tag).Good());
        Assert.Equal(host.CmdSN + 1, host.Ping()[32]);
        Assert.Equal(new byte[512], host.Run(Read(2, 1), 512).Good());
    }

    [Fact]
    public void AnOrderedCommandRunsBetweenItsNeighboursAndHeadOfQueueBeforeThem()
    {
        using var site = new IscsiSite();
        using IscsiHost host = site.LogIn(site.Add(), keys: "ImmediateData=No");
        host.Start(Write(0, 1), data: Pattern(512));
        Pdu ready = host.Receive();
        uint ordered = host.Start(Read(0, 1), 512, attribute: Ordered),
            later = host.Start(Write(0, 1), data: Pattern(512, seed: 2));
        host.Ping();

        Assert.Equal(new byte[512], host.Finish(host.Start(Read(0, 1), 512, attribute: HeadOfQueue)).Good());
        host.Serve(ready);

        Assert.Equal(Pattern(512), host.Finish(ordered).Good());
        host.Finish(later).Good();
        Assert.Equal("5/4900", host.Finish(host.Start(TestUnitReady, attribute: 4)).Outcome);
    }

    [Theory]
    [InlineData(1)] // ABORT TASK
    [InlineData(2)] // ABORT TASK SET
    [InlineData(4)] // CLEAR TASK SET
    [InlineData(5)] // LOGICAL UNIT RESET
    [InlineData(6)] // TARGET WARM RESET
    public void AnAbortIsCompleteOnlyWhenTheWriteHasEndedWhichGetsNoResponse(int function)
    {
        using var site = new IscsiSite();
        using IscsiHost host = site.LogIn(site.Add());
        TaskCompletionSource hold = site.HoldData();
        uint tag = host.Start(Write(0, 1), data: Pattern(512));
        site.Await(() => site.Held > 0);

        host.Send(host.Manage(function, tag));
        host.Ping();
        site.World.OnLoop(hold.SetResult);

        Assert.Equal([0x22, 0x80, 0], host.Receive().Header[..3]);
        Assert.Equal([0x22, 0x80, 1], host.Exchange(host.Manage(1, tag)).Header[..3]);
        Assert.Equal(function < 5 ? "good" : "6/2903", host.Run(TestUnitReady).Outcome);
    }

    [Fact]
    public void DataThatArriveAfterTheAbortOfTheirWriteAreDropped()
    {
        using var site = new IscsiSite();
        using IscsiHost host = site.LogIn(site.Add(), keys: "ImmediateData=No");
        uint tag = host.Start(Write(0, 1), data: Pattern(512));
        Pdu ready = host.Receive();

        Assert.Equal([0x22, 0x80, 0], host.Exchange(host.Manage(1, tag)).Header[..3]);
        host.Serve(ready);

        Assert.Equal(new byte[512], host.Run(Read(0, 1), 512).Good());
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AWriteThatIsAbortedBeforeItIsSentIsNeitherWaitedForNorCarriedOut(bool isSentLater)
    {
        using var site = new IscsiSite();
        using IscsiHost host = site.LogIn(site.Add());
        Pdu earlier = host.Command(Write(1, 1), data: Pattern(512)),
            write = host.Command(Write(0, 1), data: Pattern(512)),
            abort = host.Manage(1, write[16]);
        abort[32] = write[24];

        Assert.Equal([0x22, 0x80, 0], host.Exchange(abort).Header[..3]);
        host.Send(earlier);
        host.Send(isSentLater ? host.Encode(write) : []);

        host.Finish(earlier[16]).Good();
        Assert.Equal([.. new byte[512], .. Pattern(512)], host.Run(Read(0, 2), 1024).Good());
    }

    [Fact]
    public void AnotherHostsResetAbortsAWriteThatWaitsForItsData()
    {
        using var site = new IscsiSite();
        Target target = site.Add();
        using IscsiHost host = site.LogIn(target, keys: "ImmediateData=No"),
            other = site.LogIn(target, name: Second);
        uint tag = host.Start(Write(0, 1), data: Pattern(512));
        Pdu ready = host.Receive();

        Assert.Equal(0, other.Exchange(other.Manage(5)).Header[2]);
        host.Serve(ready);

        Assert.Equal("40", host.Finish(tag).Outcome);
        Assert.Equal("6/2903", host.Run(TestUnitReady).Outcome);
        Assert.Equal(new byte[512], host.Run(Read(0, 1), 512).Good());
    }

    [Fact]
    public void WritesBeyondTheMemoryWaitWithTheirFirstDataWhilePathChecksAreAnswered()
    {
        var options = new IscsiOptions
        {
            MaxBytesPerConnection = MiB,
            OwnBytesPerConnection = 0,
            MaxUnsolicitedBytes = 128 << 10,
        };
        using var site = new IscsiSite(options);
        using IscsiHost host = site.LogIn(site.Add(), keys: "InitialR2T=No");
        uint[] tags =
        [
            .. Enumerable.Range(0, 4).Select(index => host.Start(Write(index * 2048, 2048), data: Pattern(MiB, index))),
        ];

        Pdu ready = host.Receive();
        Assert.Equal((0x31, tags[0]), (ready.Opcode, ready[16]));
        Assert.Equal("28", host.Finish(tags[3]).Outcome); // TASK SET FULL
        host.Run(TestUnitReady).Good();
        Assert.InRange(site.World.OnLoop(() => site.World.A.Targets.Memory.Lent), MiB, MiB + 4096);
        host.Serve(ready);

        Assert.All(tags[..3], tag => host.Finish(tag).Good());
        Assert.All([0, 1, 2], index =>
            Assert.Equal(Pattern(MiB, index), host.Run(Read(index * 2048, 2048), MiB).Good())
        );
    }

    [Fact]
    public void ASilentHostIsPingedAndThenDisconnected()
    {
        using var site = new IscsiSite(new IscsiOptions { WatchPeriod = TimeSpan.FromMilliseconds(50) });
        Target target = site.Add();
        using IscsiHost host = site.Connect();
        host.LogIn($"TargetName={target.Name}");

        Pdu ping = host.ReceiveAny();

        Assert.Equal((0x20, IscsiHost.NoTag), (ping.Opcode, ping[16]));
        Assert.NotEqual(IscsiHost.NoTag, ping[20]);
        site.AwaitProblem("the host has fallen silent");
    }

    [Theory]
    [InlineData(true, "does not send the data of its writes")]
    [InlineData(false, "does not take its answers")]
    public void AHostThatLivesButNeverSendsItsDataOrNeverReadsHoldsBoundedMemoryAndIsDisconnected(
        bool writes,
        string problem
    )
    {
        const int Limit = 8 * MiB;
        using var site = new IscsiSite(
            new IscsiOptions { WatchPeriod = TimeSpan.FromMilliseconds(40), MaxBytesPerConnection = Limit }
        );
        Target target = site.Add();
        using IscsiHost host = site.Connect();
        host.Send(host.LoginRequest(0x87, IscsiHost.Text($"InitiatorName={First}", $"TargetName={target.Name}")));
        long most = 0;
        int sent = 0;
        ILoopTimer? next = null;

        site.World.OnLoop(() => Step(null));

        try
        {
            site.AwaitProblem(problem);
        }
        finally
        {
            site.World.OnLoop(() => next?.Cancel());
        }

        Assert.InRange(most, Limit / 2, Limit);

        // The host runs on the gateway's loop, so that a busy machine cannot make it seem silent.
        void Step(object? state)
        {
            for (; host.HasInput && sent < 64; sent++)
            {
                Pdu command = host.Command(writes ? Write(0, 2048) : Read(0, 2048), MiB);
                command.Header[1] = writes ? (byte)0xA1 : (byte)0xC1;
                host.TrySend(host.Encode(command));
            }

            Pdu pong = host.Request(0x40, 0x80);
            pong[16] = IscsiHost.NoTag;
            most = Math.Max(most, site.World.A.Targets.Memory.Lent);
            if (sent == 0 || host.TrySend(host.Encode(pong)))
            {
                next = site.World.Loop.Schedule(TimeSpan.FromMilliseconds(5), Step, null);
            }
        }
    }
}
