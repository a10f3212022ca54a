using Storage.Consensus;
using Storage.Reactor;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

// Monitors whose disks hang, crawl or are full.
public sealed partial class MonitorClusterTests
{
    [Theory]
    [InlineData(200, false, "MON_DISK_SLOW")]
    [InlineData(2000, false, "MON_DISK_SLOW")]
    [InlineData(int.MaxValue, false, "MON_DISK_SLOW")]
    [InlineData(0, true, "MON_DISK_FULL")]
    public void ALeaderWithASickDiskGivesWayOnceAndIsNamed(int delayMilliseconds, bool isFull, string code)
    {
        GiveDisks();
        Node sick = Leader()!;
        (sick.Disk!.Delay, sick.Disk.IsFull) = (TimeSpan.FromMilliseconds(delayMilliseconds), isFull);

        // The first change may be the one that meets the fault.
        Ask(
            _nodes.First(node => node != sick),
            "PoolCreate",
            new PoolCreateRequest { Name = "first" },
            PoolCreateReply.Parser
        );
        Assert.True(_loop.RunUntil(() => Leader() is { } leader && leader != sick, TimeSpan.FromSeconds(30)));
        ulong term = Leader()!.Daemon!.Raft!.Term;
        Wait(45);
        for (int i = 0; i < 10; i++)
        {
            CreatePool($"p{i}");
            Assert.StartsWith($"mon.{sick.Daemon!.Name} ", HealthDetail(code), StringComparison.Ordinal);
            Wait(9);
        }

        var pinger = new Pinger(_network, sick.Options.Self.Address);
        pinger.Ping();
        Wait(1);
        Assert.Equal(0, pinger.Answers);

        (sick.Disk.Delay, sick.Disk.IsFull) = (TimeSpan.Zero, false);
        Wait(45);
        Assert.Empty(HealthDetail(code));
        Assert.Equal(term, Leader()!.Daemon!.Raft!.Term);
        Assert.NotNull(sick.Daemon!.Map!.FindPool("p9"));
    }

    [Fact]
    public void DisksThatAreAllSlowMakeNoMonitorSick()
    {
        GiveDisks();
        Node leader = Leader()!;
        _nodes.ForEach(node => node.Disk!.Delay = TimeSpan.FromMilliseconds(node == leader ? 300 : 120));

        for (int i = 0; i < 20; i++)
        {
            Wait(5);
            Assert.Empty(HealthDetail("MON_DISK_SLOW"));
            Assert.Same(leader, Leader());
        }
    }

    [Fact]
    public void TheOnlyMonitorNamesItsHangingDisk()
    {
        GiveDisks();
        Node only = Leader()!;
        foreach (Node other in _nodes.Where(node => node != only))
        {
            Ask(only, "MonRemove", new MonRemoveRequest { Name = other.Options.Self.Name }, ChangeReply.Parser);
            Wait(3);
        }

        only.Disk!.Delay = TimeSpan.MaxValue;
        Wait(15);

        Assert.Contains(
            "has hung",
            Fail(only, "PoolCreate", new PoolCreateRequest { Name = "vms" }).Message,
            StringComparison.Ordinal
        );
        Assert.Contains("has hung", HealthDetail("MON_DISK_SLOW"), StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Length", "long")]
    public void AllMonitorsCheckTheirFilesWhenAskedAndEachHour()
    {
        GiveDisks();
        Node other = _nodes.First(node => node != Leader());
        other.Disk!.Damage = "monitor.json is missing";
        Assert.Contains($"mon.{other.Daemon!.Name}", Order(ScrubKind.Stores).Instructed);
        Wait(3);
        Assert.Empty(Order(ScrubKind.StoresUnderWay).Instructed);
        Assert.Matches($"^mon.{other.Daemon.Name} .*monitor.json is missing", HealthDetail("MON_STORE_DAMAGED"));

        other.Disk.Damage = null;
        Wait(3600);
        Assert.Empty(HealthDetail("MON_STORE_DAMAGED"));

        PgScrubReply Order(ScrubKind kind) =>
            Ask(Leader()!, "PgScrub", new PgScrubRequest { All = true, Kind = kind }, PgScrubReply.Parser);
    }

    private void GiveDisks()
    {
        _nodes.ForEach(Kill);
        _nodes.ForEach(node => node.Disk = new SickDisk(_loop));
        _nodes.ForEach(Start);
        Wait(20);
    }

    private sealed class SickDisk(IEventLoop loop) : IDiskWorker
    {
        public TimeSpan Delay { get; set; }

        public bool IsFull { get; set; }

        public string? Damage { get; set; }

        public void Run(Action work, Action<Exception?> done)
        {
            TimeSpan began = loop.Now;
            loop.Post(Poll, null);

            void Poll(object? state)
            {
                if (loop.Now - began < Delay)
                {
                    loop.Schedule(TimeSpan.FromMilliseconds(20), Poll, null);
                }
                else if (IsFull)
                {
                    done(new RaftStorageFullException("no room"));
                }
                else
                {
                    work();
                    done(null);
                }
            }
        }
    }
}
