using Storage.Cluster;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Takes acknowledged writes back into a PG that has gone on without them:
/// <list type="number">
/// <item>A, B and C acknowledge a write and lose power. The disks of A and B come back without it.</item>
/// <item>C stays away. A and B start an interval, note a <see cref="Resumption"/>, and may take new writes.</item>
/// <item>C returns. It is a <em>keeper</em>: it knows writes behind the resumption to be acknowledged.</item>
/// <item>The primary lists C's objects, and starts the next interval with log entries that adopt C's versions.
/// Recovery then fetches those from C as it does any missing object.</item>
/// </list>
/// A keeper does not lead, and its copy is neither changed nor removed before the other members have these entries on
/// their disks. Otherwise a crash could leave nobody who knows of the writes.
/// </summary>
/// <param name="host">For messages.</param>
/// <param name="state">The group's.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="merger">Adds the entries to the log.</param>
/// <param name="choice">Knows who has a copy.</param>
internal sealed class Adoption(
    IPlacementGroupHost host,
    GroupState state,
    GroupStore store,
    LogMerger merger,
    ActingChoice choice
)
{
    private VersionListing? _listing;

    // Of the interval that is being started: whose activation waits, and what is settled once the others have theirs.
    private (OsdId[] Keepers, Epoch Started, PgVersion Until)? _pending;

    /// <summary>A keeper that has more objects than this interval has adopted; none otherwise.</summary>
    public OsdId Unfinished { get; private set; } = OsdId.None;

    /// <summary>The OSD whose list of objects is awaited; none if there is no such.</summary>
    public OsdId Awaited => _listing is { IsComplete: false } ? _listing.Source.Osd : OsdId.None;

    /// <summary>Whether the activation of some members has to wait for that of the others.</summary>
    public bool IsPending => _pending is not null;

    /// <summary>Whether an OSD is such a member.</summary>
    public bool HoldsBack(OsdId osd) => _pending is { } pending && pending.Keepers.Contains(osd);

    /// <summary>The interval is over, or its peering begins anew.</summary>
    public void Abandon() => (_listing, _pending, Unfinished) = (null, null, OsdId.None);

    /// <summary>Fetches what <see cref="Begin"/> needs.</summary>
    /// <returns>Whether that is here.</returns>
    public bool TryPrepare(PgInfo chosen)
    {
        PeerState? source = ChooseSource(chosen);
        if (source != _listing?.Source)
        {
            _listing = source is null ? null : new VersionListing(host, state, source);
            _listing?.Ask();
        }

        return !Awaited.IsSome;
    }

    /// <summary>Asks an OSD again for what it owes.</summary>
    public void Resend(OsdId osd)
    {
        if (osd == Awaited)
        {
            _listing!.Ask();
        }
    }

    public void HandleListing(OsdId from, ref WireReader reader)
    {
        if (from == Awaited)
        {
            _listing!.HandleReply(ref reader);
        }
    }

    /// <summary>The interval starts, and this copy has the chosen log. Adds to the group's transaction.</summary>
    /// <param name="isSure">See <see cref="Resumption.IsSure"/>.</param>
    public void Begin(bool isSure)
    {
        PgHistory history = state.History;
        PgInfo chosen = state.Info.Copy();
        if (state.Map.Level >= FormatLevel.ForgottenWrites && (state.HasEnough || _listing is not null))
        {
            Resumption resumption = new(state.Interval, chosen.LastUpdate, isSure, PgVersion.Zero);
            history.Resumptions = Resumption.Unite(history.Resumptions, [resumption]);
        }

        if (_listing is { } listing && history.FindFork(listing.Source.Info) is { } fork)
        {
            Adopt(listing, fork, [.. state.Peers.Values.Where(peer => IsKeeper(peer, chosen))]);
        }

        _listing = null;
    }

    /// <summary>All other members have the entries on their disks, so the keepers may follow the PG's log.</summary>
    public void Settle()
    {
        (_, Epoch started, PgVersion until) = _pending!.Value;
        _pending = null;
        state.History.Resumptions = Array.ConvertAll(state.History.Resumptions, one =>
            one.Interval > started && one.Known < until ? one with { Settled = until } : one
        );
    }

    /// <summary>A copy that is no keeper is about to follow the PG's log, or to be removed. If no witness could vouch
    /// for that log, nobody can tell whether the copy's last writes were torn or forgotten by the others.</summary>
    public void ReportIfInDoubt(OsdId osd, PgInfo copy)
    {
        Resumption next = Array.Find(state.History.Resumptions, one => one.Interval > copy.LastEpochStarted);
        if (next != default && !next.IsSure && copy.LastUpdate > next.Known && state.History.FindFork(copy) is null)
        {
            host.Reached(RarePath.DoubtfulWritesUndone);
            host.Warn(
                $"pg {state.Id} undoes the writes after {next.Known} up to {copy.LastUpdate}, which {osd} had and its "
                    + "restarted peers had not. They are not known to be acknowledged, and are lost only if all those "
                    + "peers' disks have dropped their last writes"
            );
        }
    }

    private bool IsKeeper(PeerState peer, PgInfo chosen) =>
        peer is { HasInfo: true, Exists: true } && state.Map.IsUp(peer.Osd) && choice.IsKeeper(peer.Info, chosen);

    // Of whole copies the longest. Of shards the longest log that k have, as in any peering; the others undo the rest.
    private PeerState? ChooseSource(PgInfo chosen)
    {
        PeerState[] keepers = [.. state.Peers.Values.Where(peer => IsKeeper(peer, chosen))];
        PgVersion acknowledged = keepers.Select(peer => peer.Info.Acknowledged).DefaultIfEmpty().Max();
        PeerState[] knowing = Array.FindAll(keepers, peer => peer.Info.LastUpdate >= acknowledged);
        PeerState[] complete = Array.FindAll(knowing, peer => peer.Info.IsComplete);
        return (complete.Length > 0 ? complete : knowing)
            .OrderByDescending(peer => peer.Info.LastUpdate)
            .Take(state.DataShards)
            .LastOrDefault();
    }

    private void Adopt(VersionListing listing, PgVersion fork, PeerState[] keepers)
    {
        PeerState source = listing.Source;
        var comparison = new ForkComparison(host, state, store, listing, fork);
        Unfinished = comparison.Run() ? OsdId.None : source.Osd;

        // Without the log, an object that one side has removed looks like one that the other side has made.
        bool isCut = state.Info.LogTail > source.Info.LastUpdate || !source.Info.IsComplete;
        if (comparison.Outdated.Count > 0 || isCut)
        {
            host.Reached(RarePath.ForgottenWritesNamed);
            state.History.Outdated = state.History.Outdated.With(state.Interval, comparison.Outdated, isCut);
        }

        if (comparison.Entries.Count > 0)
        {
            host.Reached(RarePath.ForgottenWritesAdopted);
            merger.Extend(comparison.Entries);
        }

        _pending = (Array.ConvertAll(keepers, peer => peer.Osd), source.Info.LastEpochStarted, source.Info.LastUpdate);
        host.Warn(
            $"pg {state.Id} had gone on from disks that lost the acknowledged writes after {fork}, and may have served "
                + $"older data. It takes {comparison.Entries.Count} objects back from {source.Osd}"
                + (
                    comparison.Outdated.Count > 0 || isCut
                        ? ". Others were written again meanwhile and stay without those writes: see 'storage lost ls'"
                        : ""
                )
        );
    }
}
