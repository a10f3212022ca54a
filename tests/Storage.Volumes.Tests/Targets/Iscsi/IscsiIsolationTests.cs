using System.Diagnostics;
using Storage.Gateway;
using Storage.Iscsi;
using Xunit;
using static Storage.Targets.Tests.Iscsi.Cdbs;

namespace Storage.Targets.Tests.Iscsi;

/// <summary>What one host must not do to the cluster, or to its own newer writes.</summary>
public sealed class IscsiIsolationTests
{
    [Fact]
    public void AWriteThatWaitsIsDroppedWhenItsHostFallsSilent()
    {
        using var site = new IscsiSite(new IscsiOptions { SilenceTimeout = TimeSpan.FromMilliseconds(300) });
        Target target = site.Add();
        using IscsiHost host = site.LogIn(target);
        RequestMemory shared = site.World.A.Targets.Memory;
        var others = new ConnectionMemory(shared, 0, long.MaxValue, () => { });
        Assert.True(site.World.OnLoop(() => others.TryTake(RequestMemory.DefaultBytes)));
        try
        {
            host.Start(Write(0, 2048), data: Pattern(1 << 20));
            site.AwaitProblem("silent");
        }
        finally
        {
            site.World.OnLoop(() => others.Give(others.Held));
        }

        host.AwaitEnd();
        site.Await(() => shared is { Lent: 0, IsShort: false });
    }

    [Fact]
    public void AHostThatAnswersPingsKeepsItsSlowWrite()
    {
        using var site = new IscsiSite(new IscsiOptions { SilenceTimeout = TimeSpan.FromSeconds(1.5) });
        using IscsiHost host = site.LogIn(site.Add());
        TaskCompletionSource hold = site.HoldData();
        uint write = host.Start(Write(0, 1), data: Pattern(512));

        for (int pings = 0; pings < 3; pings++)
        {
            host.AnswerPing(host.ReceiveAny());
        }

        site.World.OnLoop(hold.SetResult);
        host.Finish(write).Good();
    }

    [Fact]
    public void AFloodOfPathChecksReadsTheHeaderRarely()
    {
        using var site = new IscsiSite();
        using IscsiHost host = site.LogIn(site.Add());
        int reads = 0;
        long began = Stopwatch.GetTimestamp();
        site.World.OnLoop(() => site.World.Client.Gate = (_, _, _) => Task.FromResult(reads++));

        for (int round = 0; round < 5; round++)
        {
            uint[] tags = [.. Enumerable.Range(0, 100).Select(_ => host.Start(TestUnitReady))];
            Assert.All(tags, tag => host.Finish(tag).Good());
        }

        Assert.InRange(reads, 1, 101 + (20 * Stopwatch.GetElapsedTime(began).TotalSeconds));
    }

    [Fact]
    public void ARejectedRequestLeavesItsNumberForTheNext()
    {
        using var site = new IscsiSite();
        using IscsiHost host = site.LogIn(site.Add());
        uint number = host.CmdSN;

        Pdu reject = host.Exchange(host.Request(0x06, 0x80 | 9)); // a logout for an unknown reason

        Assert.Equal((0x3F, number), (reject.Opcode, reject[28]));
        host.CmdSN = number;
        host.Run(TestUnitReady).Good();
    }
}
