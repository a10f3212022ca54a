using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Few groups recover and backfill at once: as primary, and as target of other primaries. Slots are granted at
/// the end of the pass, so that no group is called while another one, or the map, is being dealt with.</summary>
internal sealed class RecoverySlots(OsdState state, HostedGroups groups)
{
    private readonly SlotPool[] _own = [new(1), new(1)];
    private readonly SlotPool[] _remote = [new(1), new(1)];
    private bool _isDeferred;

    public void Request(PgId group, SlotKind kind, bool remote, int priority)
    {
        Pool(kind, remote).Request(group, priority);
        Defer();
    }

    public bool Holds(PgId group, SlotKind kind, bool remote) => Pool(kind, remote).Holds(group);

    public bool IsWantedAbove(SlotKind kind, int priority) => Pool(kind, false).IsWantedAbove(priority);

    public void Release(PgId group, SlotKind kind, bool remote)
    {
        if (Pool(kind, remote).Release(group))
        {
            Defer();
        }
    }

    public void ApplySettings()
    {
        _own[(int)SlotKind.Backfill].Slots = _remote[(int)SlotKind.Backfill].Slots = state.Options.BackfillGroups;
        _own[(int)SlotKind.Recovery].Slots = _remote[(int)SlotKind.Recovery].Slots = state.Options.RecoveryGroups;
        Defer();
    }

    /// <summary>Lists slots that are held or waited for.</summary>
    public void ListLeftovers(List<string> left)
    {
        foreach (SlotKind kind in (ReadOnlySpan<SlotKind>)[SlotKind.Recovery, SlotKind.Backfill])
        {
            foreach (bool remote in (ReadOnlySpan<bool>)[false, true])
            {
                SlotPool pool = Pool(kind, remote);
                if (pool.Held + pool.Waiting > 0)
                {
                    left.Add(
                        $"slots for {kind}, {(remote ? "other primaries'" : "its own")}, that are held or waited for"
                    );
                }
            }
        }
    }

    private SlotPool Pool(SlotKind kind, bool remote) => (remote ? _remote : _own)[(int)kind];

    private void Defer()
    {
        if (!_isDeferred && state.IsRunning)
        {
            _isDeferred = true;
            state.Loop.Defer(static slots => ((RecoverySlots)slots!).Grant(), this);
        }
    }

    private void Grant()
    {
        _isDeferred = false;
        Grant(SlotKind.Recovery, false);
        Grant(SlotKind.Recovery, true);
        Grant(SlotKind.Backfill, false);
        Grant(SlotKind.Backfill, true);
    }

    private void Grant(SlotKind kind, bool remote)
    {
        SlotPool pool = Pool(kind, remote);
        while (state.IsRunning && pool.TryGrant(out PgId id))
        {
            if (groups.Find(id) is { } group)
            {
                group.OnSlot(kind, remote);
            }
            else
            {
                pool.Release(id);
            }
        }
    }
}
