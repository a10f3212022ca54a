using Storage.Cluster;

namespace Storage.Osd;

/// <summary>Shards that a read has found damaged and has decoded around. The primary has them rebuilt with its next
/// tick, outside of that read. What a restart or the limit drops is found again by the next read or scrub.</summary>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="faults">Takes what is damaged here.</param>
/// <param name="recoveries">Knows which objects are being copied.</param>
/// <param name="scrubber">Knows which objects are being compared.</param>
/// <param name="limit">Ends repairs that do not hold.</param>
/// <param name="events">Has them rebuilt.</param>
internal sealed class ShardRepairs(
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    RecoveryOperations recoveries,
    Scrubber scrubber,
    RepairLimit limit,
    IRecoveryEvents events
)
{
    private const int MostWaiting = 256;

    private readonly List<(OsdId Osd, ObjectId Id)> _waiting = [];

    public void Add(OsdId osd, ObjectId id)
    {
        if (_waiting.Count < MostWaiting && !_waiting.Contains((osd, id)))
        {
            _waiting.Add((osd, id));
        }
    }

    public void Tick()
    {
        for (int i = _waiting.Count - 1; i >= 0 && state.Phase == GroupPhase.Active; i--)
        {
            (OsdId osd, ObjectId id) = _waiting[i];
            if (!recoveries.Operations.ContainsKey(id) && !scrubber.IsClosed(id))
            {
                _waiting.RemoveAt(i);
                Repair(osd, id);
            }
        }
    }

    /// <summary>The interval is over.</summary>
    public void Abandon() => _waiting.Clear();

    private void Repair(OsdId osd, ObjectId id)
    {
        PgVersion version = store.VersionOf(id);
        if (version == PgVersion.Zero || state.Missing.ContainsKey(id) || IsLeftOut(osd, id))
        {
            return;
        }

        if (osd == state.Self)
        {
            faults.MarkDamaged(id);
        }
        else if (state.Peers.TryGetValue(osd, out PeerState? peer) && peer.IsActivated && peer.Info.Covers(id))
        {
            // Writes that are on their way still reach it. So it learns this only with the new shard.
            peer.Missing[id] = version;
            peer.Damaged.Add(id);
            peer.Held.Remove(id);
        }

        events.OnWanted(id);
    }

    // Reads that were under way together all report the shard, and must not count as several repairs.
    private bool IsLeftOut(OsdId osd, ObjectId id) =>
        !(state.Peers.TryGetValue(osd, out PeerState? peer) && peer.Missing.ContainsKey(id))
        && !limit.TryBegin(osd, id);
}
