using Storage.Cluster;

namespace Storage.Osd;

/// <summary>
/// The objects for which recovery has found no room. Recovery passes them over, because others may need no new space or
/// even free some. It then tries one of them from time to time, and more and more for as long as they fit. The clones
/// of an object wait together, so that they keep their order. The live object does not wait for them: it matters most,
/// and often only replaces what the member has.
/// </summary>
/// <param name="host">For time.</param>
/// <param name="state">The group's.</param>
internal sealed class RefusedCopies(IGroupEnvironment host, GroupState state)
{
    private const int BatchGrowth = 8;
    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(2);

    private readonly HashSet<ObjectId> _keys = [];
    private readonly Queue<ObjectId> _order = new();
    private readonly HashSet<ObjectId> _urgent = [];
    private int _batch; // 0 if a copy was refused since the last try began
    private TimeSpan _retryAt;
    private TimeSpan _urgentRetryAt;

    /// <summary>Whether an object has to wait for its next try.</summary>
    public bool Contains(ObjectId id) => _keys.Count > 0 && _keys.Contains(KeyOf(id));

    /// <summary>Whether an object was just refused although somebody waited for it.</summary>
    public bool ExceedsReserve(ObjectId id) => _urgent.Contains(id);

    public void Add(ObjectId id, bool isUrgent)
    {
        ObjectId key = KeyOf(id);
        if (_keys.Add(key))
        {
            _order.Enqueue(key);
        }

        if (isUrgent && _urgent.Add(id) && _urgent.Count == 1)
        {
            _urgentRetryAt = host.Now + s_pause;
        }

        _batch = 0;
        SetLacksRoom(true);
    }

    /// <summary>Recovery has nothing to do: lets the next objects go, if their time has come.</summary>
    /// <returns>Whether recovery may find work now.</returns>
    public bool TryRelease()
    {
        if (_order.Count == 0)
        {
            SetLacksRoom(false);
            return true;
        }

        if (_batch == 0 && host.Now < _retryAt)
        {
            return false;
        }

        (_batch, _retryAt) = (Math.Clamp(_batch * BatchGrowth, 1, _order.Count), host.Now + s_pause);
        for (int i = 0; i < _batch; i++)
        {
            _keys.Remove(_order.Dequeue());
        }

        return true;
    }

    /// <summary>Takes out the objects that those who wait may ask for again.</summary>
    public ObjectId[] TakeUrgent()
    {
        if (_urgent.Count == 0 || host.Now < _urgentRetryAt)
        {
            return [];
        }

        ObjectId[] due = [.. _urgent];
        _urgent.Clear();
        return due;
    }

    /// <summary>The interval is over.</summary>
    public void Abandon()
    {
        _keys.Clear();
        _order.Clear();
        _urgent.Clear();
        state.RecoveryLacksRoom = false;
    }

    private static ObjectId KeyOf(ObjectId id) => id.Snapshot == ObjectId.NoSnapshot ? id : id.WithSnapshot(0);

    private void SetLacksRoom(bool lacksRoom)
    {
        if (state.RecoveryLacksRoom != lacksRoom)
        {
            state.RecoveryLacksRoom = lacksRoom;
            host.StateChanged();
        }
    }
}
