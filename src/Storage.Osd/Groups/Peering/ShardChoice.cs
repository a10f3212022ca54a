using System.Numerics;
using Storage.Cluster;

namespace Storage.Osd;

/// <summary>
/// Who serves an erasure-coded PG, and with which shard. A shard belongs to a copy and not to a place in the acting
/// set. So OSDs that change places move nothing, and one that joins takes over the shard that the up set lacks.
/// </summary>
/// <param name="host">For options.</param>
/// <param name="state">The group's, with what everybody has told.</param>
/// <param name="choice">Knows who has a copy.</param>
/// <param name="faults">Knows what this copy lacks.</param>
internal sealed class ShardChoice(IGroupEnvironment host, GroupState state, ActingChoice choice, ObjectFaults faults)
{
    private readonly Dictionary<OsdId, int> _shards = [];

    /// <summary>Different shards that have all entries of the chosen log, by the last choice.</summary>
    public int Holders { get; private set; }

    /// <summary>The shard that a member of the acting or the up set has in this interval.</summary>
    public int ShardOf(OsdId osd) => _shards[osd];

    /// <summary>Chooses members with different shards. As with copies, whoever lacks much is filled beside them
    /// where enough others lack nothing.</summary>
    /// <returns>None if the PG has to wait for more shards.</returns>
    public OsdId[] ChooseActing(OsdId authority)
    {
        int k = state.Layout!.DataShards;
        OsdId[] wanted = Choose(authority, host.Options.LargestLag);
        if (wanted.Length < Math.Max(state.Pool.MinSize, k + 1) || Array.Exists(wanted, choice.LacksObjects))
        {
            wanted = Choose(authority, ulong.MaxValue);
        }

        // With fewer than k holders the log's end may not be decodable. An OSD that has not been heard may have a
        // shorter log, and activating would make this one final.
        // One that is left out may be a holder, and the monitors bring it back for a PG that waits.
        if (
            wanted.Length < k
            || (Holders < k && (state.UnaskedHolders().Count > 0 || choice.Infos().Any(copy => IsLeftOut(copy.Osd))))
        )
        {
            return [];
        }

        AssignToOthers();
        return wanted;
    }

    /// <summary>Who should serve once all of the up set is whole: stand-ins stay for the shards that it
    /// lacks.</summary>
    public OsdId[] AfterBackfill() => [.. state.Up.Concat(state.Acting).DistinctBy(ShardOf)];

    /// <summary>In an active PG: a stray that the log can bring up to date, with a shard that no member has.</summary>
    public OsdId FindStandIn() =>
        choice
            .Infos()
            .Where(copy =>
                !state.IsTarget(copy.Osd)
                && copy.Osd != state.Self
                && !IsLeftOut(copy.Osd)
                && copy.Info.IsComplete
                && copy.Info.LastUpdate >= state.Info.LogTail
                && !IsBlank(copy.Osd)
                && (MaskOf(state.Acting) >> copy.Info.Shard & 1) == 0
            )
            .Select(copy => copy.Osd)
            .FirstOrDefault(OsdId.None);

    private OsdId[] Choose(OsdId authority, ulong largestLag)
    {
        PgInfo best = choice.InfoOf(authority);
        OsdId[] known = [.. choice.Infos().Select(copy => copy.Osd).Where(osd => !IsLeftOut(osd))];
        OsdId[] candidates = [.. state.Up.Concat(state.Acting).Concat(known).Distinct().Where(known.Contains)];
        Select(candidates, best, best.LogTail, largestLag);
        OsdId primary = LeaderChoice
            .SoundFirst(state.Map, state.Up)
            .Take(1)
            .Concat([state.Self, authority, .. candidates])
            .FirstOrDefault(osd => _shards.ContainsKey(osd) && !choice.IsKeeper(choice.InfoOf(osd), best), OsdId.None);
        if (!primary.IsSome)
        {
            return [];
        }

        if (choice.InfoOf(primary).LogTail is var tail && tail > best.LogTail)
        {
            Select(candidates, best, tail, largestLag);
        }

        return [primary, .. candidates.Where(osd => osd != primary && _shards.ContainsKey(osd))];
    }

    // Holders come first, because only members are rolled back: a stray with a longer log has versions that nobody
    // can use.
    private void Select(OsdId[] candidates, PgInfo best, PgVersion tail, ulong largestLag)
    {
        _shards.Clear();
        OsdId[] usable = Array.FindAll(candidates, osd => CanServe(choice.InfoOf(osd)));
        foreach (OsdId osd in usable.Where(osd => !IsBlank(osd)).OrderBy(osd => Holds(osd, best) ? 0 : 1))
        {
            if (!_shards.ContainsValue(choice.InfoOf(osd).Shard))
            {
                _shards.Add(osd, choice.InfoOf(osd).Shard);
            }
        }

        foreach (OsdId osd in usable.Where(osd => IsBlank(osd) && state.Up.Contains(osd)))
        {
            if (FirstFree(MaskOf(_shards.Keys)) is not PgInfo.NoShard and int shard)
            {
                _shards.Add(osd, shard);
            }
        }

        Holders = _shards.Keys.Count(osd => Holds(osd, best));

        bool CanServe(PgInfo info) =>
            info.IsComplete
            && info.LastUpdate >= tail
            && best.LastUpdate.Number - Math.Min(best.LastUpdate.Number, info.LastUpdate.Number) <= largestLag;
    }

    // The rest of the up set is filled. Each keeps its shard if it can; a shard that nobody has goes before one that
    // a stand-in has.
    private void AssignToOthers()
    {
        uint acting = MaskOf(_shards.Keys);
        foreach (OsdId osd in state.Up.Where(osd => !_shards.ContainsKey(osd)))
        {
            if (choice.InfoOf(osd).Shard is not PgInfo.NoShard and int own && (MaskOf(state.Up) >> own & 1) == 0)
            {
                _shards.Add(osd, own);
            }
        }

        foreach (OsdId osd in state.Up.Where(osd => !_shards.ContainsKey(osd)))
        {
            int lacking = FirstFree(MaskOf(state.Up) | acting);
            _shards.Add(osd, lacking != PgInfo.NoShard ? lacking : FirstFree(MaskOf(state.Up)));
        }
    }

    private bool IsLeftOut(OsdId osd) => state.Map.IsLeftOut(osd, state.Id.Pool);

    // It has never had an entry, so it can be any shard.
    private bool IsBlank(OsdId osd) => choice.InfoOf(osd).LastUpdate == PgVersion.Zero;

    // A log that is not older contains the chosen one. But entries that came by the log alone, in an activation that
    // may have got no further, are not here as data.
    private bool Holds(OsdId osd, PgInfo best)
    {
        PgVersion lacking = osd == state.Self ? faults.NewestLacking() : state.Peers[osd].NewestLacking;
        return choice.InfoOf(osd).LastUpdate >= best.LastUpdate
            && (lacking == PgVersion.Zero || lacking.Epoch < state.History.LastEpochStarted);
    }

    private uint MaskOf(IEnumerable<OsdId> osds) =>
        osds.Aggregate(0u, (mask, osd) => mask | (_shards.TryGetValue(osd, out int shard) ? 1u << shard : 0));

    private int FirstFree(uint taken) =>
        BitOperations.TrailingZeroCount(~taken) is var shard && shard < state.Layout!.Shards ? shard : PgInfo.NoShard;
}
