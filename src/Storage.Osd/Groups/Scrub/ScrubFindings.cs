using Storage.Cluster;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// What scrubs found wrong and what became of it. Members keep what is known, so that it outlives the primary.
/// </summary>
/// <param name="host">For messages and counters.</param>
/// <param name="state">The group's.</param>
/// <param name="store">Writes it down.</param>
/// <param name="faults">Holds the findings.</param>
/// <param name="receipts">Go along with its messages.</param>
internal sealed class ScrubFindings(
    IGroupMessages host,
    GroupState state,
    GroupStore store,
    ObjectFaults faults,
    ReceiptBook receipts
)
{
    // Those whose bad copies have been marked.
    private readonly HashSet<ObjectId> _repairing = [];
    private bool _mustShare;

    /// <summary>Objects whose bad copies are being replaced.</summary>
    public int Repairing => _repairing.Count;

    /// <summary>Objects whose bad copies this OSD has had replaced since it started.</summary>
    public long Repaired { get; private set; }

    /// <summary>The bad copies of an object are marked, so that recovery replaces them.</summary>
    public void BeginRepair(ObjectId id) => _repairing.Add(id);

    /// <summary>The interval is over; what became of repairs is not known.</summary>
    public void AbandonRepairs() => _repairing.Clear();

    /// <summary>Members are to be told what is known, with the next tick.</summary>
    public void ShareSoon() => _mustShare = true;

    /// <summary>A copy was replaced or removed; the finding is done with once all bad ones are.</summary>
    public void Resolve(ObjectId id)
    {
        if (_repairing.Contains(id) && !state.IsMissedByAnyone(id))
        {
            host.Reached(RarePath.ScrubErrorRepaired);
            host.Counters.ScrubRepairs++;
            Repaired++;
            Forget(id);
        }
    }

    /// <summary>An object is not as it was found any more.</summary>
    public void Forget(ObjectId id)
    {
        _repairing.Remove(id);
        if (faults.Findings.ContainsKey(id))
        {
            faults.RemoveFinding(id);
            Persist();
            _mustShare = true;
            host.StateChanged();
        }
    }

    /// <summary>Bad copies on OSDs that are no members any more go with all that these hold.</summary>
    public void ForgetOthers()
    {
        foreach (ScrubFinding finding in faults.Findings.Values.ToArray())
        {
            if (finding.IsCertain && finding.Bad.All(bad => bad.Osd != state.Self && !state.IsTarget(bad.Osd)))
            {
                Forget(finding.Object);
            }
        }
    }

    /// <summary>With what was put into the transaction before.</summary>
    public void Persist()
    {
        faults.UpdateScrubErrors();
        store.PersistInfo();
        store.SubmitMeta();
    }

    /// <summary>Tells the members what is known, if that has changed. Not while a scrub finds more.</summary>
    public void Share()
    {
        if (!_mustShare || state.Phase != GroupPhase.Active)
        {
            return;
        }

        _mustShare = false;
        foreach (OsdId osd in state.Acting)
        {
            if (osd != state.Self)
            {
                WireWriter body = state.Begin();
                body.WriteInt64(state.Info.LastScrub);
                body.WriteInt64(state.Info.LastDeepScrub);
                Encode(body, [.. faults.Findings.Values]);
                receipts.Tell(body);
                host.Send(osd, OsdMessageType.ScrubState, body);
            }
        }
    }

    public void HandleState(OsdId from, ref WireReader reader)
    {
        long last = reader.ReadInt64();
        long lastDeep = reader.ReadInt64();
        if (from == state.Primary && state.IsReplicaActive)
        {
            state.Info.NoteScrubbed(last, lastDeep);
            faults.ClearFindings();
            for (int i = reader.ReadCount(ScrubFinding.SmallestLength); i > 0; i--)
            {
                faults.SetFinding(ScrubFinding.Decode(ref reader));
            }

            receipts.Follow(ref reader);

            Persist();
        }
    }

    /// <summary>A member tells which of its objects are certainly wrong. A primary that was away during the scrub, or
    /// has a new disk, would else fetch them, and two wrong copies would outvote the right one.</summary>
    public void TellBlame(WireWriter body)
    {
        if (state.Map.Level >= FormatLevel.KnownBlame)
        {
            Encode(body, [.. faults.Findings.Values.Where(finding => finding.Blames(state.Self))]);
        }
    }

    /// <summary>A new primary takes what <see cref="TellBlame"/> has written.</summary>
    public void LearnBlame(OsdId member, ref WireReader reader)
    {
        bool hasLearned = false;
        for (int i = reader.Remaining > 0 ? reader.ReadCount(ScrubFinding.SmallestLength) : 0; i > 0; i--)
        {
            ScrubFinding told = ScrubFinding.Decode(ref reader);
            if (state.Holds(told.Object.Hash) && told.Blames(member) && !faults.IsBlamed(member, told.Object))
            {
                // What it says of other copies may be out of date, and each of those tells for itself.
                IEnumerable<BadCopy> bad = told.Bad.Where(copy => copy.Osd == member);
                if (faults.Findings.GetValueOrDefault(told.Object) is { IsCertain: true } known)
                {
                    bad = bad.Concat(known.Bad.Where(copy => copy.Osd != member));
                }

                faults.SetFinding(told with { Bad = [.. bad.OrderBy(copy => copy.Osd.Value)] });
                hasLearned = true;
            }
        }

        if (hasLearned)
        {
            Persist();
        }
    }

    private static void Encode(WireWriter body, IReadOnlyCollection<ScrubFinding> findings)
    {
        body.WriteInt32(findings.Count);
        foreach (ScrubFinding finding in findings)
        {
            finding.Encode(body);
        }
    }

    /// <summary>Who becomes primary may have missed the end of a scrub, or what became of the copies that it had
    /// replaced.</summary>
    /// <returns>Whether a scrub should look again.</returns>
    public bool Learn()
    {
        _mustShare |= faults.Findings.Count > 0; // a member may have been away when they were found
        bool missed =
            host.Options.ScrubAutoRepair
            && faults.Findings.Count <= host.Options.ScrubAutoRepairObjects
            && faults.Findings.Values.Any(static finding => finding.IsCertain && finding.Version != PgVersion.Zero);
        (long last, long lastDeep) = (state.Info.LastScrub, state.Info.LastDeepScrub);
        foreach (PeerState peer in state.Peers.Values)
        {
            if (peer.HasInfo && peer.Exists)
            {
                missed |= peer.Info.LastScrub > state.Info.LastScrub && peer.Info.ScrubErrors > 0;
                state.Info.NoteScrubbed(
                    Math.Max(state.Info.LastScrub, peer.Info.LastScrub),
                    Math.Max(state.Info.LastDeepScrub, peer.Info.LastDeepScrub)
                );
            }
        }

        state.Info.NoteScrubbed(
            state.Info.LastScrub == 0 ? host.UnixMilliseconds : state.Info.LastScrub,
            state.Info.LastDeepScrub == 0 ? host.UnixMilliseconds : state.Info.LastDeepScrub
        );
        if (last != state.Info.LastScrub || lastDeep != state.Info.LastDeepScrub)
        {
            store.PersistInfo();
            store.SubmitMeta();
        }

        return missed;
    }
}
