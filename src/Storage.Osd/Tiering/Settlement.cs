using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>
/// Says how to get from any records of an object that a crash can leave to those of an object at rest: one copy, and
/// the directory's stub if that copy lies elsewhere. A move that was handed over is finished; any other is undone. Each
/// step is guarded by the record that it replaces, and stays right however late it comes.
/// </summary>
/// <param name="directory">The directory's pool.</param>
/// <param name="records">The record of each tier, as they all were at one moment.</param>
/// <param name="empty">The tiers that had neither the live object nor a clone.</param>
internal sealed class Settlement(long directory, SortedDictionary<long, TierRecord> records, HashSet<long> empty)
{
    /// <summary>Whether two tiers claim the object. Only giving up lost objects can lead to that.</summary>
    public bool IsDisputed => records.Values.Count(record => record.Generation != 0) > 1;

    /// <summary>Null leaves a dispute as it is. Else the copies that clients do not find are dropped, if their objects
    /// still have these versions, by tier. A copy is written again only if the object that clients found was removed
    /// meanwhile, and another settling has led them to the copy.</summary>
    public IReadOnlyDictionary<long, ulong>? DropsRivalsAt { get; init; }

    /// <summary>The next step; null if there is none.</summary>
    public (long Tier, RecordSwap Swap, RarePath Step)? Next()
    {
        TierRecord entry = records[directory];
        long holder = FindHolder();
        if (holder != 0)
        {
            TierRecord held = records[holder];
            var place = new ObjectPlace(holder, held.Generation);
            if (!held.IsAtRest)
            {
                RarePath step = held.IsArriving ? RarePath.MoveConfirmed : RarePath.MoveCalledOff;
                return (holder, new RecordSwap(held, TierRecord.At(held.Generation)), step);
            }

            if (holder != directory && entry != TierRecord.StubTo(place))
            {
                return (directory, new RecordSwap(entry, TierRecord.StubTo(place)), RarePath.StubPointed);
            }
        }
        else if (entry != default)
        {
            return (directory, new RecordSwap(entry, default), RarePath.StubRemoved);
        }

        // Nothing leads to the other tiers' records now, and no move can be handed over to them any more.
        foreach ((long tier, TierRecord record) in records)
        {
            if (
                tier != holder
                && tier != directory
                && record != default
                && (record.Generation == 0 || record.IsArriving || record == TierRecord.Placeholder)
            )
            {
                return (tier, new RecordSwap(record, default), RarePath.LeftoverRemoved);
            }
        }

        if (
            DropsRivalsAt is { } versions
            && holder != 0
            && records.FirstOrDefault(one => one.Key != holder && one.Value.Generation != 0) is { Key: not 0 } rival
            && versions[rival.Key] != 0
        )
        {
            var drop = new RecordSwap(rival.Value, default) { IfVersion = versions[rival.Key] };
            return (rival.Key, drop, RarePath.LeftoverRemoved);
        }

        if (holder == 0 || !empty.Contains(holder))
        {
            return null;
        }

        TierRecord next = holder == directory ? default : new TierRecord { IsGone = true };
        return (holder, new RecordSwap(records[holder], next) { OnlyIfEmpty = true }, RarePath.RemovalForwarded);
    }

    /// <summary>A step was taken.</summary>
    public void Apply(long tier, RecordSwap swap)
    {
        Invariant.Holds(records[tier] == swap.Expected, "a step was not guarded by the record that it has replaced");
        long holder = FindHolder();
        records[tier] = swap.Next;
        Invariant.Holds(
            swap.OnlyIfEmpty || swap.Expected.Generation == TierRecord.Placeholder.Generation || FindHolder() == holder,
            "settling has changed which copy of an object counts"
        );
    }

    // The tier whose copy counts; 0 if the object does not exist.
    private long FindHolder()
    {
        if (
            records.ContainsValue(TierRecord.Placeholder)
            && records.FirstOrDefault(one => one.Value != TierRecord.Placeholder && Counts(one.Key, one.Value))
                is { Key: not 0 } survivor
        )
        {
            return survivor.Key;
        }

        TierRecord entry = records[directory];
        if (entry is { Generation: not 0, IsArriving: false })
        {
            return directory;
        }

        ObjectPlace place = entry.Forward;
        for (int hops = 0; hops < records.Count && records.TryGetValue(place.Pool, out TierRecord there); hops++)
        {
            if (Holds(there, place))
            {
                return place.Pool;
            }

            place = there.Forward;
        }

        // The stub may have been given up as lost, or taken back to an older version: the data is what counts.
        return records.FirstOrDefault(one => Counts(one.Key, one.Value)).Key;
    }

    private static bool Holds(TierRecord record, ObjectPlace place) =>
        record.Generation != 0 && record.Generation == place.Generation;

    // An arriving copy is the only one once its source has handed over.
    private bool Counts(long tier, TierRecord record) =>
        record.Generation != 0
        && (!record.IsArriving || records.Values.Any(one => one.Forward == new ObjectPlace(tier, record.Generation)));
}
