using Storage.Cluster;
using Storage.Invariants;
using Storage.Osd.Protocol;

namespace Storage.Osd;

/// <summary>
/// Whether somebody is left of every earlier interval that may have accepted writes. Where no map at hand tells who
/// served, because everybody who could tell skipped the same maps, the primary asks every OSD of the map, waits for
/// leases that may be out, and does not serve until each has answered with a disk from before the gap, or was declared
/// lost.
/// </summary>
/// <param name="host">For time and counters.</param>
/// <param name="state">The group's, with what everybody has told.</param>
internal sealed class Survivors(IGroupMessages host, GroupState state)
{
    // Strays tell what they know as soon as they have the map. Only when none did, everybody is asked.
    private static readonly TimeSpan s_gapPatience = TimeSpan.FromSeconds(5);

    private readonly List<OsdId> _blockedBy = [];
    private readonly Witnesses _witnesses = new(host, state);

    // Strays that have turned out to be keepers. No past interval names them, and their notes may come too late.
    private readonly SortedSet<OsdId> _keepers = [];
    private List<(OsdId Osd, PastInterval Interval, string Why)> _awaited = [];
    private TimeSpan _gapMetAt = GroupState.Never;

    /// <summary>Whom the group waits for.</summary>
    public IReadOnlyList<OsdId> BlockedBy => _blockedBy;

    /// <summary>Some OSD may be the only one left of an interval that nobody knows of.</summary>
    public bool IsBlockedByGap => state.History.HasGap && _blockedBy.Count > 0 && _awaited.Count == 0;

    /// <inheritdoc cref="Witnesses.AreSure"/>
    public bool AreSure => _witnesses.AreSure;

    /// <summary>Has a stray asked in every interval from now on, or no longer.</summary>
    public void NoteKeeper(OsdId osd, bool isKeeper) => _ = isKeeper ? _keepers.Add(osd) : _keepers.Remove(osd);

    /// <summary>Asks an OSD what it has, unless that was done.</summary>
    public void Probe(OsdId osd)
    {
        if (osd != state.Self && state.Map.FindOsd(osd) is { IsUp: true } record && !state.Peers.ContainsKey(osd))
        {
            state.Peers.Add(osd, new PeerState(osd, record.UpFrom));
            host.Send(osd, OsdMessageType.InfoRequest, state.Begin());
        }
    }

    /// <summary>Invariant 3: everybody alive who was in an interval that may have accepted writes is asked, and the
    /// present members.</summary>
    /// <returns>Whether all of them have answered.</returns>
    public bool ProbeAll()
    {
        foreach (PastInterval interval in state.History.Past)
        {
            foreach (OsdId osd in interval.Acting)
            {
                Probe(osd);
            }
        }

        foreach (OsdId osd in state.Up)
        {
            Probe(osd);
        }

        foreach (OsdId osd in state.Acting.Concat(_keepers))
        {
            Probe(osd);
        }

        bool all = true;
        foreach (PeerState peer in state.Peers.Values)
        {
            all &= peer.HasInfo || !state.Map.IsUp(peer.Osd);
        }

        return all;
    }

    /// <summary>Whether nobody is left of an earlier interval.</summary>
    public bool IsBlockedByPast()
    {
        foreach (PastInterval interval in state.History.Past)
        {
            bool survived = false,
                blocked = false;
            foreach (OsdId osd in interval.Acting)
            {
                if (state.Map.FindOsd(osd) is not { } record || record.LostAt > interval.Last)
                {
                    continue; // removed or declared lost by an operator: nobody waits for it
                }

                bool here =
                    osd == state.Self
                        ? WasThere(host.DiskSince, interval.First)
                        : state.Peers.TryGetValue(osd, out PeerState? peer)
                            && peer.HasInfo
                            && state.Map.IsUp(osd)
                            && WasThere(peer.DiskSince, interval.First);
                survived |= here;
                if (!here)
                {
                    blocked = true;
                    if (!_blockedBy.Contains(osd))
                    {
                        _blockedBy.Add(osd);
                    }
                }
            }

            if (!survived && blocked)
            {
                return true;
            }
        }

        _blockedBy.Clear();
        return false;
    }

    /// <summary>Whether the survivors cannot vouch for a log yet: see <see cref="Witnesses"/>.</summary>
    public bool IsBlockedByDoubt(PgInfo chosen)
    {
        _awaited = _witnesses.FindAwaited(chosen);
        _blockedBy.AddRange(_awaited.Select(awaited => awaited.Osd).Distinct());
        return _awaited.Count > 0;
    }

