using Storage.Cluster;
using Storage.Invariants;

namespace Storage.Osd;

/// <summary>Who has the log that counts, and who should serve.</summary>
/// <param name="host">For options.</param>
/// <param name="state">The group's, with what everybody has told.</param>
internal sealed class ActingChoice(IGroupEnvironment host, GroupState state)
{
    public PgInfo InfoOf(OsdId osd) => osd == state.Self ? state.Info : state.Peers[osd].Info;

    /// <summary>Everybody who has answered and has a copy, or is to get one.</summary>
    public IEnumerable<(OsdId Osd, PgInfo Info)> Infos()
    {
        yield return (state.Self, state.Info);
        foreach (PeerState peer in state.Peers.Values)
        {
            if (
                peer.HasInfo
                && state.Map.IsUp(peer.Osd)
                && (peer.Exists || Array.IndexOf(state.Up, peer.Osd) >= 0 || Array.IndexOf(state.Acting, peer.Osd) >= 0)
            )
            {
                yield return (peer.Osd, peer.Info);
            }
        }
    }

    /// <summary>Whether a copy knows writes to be acknowledged that the chosen log lacks: see <see cref="Adoption"/>.
    /// The history tells of the intervals that have started, and the chosen log of the one that is about to.</summary>
    public bool IsKeeper(PgInfo copy, PgInfo chosen) =>
        state.History.FindFork(copy) is not null
        || (copy.Acknowledged > chosen.LastUpdate && state.History.LostLog.Before <= copy.LastEpochStarted);

    /// <summary>Invariant 4: highest last_epoch_started, then highest last_update, then longest tail. An erasure-coded
    /// PG may take a shorter log: see <see cref="ChooseEndOfShards"/>.</summary>
    public OsdId ChooseAuthority()
    {
        Epoch newest = AreAllShardsGivenUp() ? Epoch.None : state.History.LastEpochStarted;
        foreach ((_, PgInfo info) in Infos())
        {
            if (info.IsComplete && info.LastEpochStarted > newest)
            {
                newest = info.LastEpochStarted;
            }
        }

        (OsdId Osd, PgInfo Info)[] copies =
        [
            .. Infos()
                .Where(copy => copy.Info.IsComplete && copy.Info.LastEpochStarted >= newest)
                .OrderByDescending(copy => copy.Info.LastUpdate)
                .ThenBy(copy => copy.Info.LogTail),
        ];
        if (copies.Length == 0)
        {
            return OsdId.None;
        }

        PgVersion end = state.Layout is null ? copies[0].Info.LastUpdate : ChooseEndOfShards(copies, newest);
        return copies.First(copy => copy.Info.LastUpdate == end).Osd;
    }

    // The longest log that k shards have. A shorter one would do if every disk kept what it has confirmed, and a
    // longer one cannot be decoded. The copies are those of the newest interval, the longest log first.
    private PgVersion ChooseEndOfShards((OsdId Osd, PgInfo Info)[] copies, Epoch interval)
    {
        PgVersion end = copies
            .DistinctBy(copy => copy.Info.Shard)
            .Select(copy => copy.Info.LastUpdate)
            .Skip(state.Layout!.DataShards - 1)
            .FirstOrDefault(copies[^1].Info.LastUpdate);

        // A member that has run all the time has forgotten nothing. What it lacks was not acknowledged, and undoing
        // that keeps the objects on all of their shards.
        foreach ((OsdId osd, PgInfo info) in copies)
        {
            end = state.Map.FindOsd(osd)!.UpFrom <= interval && info.LastUpdate < end ? info.LastUpdate : end;
        }

        // What was on all members can no longer be undone, however many disks have lost it.
        PgVersion committed = copies.Max(copy =>
            copy.Info.UndoAfter > copy.Info.Acknowledged ? copy.Info.UndoAfter : copy.Info.Acknowledged
        );
        return copies
            .Select(copy => copy.Info.LastUpdate)
            .LastOrDefault(last => last >= end && last >= committed, copies[0].Info.LastUpdate);
    }

    // More than m OSDs were declared lost, and an operator has removed the remaining shards one after the other. The
    // empty copies have learned from those shards that the PG was once active, and would wait for them for ever.
    private bool AreAllShardsGivenUp() =>
        state.Layout is not null
        && Infos()
            .All(copy =>
                copy.Info.IsComplete
                && copy.Info.LastUpdate == PgVersion.Zero
                && copy.Info.LastEpochStarted == Epoch.None
            )
        && state.UnaskedHolders().Count == 0;

    /// <summary>Who serves: members of the up set that log recovery can complete; others with a whole copy stand in for
    /// the rest. Whoever lacks much is filled beside them where enough others lack nothing: as a member it would have
    /// clients wait for each object that it lacks. To be filled is to forget what a copy knows of itself, so that
    /// nobody is who may be needed to complete the others.</summary>
    public OsdId[] ChooseActing(OsdId authority)
    {
        OsdId[] present = ChooseActing(authority, host.Options.LargestLag);
        bool areEnough =
            present.Length >= Math.Min(state.Pool.Size, Math.Max(state.Pool.MinSize, (state.Pool.Size / 2) + 1))
            && state.Map.Stretch?.FindLacking(present) is null;
        return areEnough && !Array.Exists(present, LacksObjects) ? present : ChooseActing(authority, ulong.MaxValue);
    }

    public bool LacksObjects(OsdId osd) => osd == state.Self ? state.Missing.Count > 0 : state.Peers[osd].LacksObjects;

    public OsdId[] ChooseActing(OsdId authority, ulong largestLag)
    {
        PgInfo best = InfoOf(authority);
        OsdId primary = authority;
        if (LeaderChoice.SoundFirst(state.Map, state.Up) is [var first, ..] && CanLead(first))
        {
            primary = first;
        }
        else if (CanLead(state.Self))
        {
            primary = state.Self;
        }

        PgVersion tail = InfoOf(primary).LogTail;
        var wanted = new List<OsdId>(state.Pool.Size) { primary };
        foreach (OsdId osd in state.Up)
        {
            AddIfUsable(osd);
        }

        foreach (OsdId osd in state.Acting)
        {
            AddIfUsable(osd);
        }

        foreach (OsdId osd in state.Peers.Keys)
        {
            AddIfUsable(osd);
        }

        // A further copy at one site must not take the place of the only one at the other.
        if (
            state.Map.Stretch is { } stretch
            && stretch.FindLacking([.. wanted]) is { } site
            && stretch.FirstAt(site, [.. Infos().Select(known => known.Osd).Where(osd => CanServe(osd, tail))])
                is { IsSome: true } far
        )
        {
            wanted[^1] = far;
        }

        return [.. wanted];

        void AddIfUsable(OsdId osd)
        {
            if (wanted.Count < state.Pool.Size && !wanted.Contains(osd) && CanServe(osd, tail))
            {
                wanted.Add(osd);
            }
        }

        bool CanLead(OsdId osd) => CanServe(osd, best.LogTail) && !IsKeeper(InfoOf(osd), best);

        bool CanServe(OsdId osd, PgVersion from) =>
            CanRecover(osd, from)
            && !state.Map.IsLeftOut(osd, state.Id.Pool)
            && best.LastUpdate.Number - Math.Min(best.LastUpdate.Number, InfoOf(osd).LastUpdate.Number) <= largestLag;
    }

    private bool CanRecover(OsdId osd, PgVersion tail)
    {
        foreach ((OsdId known, PgInfo info) in Infos())
        {
            if (known == osd)
            {
                return info.IsComplete && info.LastUpdate >= tail;
            }
        }

        return false;
    }
}
