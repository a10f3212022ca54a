using Storage.Cluster;

namespace Storage.Osd;

/// <summary>
/// Frees room on a backfill's target that is too full to be filled. An OSD that returns after a long time still has its
/// old objects, and deletions pass it by until the backfill reaches them. So while the backfill waits, the primary
/// lists what lies beyond the target's cursor, and removes each object that was deleted or changed since.
/// </summary>
/// <param name="host">For time and room.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="operations">Sends the removals.</param>
/// <param name="scan">Asks an OSD for its objects after a cursor.</param>
internal sealed class StaleObjectSweep(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    RecoveryOperations operations,
    Action<OsdId, ObjectId?> scan
)
{
    private const int PauseFactor = 10;
    private static readonly TimeSpan s_shortestPause = TimeSpan.FromSeconds(4);

    // Where the listing that each target owes begins.
    private readonly Dictionary<OsdId, ObjectId?> _asked = [];
    private TimeSpan _beganAt;
    private TimeSpan _nextAt = GroupState.Never;

    /// <summary>The backfill must not go on meanwhile, or a listing could be older than a copy.</summary>
    public bool IsRunning => _asked.Count > 0;

    /// <summary>The backfill waits for room.</summary>
    public void StartIfDue()
    {
        if (IsRunning || host.Now < _nextAt)
        {
            return;
        }

        _beganAt = host.Now;
        foreach (PeerState peer in state.Peers.Values)
        {
            if (
                peer.Backfill is { Scanning: false, Advancing: false, Pushing: 0 }
                && host.BackgroundRoomOf(peer.Osd) < host.Options.LargestObjectBytes
            )
            {
                scan(peer.Osd, _asked[peer.Osd] = peer.Info.BackfillCursor);
            }
        }
    }

    /// <summary>A target has listed its objects after a cursor.</summary>
    public void OnListed(PeerState peer, ObjectId? cursor, SortedDictionary<ObjectId, PgVersion> listed, bool hasMore)
    {
        if (!_asked.TryGetValue(peer.Osd, out ObjectId? asked) || asked != cursor)
        {
            return;
        }

        foreach ((ObjectId id, PgVersion version) in listed)
        {
            if (IsStale(peer, id, version))
            {
                operations.Sender.Start(peer.Osd, id, PgVersion.Zero, WorkClass.Backfill, isUrgent: false, lane: null);
            }
        }

        if (hasMore && listed.Count > 0)
        {
            scan(peer.Osd, _asked[peer.Osd] = listed.Keys.Last());
            return;
        }

        _asked.Remove(peer.Osd);
        _nextAt = host.Now + s_shortestPause + ((host.Now - _beganAt) * PauseFactor);
    }

    /// <summary>The connection to an OSD is new.</summary>
    public void Resend(OsdId osd)
    {
        if (_asked.TryGetValue(osd, out ObjectId? cursor))
        {
            scan(osd, cursor);
        }
    }

    /// <summary>The interval is over.</summary>
    public void Abandon() => _asked.Clear();

    // An old copy may be the last one of an object that members miss. A target lists another shard than its present one
    // without a version, and that shard may still help to decode its object.
    private bool IsStale(PeerState peer, ObjectId id, PgVersion theirs) =>
        !peer.Info.Covers(id)
        && !peer.Backfill!.IsDone(id)
        && !state.IsMissedByAnyone(id)
        && !operations.Operations.ContainsKey(id)
        && store.VersionOf(id) is var ours
        && (ours == PgVersion.Zero || (theirs != PgVersion.Zero && theirs != ours));
}
