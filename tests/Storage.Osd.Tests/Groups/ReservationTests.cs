using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests.Groups;

public sealed class ReservationTests
{
    private readonly RecordingHost _host;
    private readonly GroupState _state;
    private readonly Reservation _reservation;
    private readonly OsdId[] _targets;
    private int _granted;

    public ReservationTests()
    {
        ClusterMap map = new OsdCluster(3).Monitor.Map;
        var id = new PgId(OsdCluster.Pool, 0);
        OsdId[] acting = map.Locate(id).Acting;
        _host = new RecordingHost(acting[0]);
        _state = new GroupState(_host, id, map, new PgInfo(), new PgHistory()) { Phase = GroupPhase.Active };
        _targets = [.. acting[1..].Order()];
        foreach (OsdId target in _targets)
        {
            var peer = new PeerState(target, new Epoch(1)) { IsActivated = true };
            peer.Missing.Add(new ObjectId("a", 1), new PgVersion(new Epoch(1), 1));
            _state.Peers.Add(target, peer);
        }

        _reservation = new Reservation(_host, _host, _state, SlotKind.Recovery, () => _granted++);
    }

    [Fact]
    public void TargetsAreAskedOneAfterTheOther()
    {
        Assert.False(_reservation.TryReserve());
        Assert.Equal([(SlotKind.Recovery, false)], _host.Slots);
        Assert.Empty(_host.Sent);
        _reservation.OnSlot();
        Assert.Equal([(_targets[0], OsdMessageType.Reserve)], _host.Sent);
        _reservation.OnReply(_targets[0], isGranted: true);
        Assert.Equal((_targets[1], OsdMessageType.Reserve), _host.Sent[^1]);
        Assert.Equal(0, _granted);
        _reservation.OnReply(_targets[1], isGranted: true);
        Assert.Equal(1, _granted);
        Assert.True(_reservation.TryReserve());
    }

    [Fact]
    public void ThePgThatCanLoseTheFewestOsdsGoesFirstWhateverItsRedundancy()
    {
        var code = new StripeLayout(4, 2);
        Assert.Equal(PriorityOf(null, lacking: 2), PriorityOf(code, lacking: 2));
        Assert.Equal(PriorityOf(null, lacking: 1), PriorityOf(code, lacking: 1));
        Assert.True(PriorityOf(code, lacking: 2) > PriorityOf(null, lacking: 1));

        static int PriorityOf(StripeLayout? layout, int lacking)
        {
            ClusterMap map = new OsdCluster(6, layout: layout).Monitor.Map;
            var id = new PgId(OsdCluster.Pool, 0);
            OsdId[] acting = map.Locate(id).Acting;
            var host = new RecordingHost(acting[0]);
            var state = new GroupState(host, id, map, new PgInfo(), new PgHistory());
            foreach ((int at, OsdId member) in acting[1..].Index())
            {
                state.Peers.Add(member, new PeerState(member, new Epoch(1)));
                if (at < lacking)
                {
                    state.Peers[member].Missing.Add(new ObjectId("a", 1), new PgVersion(new Epoch(1), 1));
                }
            }

            var reservation = new Reservation(host, host, state, SlotKind.Recovery, () => { });
            reservation.TryReserve();
            return reservation.Priority;
        }
    }

    [Fact]
    public void ATargetWithoutRoomEndsIt()
    {
        _reservation.TryReserve();
        _reservation.OnSlot();
        _reservation.OnReply(_targets[0], isGranted: true);
        _host.Sent.Clear();
        _reservation.OnReply(_targets[1], isGranted: false);
        Assert.Equal(_targets.Select(target => (target, OsdMessageType.ReleaseReservation)), _host.Sent);
        Assert.Empty(_host.Slots);
        Assert.False(_reservation.TryReserve());
        Assert.Empty(_host.Slots);
        _host.Now += TimeSpan.FromSeconds(5);
        Assert.False(_reservation.TryReserve());
        Assert.Equal([(SlotKind.Recovery, false)], _host.Slots);
    }

    [Fact]
    public void ASlotThatComesAfterTheIntervalGoesBack()
    {
        _reservation.TryReserve();
        _reservation.Abandon();
        _host.RequestSlot(_state.Id, SlotKind.Recovery, remote: false, 0);
        _reservation.OnSlot();
        Assert.Empty(_host.Slots);
        Assert.Empty(_host.Sent);
    }
}
