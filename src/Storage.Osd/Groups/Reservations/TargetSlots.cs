using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>Slots of this OSD that the group's primary asks for, to recover or fill the copy here.</summary>
/// <param name="host">For time and messages.</param>
/// <param name="slots">This OSD's.</param>
/// <param name="disk">May be too full to be filled.</param>
/// <param name="state">The group's.</param>
internal sealed class TargetSlots(IGroupMessages host, IGroupSlots slots, IDiskRoom disk, GroupState state)
{
    private static readonly TimeSpan s_expires = TimeSpan.FromSeconds(20);

    // When the primary last asked, by kind; or never.
    private readonly TimeSpan[] _askedAt = [GroupState.Never, GroupState.Never];

    // Of a request for backfill that waits until the objects of an earlier copy are gone.
    private int _postponedPriority;

    /// <summary>How many are given or being waited for.</summary>
    public int Count => _askedAt.Count(at => at != GroupState.Never);

    public void HandleRequest(OsdId from, ref WireReader reader)
    {
        SlotKind kind = ReadKind(ref reader);
        int priority = reader.ReadInt32();
        if (from != state.Primary || !state.IsReplicaActive)
        {
            return;
        }

        if (IsTooFullFor(kind))
        {
            Reject(kind);
            return;
        }

        _askedAt[(int)kind] = host.Now;
        if (kind == SlotKind.Backfill && state.HasLeftovers)
        {
            _postponedPriority = priority;
        }
        else if (slots.HoldsSlot(state.Id, kind, remote: true))
        {
            Answer(kind, granted: true);
        }
        else
        {
            slots.RequestSlot(state.Id, kind, remote: true, priority);
        }
    }

    /// <summary>The copy can be filled now.</summary>
    public void OnLeftoversGone()
    {
        if (_askedAt[(int)SlotKind.Backfill] != GroupState.Never)
        {
            slots.RequestSlot(state.Id, SlotKind.Backfill, remote: true, _postponedPriority);
        }
    }

    /// <summary>The slot that was asked for is there.</summary>
    public void OnSlot(SlotKind kind)
    {
        if (!state.IsReplicaActive || _askedAt[(int)kind] == GroupState.Never)
        {
            slots.ReleaseSlot(state.Id, kind, remote: true);
        }
        else if (IsTooFullFor(kind))
        {
            Reject(kind); // it has waited: those before it have filled the disk meanwhile
        }
        else
        {
            Answer(kind, granted: true);
        }
    }

    // Recovery gets its slot in any case, because many of its objects need no new space.
    private bool IsTooFullFor(SlotKind kind) => kind == SlotKind.Backfill && disk.BackgroundRoomOf(state.Self) <= 0;

    private void Reject(SlotKind kind)
    {
        host.Reached(RarePath.ReservationRejected);
        Release(kind);
        Answer(kind, granted: false);
    }

    private void Answer(SlotKind kind, bool granted)
    {
        WireWriter body = state.Begin();
        body.WriteByte((byte)kind);
        body.WriteBoolean(granted);
        host.Answer(state.Primary, OsdMessageType.ReserveReply, body);
    }

    public void HandleRelease(OsdId from, ref WireReader reader)
    {
        SlotKind kind = ReadKind(ref reader);
        if (from == state.Primary)
        {
            Release(kind);
        }
    }

    private void Release(SlotKind kind)
    {
        if (_askedAt[(int)kind] != GroupState.Never)
        {
            _askedAt[(int)kind] = GroupState.Never;
            slots.ReleaseSlot(state.Id, kind, remote: true);
        }
    }

    /// <summary>Takes slots back of which the primary has said nothing for long.</summary>
    public void Tick()
    {
        for (SlotKind kind = SlotKind.Recovery; kind <= SlotKind.Backfill; kind++)
        {
            if (_askedAt[(int)kind] != GroupState.Never && host.Now - _askedAt[(int)kind] >= s_expires)
            {
                Release(kind);
            }
        }
    }

    /// <summary>The interval is over.</summary>
    public void Abandon()
    {
        for (SlotKind kind = SlotKind.Recovery; kind <= SlotKind.Backfill; kind++)
        {
            if (_askedAt[(int)kind] != GroupState.Never)
            {
                host.Reached(RarePath.ReservationEndedByInterval);
                Release(kind);
            }
        }
    }

    /// <summary>Reads what a message about a slot says it is for.</summary>
    /// <exception cref="MalformedDataException">It is neither recovery nor backfill.</exception>
    public static SlotKind ReadKind(ref WireReader reader)
    {
        byte kind = reader.ReadByte();
        return kind <= (byte)SlotKind.Backfill
            ? (SlotKind)kind
            : throw new MalformedDataException($"reservation of unknown kind {kind}");
    }
}
