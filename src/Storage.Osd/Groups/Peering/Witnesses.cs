using Storage.Cluster;

namespace Storage.Osd;

/// <summary>
/// Decides whether the chosen log surely has every acknowledged write. An acknowledgement needs all members, so a
/// member that has nothing beyond that log is a witness for it. But a disk can lose the end of a log. If a PG believed
/// such a disk while the other members were still starting, it would begin a newer interval, and those members would
/// then have to undo writes that they do not know to be acknowledged. <see cref="Adoption"/> saves the others.
/// </summary>
/// <param name="host">For the time and this OSD's disk.</param>
/// <param name="state">The group's, with what everybody has told.</param>
internal sealed class Witnesses(IGroupEnvironment host, GroupState state)
{
    // Since when the PG has waited, and for which life of its witness. A new interval does not prolong the wait.
    private (Epoch UpFrom, TimeSpan Since) _wait;

    private enum Credit
    {
        Lost,
        Doubted,
        Restarted,

        /// <summary>Its process has run since the interval began, so it does not depend on its disk to know.</summary>
        Running,
    }

    /// <summary>Whether the log that was judged last depends on no disk while a member is absent.</summary>
    public bool AreSure { get; private set; }

    /// <summary>Lists the OSDs that the PG has to wait for before it follows a log, and why.</summary>
    public List<(OsdId Osd, PastInterval Interval, string Why)> FindAwaited(PgInfo chosen)
    {
        AreSure = true;
        return
        [
            .. from interval in state.History.Past
            where interval.Last >= chosen.LastEpochStarted
            from awaited in FindAwaited(chosen, interval)
            select (awaited.Osd, interval, awaited.Why),
        ];
    }

    private IEnumerable<(OsdId Osd, string Why)> FindAwaited(PgInfo chosen, PastInterval interval)
    {
        var witnesses = new List<(OsdId Osd, Credit Credit)>();
        var absent = new List<OsdId>();
        int longer = 0;
        foreach (OsdInfo member in interval.Acting.Select(state.Map.FindOsd).OfType<OsdInfo>())
        {
            bool isGivenUp = member.LostAt > interval.Last;
            if (AnswerOf(member) is not var (info, diskSince, trust))
            {
                absent.AddRange(isGivenUp ? [] : [member.Id]);
            }
            else if (
                state.Layout is not null
                && info.LastUpdate > chosen.LastUpdate
                && info.LastEpochStarted >= interval.First
            )
            {
                longer++;
            }
            else if (Survivors.WasThere(diskSince, interval.First))
            {
                Credit credit =
                    member.UpFrom <= interval.First ? Credit.Running
                    : trust.LostBefore > interval.First ? (isGivenUp ? Credit.Doubted : Credit.Lost)
                    : trust.DoubtedBefore > interval.First ? Credit.Doubted
                    : Credit.Restarted;
                witnesses.Add((member.Id, credit));
            }
        }

        AreSure &= absent.Count == 0 || witnesses.Exists(witness => witness.Credit == Credit.Running);
        if (witnesses.Count == 0 && longer == 0)
        {
            return [];
        }

        // If all present members have more, the short log is that of a shard which was being filled beside them.
        (OsdId best, Credit highest) =
            witnesses.Count > 0 ? witnesses.MaxBy(witness => witness.Credit) : (state.Self, Credit.Restarted);
        bool mayHaveMore = absent.Count > 0 && longer + absent.Count >= state.DataShards;
        string writes = $"writes of interval {interval.First}..{interval.Last}";
        double seconds = host.Options.WitnessPatience.TotalSeconds;
        return highest switch
        {
            Credit.Restarted when mayHaveMore && IsPatientWith(best) => absent.Select(osd =>
                (osd, $"waits up to {seconds} s for {osd} (down) to confirm that {best} has all {writes}")
            ),
            Credit.Doubted or Credit.Lost when mayHaveMore => absent.Select(osd =>
                (osd, $"waits for {osd} (down): the disk of {best} may have lost {writes}")
            ),
            Credit.Lost => witnesses.Select(witness =>
                (
                    witness.Osd,
                    $"waits for {witness.Osd} (up with a disk that has lost writes): "
                        + $"no other OSD can supply the last {writes}"
                )
            ),
            _ => [],
        };
    }

    private bool IsPatientWith(OsdId witness)
    {
        Epoch upFrom = state.Map.FindOsd(witness)!.UpFrom;
        _wait = upFrom > _wait.UpFrom ? (upFrom, host.Now) : _wait;
        return host.Now - _wait.Since < host.Options.WitnessPatience;
    }

    private (PgInfo Info, Epoch DiskSince, DiskTrust Trust)? AnswerOf(OsdInfo member) =>
        member.Id == state.Self ? (state.Info, host.DiskSince, host.DiskTrust)
        : member.IsUp && state.Peers.TryGetValue(member.Id, out PeerState? peer) && peer.HasInfo
            ? (peer.Info, peer.DiskSince, peer.DiskTrust)
        : null;
}
