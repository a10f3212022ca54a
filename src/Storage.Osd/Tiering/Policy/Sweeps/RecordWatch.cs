using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// Settles what moves and removals leave behind. A mover may die on another OSD, and no new interval here tells of
/// that. So each record that a mover has changed is looked at again. Settling calls a move off, so a record is settled
/// only when it has stood still for longer than a move may take. What a removed object leaves is settled at once.
/// </summary>
internal sealed class RecordWatch(OsdState state, BackgroundWork work, HeatClock clock, TierServices tiers)
    : ReadingWork(state, work)
{
    private const int MostRemembered = 16_384;
    private const int SettlingsAtOnce = 16;
    private const double GraceSeconds = 150;
    private const double ShortestGraceSeconds = 5;

    // Most moves have ended by then, and the object's metadata is still in memory.
    private static readonly TimeSpan s_firstLook = TimeSpan.FromSeconds(1);

    private readonly OsdState _state = state;
    private readonly Queue<Watched> _changed = new();
    private readonly Queue<Watched> _suspects = new();
    private readonly Queue<(LedGroup Group, ObjectId Id)> _toSettle = new();
    private readonly List<Watched> _looking = [];

    // Who is among the suspects, waits to be settled, or is being settled.
    private readonly HashSet<(LedGroup Group, ObjectId Id)> _unsettled = [];
    private int _settlings;

    private readonly record struct Watched(LedGroup Group, ObjectId Id, TimeSpan Since, TierRecord? Seen);

    /// <summary>Whether sweeps should wait before they find more.</summary>
    public bool IsBehind => _unsettled.Count >= MostRemembered / 2;

    private TimeSpan Grace =>
        TimeSpan.FromSeconds(Math.Max(ShortestGraceSeconds, GraceSeconds * Math.Min(1, clock.Scale)));

    /// <summary>The records of each PG that are known to be unsettled.</summary>
    public Dictionary<LedGroup, int> CountUnsettled() => _unsettled.CountBy(one => one.Group).ToDictionary();

    /// <summary>An object's record has changed, or the object was created where it may not belong.</summary>
    public void OnChanged(LedGroup group, ObjectId id)
    {
        if (HasRoom(group, _changed.Count))
        {
            _changed.Enqueue(new Watched(group, id, _state.Now, null));
        }
    }

    /// <summary>An object has lost its last data.</summary>
    public void OnEmptied(LedGroup group, ObjectId id)
    {
        if (!_unsettled.Contains((group, id)) && HasRoom(group, _unsettled.Count))
        {
            _unsettled.Add((group, id));
            _toSettle.Enqueue((group, id));
            SettleSome();
        }
    }

    /// <summary>An object was found unsettled.</summary>
    public void OnFound(LedGroup group, in TieredObject found)
    {
        if (found.Record.IsAtRest || found.Record.IsGone)
        {
            OnEmptied(group, found.Id);
        }
        else
        {
            Suspect(group, found.Id, found.Record);
        }
    }

    protected override bool Prepare()
    {
        TakeDue(_suspects, Grace);
        TakeDue(_changed, s_firstLook);
        return _looking.Count > 0;
    }

    protected override void Fetch(FetchWait wait)
    {
        foreach (Watched watched in _looking.Where(watched => watched.Group.IsReadable))
        {
            watched.Group.Fetch(watched.Id, wait);
        }
    }

    protected override void Step()
    {
        _looking.ForEach(Look);
        _looking.Clear();
        SettleSome();
    }

    // The grace is the present one: an entry that was made under a longer one would hold up all behind it.
    private void TakeDue(Queue<Watched> queue, TimeSpan wait)
    {
        while (_looking.Count < IdsPerStep && queue.TryPeek(out Watched next) && next.Since + wait <= _state.Now)
        {
            _looking.Add(queue.Dequeue());
        }
    }

    // The sweep of the next interval finds what was watched in an earlier one.
    private void Look(Watched watched)
    {
        (LedGroup group, ObjectId id, _, TierRecord? seen) = watched;
        if (seen is not null)
        {
            _unsettled.Remove((group, id));
        }

        if (!group.IsReadable)
        {
            Suspect(group, id, seen ?? default);
            return;
        }

        TieredObject found = group.Inspect(id);
        if (found.IsUnsettled && found.Record == seen && !tiers.IsBusy(group.State.Pool, id))
        {
            OnEmptied(group, id);
        }
        else if (found.IsUnsettled)
        {
            OnFound(group, in found);
        }
        else if (found.IsMovable && TierChoice.TargetsOf(group.State.Pool, found.Wish).Length > 0)
        {
            group.Sweep.OnMisplaced();
        }
    }

    private void Suspect(LedGroup group, ObjectId id, TierRecord record)
    {
        if (group.IsCurrent && HasRoom(group, _unsettled.Count) && _unsettled.Add((group, id)))
        {
            _suspects.Enqueue(new Watched(group, id, _state.Now, record));
        }
    }

    private bool HasRoom(LedGroup group, int remembered)
    {
        if (remembered >= MostRemembered)
        {
            group.Sweep.OnOverflow(clock);
        }

        return remembered < MostRemembered;
    }

    private void SettleSome()
    {
        while (_settlings < SettlingsAtOnce && _toSettle.TryDequeue(out (LedGroup Group, ObjectId Id) next))
        {
            if (!next.Group.IsCurrent)
            {
                _unsettled.Remove(next);
                continue;
            }

            _settlings++;
            tiers.Settle(next.Group.State.Pool, next.Id, isAtRest => OnSettled(next.Group, next.Id, isAtRest));
        }
    }

    private void OnSettled(LedGroup group, ObjectId id, bool isAtRest)
    {
        _settlings--;
        _unsettled.Remove((group, id));
        if (isAtRest)
        {
            OnChanged(group, id); // it may have been created and removed again meanwhile
        }
        else
        {
            Suspect(group, id, default);
        }

        SettleSome();
    }
}
