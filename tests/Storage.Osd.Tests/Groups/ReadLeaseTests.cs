using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Tests.Kit.Osd;
using Storage.Wire;
using Xunit;

namespace Storage.Osd.Tests.Groups;

public sealed class ReadLeaseTests
{
    private ClusterMap _map = new OsdCluster(3).Monitor.Map;
    private readonly PgId _id = new(OsdCluster.Pool, 0);
    private int _renewed;

    private OsdId[] Acting => _map.Locate(_id).Acting;

    [Fact]
    public void AMemberPromisesFromWhenItWasAsked()
    {
        (RecordingHost host, GroupState state, ReadLease lease) = Make(Acting[1]);
        state.IsReplicaActive = true;
        host.Now += TimeSpan.FromSeconds(7);
        HandleRequest(lease, Acting[0]);
        Assert.Equal(host.Now + host.Options.LeaseLength, lease.PromisedUntil);
        Assert.Equal([(Acting[0], OsdMessageType.LeaseReply)], host.Sent);
    }

    [Fact]
    public void AMemberPromisesNothingToOthersThanItsPrimary()
    {
        (RecordingHost host, GroupState state, ReadLease lease) = Make(Acting[1]);
        state.IsReplicaActive = true;
        TimeSpan before = lease.PromisedUntil;
        HandleRequest(lease, Acting[2]);
        Assert.Equal(before, lease.PromisedUntil);
        Assert.Empty(host.Sent);
    }

    [Fact]
    public void ThePrimarysLeaseEndsBeforeItsMembersPromises()
    {
        (RecordingHost host, GroupState state, ReadLease lease) = Make(Acting[0]);
        TimeSpan asked = host.Now;
        foreach (OsdId member in Acting[1..])
        {
            state.Peers.Add(member, new PeerState(member, new Epoch(1)) { IsActivated = true, LeaseAgreedAt = asked });
        }

        lease.Begin(asked);
        Assert.True(lease.IsHeld);

        // The clocks run as differently as they may: the primary's slow, the members' fast.
        double length = host.Options.LeaseLength.TotalSeconds;
        double held = (lease.Until - asked).TotalSeconds / (1 - OsdOptions.LargestClockDrift);
        double promised = length / (1 + OsdOptions.LargestClockDrift);
        Assert.True(held <= promised + 1e-6, $"holds for {held} s what is promised for {promised} s");
        host.Now = lease.Until;
        Assert.False(lease.IsHeld);
        Assert.Equal(0, _renewed);
    }

    [Fact]
    public void AnOlderPrimarysLeaseIsWaitedForUnlessItIsDead()
    {
        var cluster = new OsdCluster(4);
        var gone = new OsdId(3);
        cluster.WaitClean();
        cluster.Crash(gone.Value);
        cluster.RunUntil(() => !cluster.Monitor.Map.IsUp(gone), "the OSD is down");
        _map = cluster.Monitor.Map;
        (RecordingHost host, GroupState state, ReadLease lease) = Make(Acting[0]);
        state.History.Past.Add(new PastInterval(new Epoch(1), new Epoch(2), [gone, Acting[0]], new Epoch(1)));
        Assert.Equal(lease.PromisedUntil, lease.EndOfOlderLeases());
        host.KnownDead.Add(gone);
        Assert.Equal(TimeSpan.Zero, lease.EndOfOlderLeases());
    }

    private (RecordingHost Host, GroupState State, ReadLease Lease) Make(OsdId self)
    {
        var host = new RecordingHost(self);
        var state = new GroupState(host, _id, _map, new PgInfo(), new PgHistory());
        return (host, state, new ReadLease(host, host, state, () => _renewed++, () => default));
    }

    private static void HandleRequest(ReadLease lease, OsdId from)
    {
        var body = new WireWriter();
        body.WriteInt64(0);
        var reader = new WireReader(body.WrittenSpan);
        lease.HandleRequest(from, ref reader, wantsShare: false);
    }
}
