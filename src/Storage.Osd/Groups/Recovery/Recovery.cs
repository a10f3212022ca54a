using Storage.Cluster;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>
/// Recovery by log: which of the objects that members lack is copied next, and when. What clients wait for goes first,
/// then the primary's own.
/// </summary>
internal sealed class Recovery
{
    private readonly IPlacementGroupHost _host;
    private readonly GroupState _state;
    private readonly RecoveryOperations _operations;
    private readonly IRecoveryEvents _events;
    private readonly Lanes _lanes;
    private readonly Func<ObjectId, bool> _isObsolete;
    private readonly Queue<ObjectId> _first = new();
    private readonly VersionQueue _queue = new();

    public Recovery(IPlacementGroupHost host, GroupState state, RecoveryOperations operations, IRecoveryEvents events)
    {
        _host = host;
        _state = state;
        _operations = operations;
        _events = events;
        _isObsolete = IsObsolete;
        Action<Lane> choose = Choose;
        _lanes = new Lanes(host, state, WorkClass.Recovery, lane => operations.Run(lane, choose));
        Reservation = new Reservation(host, host, state, SlotKind.Recovery, Continue);
    }

    /// <summary>Slots here and on the members.</summary>
    public Reservation Reservation { get; }

    /// <summary>Objects that are being copied.</summary>
    public int Copying => _operations.Operations.Count;

    /// <summary>Where it stands, as operators know it; some copy lacks something.</summary>
    public string StateWord =>
        Copying > 0 ? "recovering"
        : _state.Unfound.Count > 0 ? "recovery_unfound"
        : Reservation.IsGranted ? "recovering"
        : "recovery_wait";

    /// <summary>Objects that wait for a lane.</summary>
    public int Queued => _queue.Count;

    /// <summary>Objects that clients wait for and that are not being copied yet.</summary>
    public int Urgent => _first.Count;

    /// <summary>A client waits for an object, which is copied at once.</summary>
    public void CopyFirst(ObjectId id)
    {
        _first.Enqueue(id);
        Continue();
        if (_state.Unfound.Contains(id))
        {
            _events.OnUnfound(id);
        }
    }

    /// <summary>Whether an object is being fetched, sent or mended.</summary>
    public bool IsCopying(ObjectId id) => _operations.Operations.ContainsKey(id);

    /// <summary>An object is to be copied in its turn.</summary>
    public void Add(ObjectId id) => _queue.Add(id);

    /// <summary>Tries what was refused before again.</summary>
    public void Tick()
    {
        foreach (ObjectId id in _operations.Refused.TakeUrgent())
        {
            _events.OnReady(id);
        }

        if (
            _queue.Count == 0
            && _operations.Operations.Count == 0
            && _operations.Refused.TryRelease()
            && _state.MissingCopies > 0
        )
        {
            Fill();
        }

        Continue();
    }

    /// <summary>Queues all that anybody lacks, our own objects first.</summary>
    public void Fill()
    {
        _queue.Clear();
        foreach (ObjectId id in _state.Missing.Keys)
        {
            _queue.Add(id);
        }

        foreach (PeerState peer in _state.Peers.Values)
        {
            if (peer.IsActivated)
            {
                foreach (ObjectId id in peer.Missing.Keys)
                {
                    _queue.Add(id);
                }
            }
        }
    }

    /// <summary>Copies what there is to copy, as far as it is its turn.</summary>
    public void Continue()
    {
        if (_state.Phase != GroupPhase.Active)
        {
            return;
        }

        while (_first.TryDequeue(out ObjectId? wanted))
        {
            _host.Reached(RarePath.RecoveredFirst);
            _operations.Start(wanted, null);
        }

        _queue.DropWhile(_isObsolete);
        if (_queue.Count == 0)
        {
            _events.OnIdle();
            return;
        }

        if ((_state.Map.Flags & ClusterFlags.NoRecover) != 0)
        {
            Reservation.Release(); // others may go on meanwhile
            return;
        }

        if (Reservation.TryReserve())
        {
            _lanes.Start(_queue.Count, _operations.Sender.TypicalObjectBytes);
        }
    }

    // What nobody lacks any more, or cannot be had now, need not wait for a turn.
    private bool IsObsolete(ObjectId id) =>
        _state.Unfound.Contains(id) || !_state.IsMissedByAnyone(id) || _operations.Refused.Contains(id);

    private void Choose(Lane lane)
    {
        while (
            lane.Current is null
            && Reservation.IsGranted
            && _queue.TryTake(oldest => !_operations.IsNameBusy(oldest), out ObjectId? id)
        )
        {
            if (!IsObsolete(id))
            {
                _state.Begun.Recoveries++;
                _operations.Start(id, lane);
            }
        }
    }

    /// <summary>Gives the slots back once there is nothing to do.</summary>
    public void ReleaseIfDone()
    {
        if (Reservation.Stage != ReservationStage.None && _queue.Count == 0 && _lanes.AreFree)
        {
            Reservation.Release();
        }
    }

    /// <summary>The interval is over.</summary>
    public void Abandon()
    {
        _lanes.Abandon();
        _queue.Clear();
        _first.Clear();
    }
}
