using Storage.Cluster;

namespace Storage.Client;

/// <summary>Keeps a lock's owner fenced after its entry has left the blocklist: see <see cref="EndedFences"/>. It knows
/// the owners that this client has lately used, and the fences that have lately ended.</summary>
internal sealed class FencedOwners
{
    // Between so many and twice as many are remembered. An owner that is in use stays among them.
    private const int Generation = 1 << 15;

    // Whether each is fenced.
    private Dictionary<ulong, bool> _recent = [];
    private Dictionary<ulong, bool> _older = [];
    private ulong _lastAllowed;

    /// <summary>The newest epoch in which a fence may have ended whose owner this client has not seen.</summary>
    public Epoch MissedUpTo { get; private set; }

    /// <summary>Notes that an operation rests on an owner, and says whether it may be sent. 0 is no owner.</summary>
    public bool TryUse(ulong owner) => owner == 0 || owner == _lastAllowed || LookUp(owner);

    /// <summary>Follows the step from one map to a later one, or to the first one.</summary>
    public void Follow(ClusterMap? before, ClusterMap after)
    {
        if (before is null)
        {
            MissedUpTo = after.EndedFences.Last;
            return;
        }

        uint ended = unchecked(after.EndedFences.Count - before.EndedFences.Count);
        if (ended == 0)
        {
            return;
        }

        ulong[] seen = [.. before.Blocklist.Keys.Where(fenced => !after.Blocklist.ContainsKey(fenced))];

        // A fence that began and ended in maps that were skipped may have been anybody's.
        ulong[] doubted = seen.Length == ended ? [] : [.. _older.Keys, .. _recent.Keys];
        MissedUpTo = seen.Length == ended ? MissedUpTo : after.EndedFences.Last;
        foreach (ulong owner in doubted.Concat(seen))
        {
            _recent[owner] = true;
        }

        _lastAllowed = 0;
        Age();
    }

    private bool LookUp(ulong owner)
    {
        if (!_recent.TryGetValue(owner, out bool isFenced))
        {
            _recent.Add(owner, isFenced = _older.GetValueOrDefault(owner));
            Age();
        }

        _lastAllowed = isFenced ? 0 : owner;
        return !isFenced;
    }

    private void Age()
    {
        if (_recent.Count >= Generation)
        {
            (_older, _recent) = (_recent, []);
        }
    }
}
