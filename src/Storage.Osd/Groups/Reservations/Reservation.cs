using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

internal enum ReservationStage : byte
{
    None,
    WaitsHere,
    WaitsForTarget,
    Granted,

    /// <summary>A target has no room.</summary>
    TooFull,
}

/// <summary>
/// The primary's slots for recovery or for backfill: one here and one at every target. The work begins once it has all
/// of them. It asks again from time to time, also for what it was given: a target that hears nothing for long takes its
/// slot back, whatever was lost on the way.
/// </summary>
/// <param name="host">For time and messages.</param>
/// <param name="slots">This OSD's.</param>
/// <param name="state">The group's.</param>
/// <param name="kind">What the slots are for.</param>
/// <param name="granted">Called when all slots are there.</param>
internal sealed class Reservation(
    IGroupMessages host,
    IGroupSlots slots,
    GroupState state,
    SlotKind kind,
    Action granted
)
{
    private static readonly TimeSpan s_renewSlots = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_fullRetry = TimeSpan.FromSeconds(5);

    // Ascending; those before _next have granted theirs.
    private readonly List<OsdId> _targets = [];

    // All who were asked in this interval. To those who are no targets now the slot was given back, or is being.
    private readonly List<OsdId> _asked = [];

    private int _next;
    private TimeSpan _at;

    public ReservationStage Stage { get; private set; }

    /// <summary>Of the group that waits or works: higher goes first.</summary>
    public int Priority { get; private set; }

    public bool IsGranted => Stage == ReservationStage.Granted;

    /// <summary>Says whether the work may go on now; if not, it will be called once it may.</summary>
    public bool TryReserve()
    {
        if (Stage == ReservationStage.TooFull && host.Now - _at >= s_fullRetry)
        {
            Stage = ReservationStage.None;
        }

        if (Stage == ReservationStage.None)
        {
            Priority = ChoosePriority();
            Stage = ReservationStage.WaitsHere;
            slots.RequestSlot(state.Id, kind, remote: false, Priority);
            host.StateChanged();
        }

        return IsGranted;
    }

    // Those that cannot serve come first, then those with the fewest copies, then those whose copies only lie in the
    // wrong place. The last k shards of an erasure-coded PG count as one copy: one more loss destroys either.
    private int ChoosePriority()
    {
        int copies = 0;
        foreach (OsdId osd in state.Acting)
        {
            copies += (osd == state.Self ? state.Missing.Count : state.Peers[osd].Missing.Count) == 0 ? 1 : 0;
        }

        int lossesToDestroy = copies - state.DataShards + 1;
        return !state.HasEnough || state.Acting.Length < state.Pool.MinSize ? 255
            : copies < state.Pool.Size ? 250 - (10 * Math.Clamp(lossesToDestroy, 0, 20))
            : 10;
    }

    /// <summary>The slot here is there: the targets are asked for theirs, one after the other.</summary>
    public void OnSlot()
    {
        if (state.Phase != GroupPhase.Active || Stage != ReservationStage.WaitsHere)
        {
            slots.ReleaseSlot(state.Id, kind, remote: false);
            return;
        }

        _targets.Clear();
        foreach (PeerState peer in state.Peers.Values)
        {
            if (peer.IsActivated && (kind == SlotKind.Backfill ? peer.Backfill is not null : peer.Missing.Count > 0))
            {
                _targets.Add(peer.Osd);
            }
        }

        _next = 0;
        Stage = ReservationStage.WaitsForTarget;
        AskNextTarget();
    }

    private void AskNextTarget()
    {
        _at = host.Now;
        if (_next < _targets.Count)
        {
            SendReserve(_targets[_next]);
            return;
        }

        Stage = ReservationStage.Granted;
        host.StateChanged();
        granted();
    }

    private void SendReserve(OsdId target)
    {
        if (!_asked.Contains(target))
        {
            _asked.Add(target);
        }

        WireWriter body = state.Begin();
        body.WriteByte((byte)kind);
        body.WriteInt32(Priority);
        host.Send(target, OsdMessageType.Reserve, body);
    }

    private void SendRelease(OsdId target)
    {
        WireWriter body = state.Begin();
        body.WriteByte((byte)kind);
        host.Send(target, OsdMessageType.ReleaseReservation, body);
    }

    /// <summary>Gives all slots back.</summary>
    public void Release()
    {
        if (Stage == ReservationStage.None)
        {
            return;
        }

        if (Stage is ReservationStage.WaitsForTarget or ReservationStage.Granted)
        {
            for (int i = 0; i <= _next && i < _targets.Count; i++)
            {
                SendRelease(_targets[i]);
            }
        }

        Stage = ReservationStage.None;
        _targets.Clear();
        slots.ReleaseSlot(state.Id, kind, remote: false);
    }

    /// <summary>A target has no room: gives all slots back, and asks again only after some time.</summary>
    public void SuspendTooFull()
    {
        host.Reached(RarePath.BackfillTooFull);
        Release();
        Stage = ReservationStage.TooFull;
        _at = host.Now;
        host.StateChanged();
    }

    /// <summary>A target has granted its slot, or has none to give.</summary>
    public void OnReply(OsdId from, bool isGranted)
    {
        int index = _targets.IndexOf(from);
        if (
            state.Phase != GroupPhase.Active
            || index < 0
            || Stage is not (ReservationStage.WaitsForTarget or ReservationStage.Granted)
        )
        {
            return;
        }

        if (!isGranted)
        {
            SuspendTooFull();
        }
        else if (Stage == ReservationStage.WaitsForTarget && index == _next)
        {
            _next++;
            AskNextTarget();
        }
    }

    public void Tick()
    {
        if (Stage is ReservationStage.WaitsForTarget or ReservationStage.Granted && host.Now - _at >= s_renewSlots)
        {
            _at = host.Now;
            for (int i = 0; i <= _next && i < _targets.Count; i++)
            {
                SendReserve(_targets[i]);
            }
        }
    }

    /// <summary>The connection to a target is new: what was said last may be lost.</summary>
    public void Resend(OsdId peer)
    {
        if (Stage == ReservationStage.WaitsForTarget && _targets[_next] == peer)
        {
            SendReserve(peer);
        }
        else if (_asked.Contains(peer) && !_targets.Contains(peer))
        {
            SendRelease(peer); // others wait for the slot
        }
    }

    /// <summary>The interval is over: the targets learn of it from the map.</summary>
    public void Abandon()
    {
        _asked.Clear();
        if (Stage != ReservationStage.None)
        {
            Stage = ReservationStage.None;
            _targets.Clear();
            slots.ReleaseSlot(state.Id, kind, remote: false);
        }
    }
}