    /// <summary>Whether a disk may have been in an interval. One with which its OSD was first up later came in the
    /// place of the one that was in it.</summary>
    public static bool WasThere(Epoch diskSince, Epoch first) => diskSince != Epoch.None && diskSince <= first;

    /// <summary>Any OSD may have been the only member of an interval in the gap. So the PG goes on when every OSD of
    /// the map has answered with a disk that was there before the gap, or was declared lost after it; what they hold
    /// then is all there is.</summary>
    public bool TryCoverGap()
    {
        if (_gapMetAt == GroupState.Never)
        {
            _gapMetAt = host.Now;
        }

        if (host.Now - _gapMetAt < s_gapPatience)
        {
            return false; // a tick comes back to this
        }

        bool asked = false;
        foreach (OsdInfo osd in state.Map.Osds)
        {
            if (osd.Id != state.Self && osd.IsUp && !state.Peers.ContainsKey(osd.Id))
            {
                Probe(osd.Id);
                asked = true;
            }
        }

        if (asked)
        {
            return false;
        }

        foreach ((OsdId osd, _) in GapBlockers())
        {
            _blockedBy.Add(osd);
        }

        if (_blockedBy.Count > 0)
        {
            return false;
        }

        host.Reached(RarePath.HistoryGapCovered);
        return true;
    }

    /// <summary>Whom the group waits for because of the gap, and why.</summary>
    public IEnumerable<(OsdId Osd, string Why)> GapBlockers()
    {
        foreach (OsdInfo osd in state.Map.Osds)
        {
            if (osd.LostAt >= state.History.KnownFrom)
            {
                continue; // declared lost after the gap
            }

            if (!osd.IsUp)
            {
                yield return (
                    osd.Id,
                    $"waits for {osd.Id} (down): it may have accepted writes in an interval that nobody knows of"
                );
            }
            else
            {
                Epoch since =
                    osd.Id == state.Self ? host.DiskSince
                    : state.Peers.TryGetValue(osd.Id, out PeerState? peer) && peer.HasInfo ? peer.DiskSince
                    : Epoch.None; // everybody up was asked, and has answered
                if (!WasThere(since, state.History.GapStart))
                {
                    yield return (
                        osd.Id,
                        $"waits for {osd.Id} (up with a disk that is new since epoch {since}): an earlier disk of "
                            + "its number may have accepted writes in an interval that nobody knows of"
                    );
                }
            }
        }
    }

    /// <summary>Past intervals without a survivor, and why each of their members does not count as one.</summary>
    public IEnumerable<(OsdId Osd, PastInterval Interval, string Why)> Blockers() =>
        _awaited.Count > 0 ? _awaited : MembersWithoutSurvivor();

    private IEnumerable<(OsdId Osd, PastInterval Interval, string Why)> MembersWithoutSurvivor()
    {
        foreach (PastInterval interval in state.History.Past)
        {
            if (!interval.Acting.All(osd => _blockedBy.Contains(osd) || IsGivenUp(osd, interval)))
            {
                continue;
            }

            foreach (OsdId osd in interval.Acting.Where(osd => !IsGivenUp(osd, interval)))
            {
                string standing =
                    !state.Map.IsUp(osd) ? "down"
                    : osd == state.Self ? $"up with a disk that is new since epoch {host.DiskSince}"
                    : !state.Peers.TryGetValue(osd, out PeerState? peer) || !peer.HasInfo ? "up, has not answered yet"
                    : $"up with a disk that is new since epoch {peer.DiskSince}";
                yield return (
                    osd,
                    interval,
                    $"waits for {osd} ({standing}): it may have accepted writes in interval "
                        + $"{interval.First}..{interval.Last}"
                );
            }
        }
    }

    private bool IsGivenUp(OsdId osd, PastInterval interval) =>
        state.Map.FindOsd(osd) is not { } record || record.LostAt > interval.Last;

    /// <summary>Begins to look anew whom the group waits for.</summary>
    public void ClearBlockers()
    {
        _blockedBy.Clear();
        _awaited.Clear();
    }

    /// <summary>The interval is over.</summary>
    public void Abandon()
    {
        ClearBlockers();
        _gapMetAt = GroupState.Never;
    }
}
