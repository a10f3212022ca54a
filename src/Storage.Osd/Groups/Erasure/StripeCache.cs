using Storage.Cluster;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>The primary's <see cref="CachedStripes"/> of one PG. They last for as long as queued writes need them. A
/// sequential writer's last stripe stays a little longer, so that it reads each stripe once and not for each
/// write.</summary>
/// <param name="host">For time and pools.</param>
/// <param name="store">For objects' versions.</param>
/// <param name="reader">Knows which objects are being gathered.</param>
internal sealed class StripeCache(IGroupEnvironment host, GroupStore store, ShardReader reader)
{
    /// <summary>Writes beyond this many bytes leave nothing in the cache: one block would hold all of their
    /// memory.</summary>
    public const int LongestKeptWrite = 1 << 20;

    private const int MostKeptPerOsd = 32;
    private static readonly TimeSpan s_idle = TimeSpan.FromSeconds(1);

    private readonly ShardPools _pools = host.Pools.Shards;
    private readonly Dictionary<ObjectId, CachedStripes> _objects = [];

    // Where the last write to an object ended, by some bits of its hash in which the objects of a PG differ.
    private readonly (uint Hash, long End)[] _ends = new (uint, long)[8];

    public int Count => _objects.Count;

    /// <summary>Whether a write begins where the last one to its object ended.</summary>
    public bool Continues(ObjectId id, long offset) => offset > 0 && _ends[id.Hash >> 29] == (id.Hash, offset);

    /// <summary>What is known for writes to an object, of the present version of what they build on.</summary>
    public CachedStripes? Find(ObjectId id, ObjectId? source)
    {
        if (!_objects.TryGetValue(id, out CachedStripes? stripes))
        {
            return null;
        }

        if (stripes.Source == source && stripes.Version == store.VersionOf(source!))
        {
            stripes.UsedAt = host.Now;
            return stripes;
        }

        if (!reader.IsHeld(id))
        {
            Drop(stripes);
        }

        return null;
    }

    /// <summary>Begins an entry for an object that has none.</summary>
    public CachedStripes Add(ObjectId id, ObjectId source)
    {
        CachedStripes stripes = _pools.Stripes.Take() ?? new CachedStripes();
        (stripes.Reader, stripes.Writer, stripes.Source) = (reader, id, source);
        (stripes.Version, stripes.UsedAt) = (store.VersionOf(source), host.Now);
        _objects.Add(id, stripes);
        return stripes;
    }

    /// <summary>A write was applied: the cache follows it, or forgets the object.</summary>
    /// <param name="write">The write.</param>
    /// <param name="layout">The pool's.</param>
    public void OnWritten(InFlightWrite write, StripeLayout layout)
    {
        (ObjectId id, TouchedRange touched) = (write.Entry.Object, write.Entry.Touched);
        bool isShort = touched.To - touched.From <= LongestKeptWrite;
        bool goesOn = Continues(id, touched.From) && touched.To % ((long)layout.DataShards * layout.UnitBytes) != 0;
        _ends[id.Hash >> 29] = touched.IsEmpty ? _ends[id.Hash >> 29] : (id.Hash, touched.To);
        _objects.TryGetValue(id, out CachedStripes? stripes);
        bool isExpected = stripes is not null && --stripes.Expected > 0;
        goesOn &= stripes is { IsKept: true } || _pools.KeptStripes < MostKeptPerOsd;
        if (!isShort || !(isExpected || goesOn) || (stripes is not null && stripes.Source != id))
        {
            Drop(stripes);
            return;
        }

        stripes ??= Add(id, id);
        stripes.Version = write.Entry.Version;
        Follow(stripes, write.Shards!, layout.Shards);
        if (!isExpected)
        {
            int first = (int)(touched.To / StripeLayout.BlockBytes / layout.StripeBlocks) * layout.UnitBlocks;
            stripes.KeepOnly(new RowRange(first, first + layout.UnitBlocks));
            _pools.KeptStripes += stripes.IsKept ? 0 : 1;
            (stripes.IsKept, stripes.Expected) = (true, 0);
        }
    }

    /// <summary>Forgets what nobody has used for a while.</summary>
    public void Tick()
    {
        foreach (CachedStripes stripes in _objects.Values)
        {
            // Expected writes follow their gather at once. Those that are still expected were refused or dropped.
            if ((stripes.Expected > 0 || host.Now - stripes.UsedAt > s_idle) && !reader.IsHeld(stripes.Writer))
            {
                Drop(stripes);
            }
        }
    }

    /// <summary>The interval is over, and its gathers have ended.</summary>
    public void Abandon()
    {
        foreach (CachedStripes stripes in _objects.Values)
        {
            Drop(stripes);
        }
    }

    // Blocks that have become holes may stay: the map says that nobody needs them, and a write replaces them.
    private static void Follow(CachedStripes stripes, ShardSteps steps, int shards)
    {
        for (int shard = 0; shard < shards; shard++)
        {
            foreach (ref readonly TransactionStep step in steps.StepsOf(shard))
            {
                if (step.Code == TransactionCode.Write)
                {
                    stripes.Put(shard, (int)(step.Offset / StripeLayout.BlockBytes), step.Data);
                }
            }
        }
    }

    private void Drop(CachedStripes? stripes)
    {
        if (stripes is not null)
        {
            _objects.Remove(stripes.Writer);
            stripes.KeepOnly(default);
            _pools.KeptStripes -= stripes.IsKept ? 1 : 0;
            (stripes.Reader, stripes.IsKept, stripes.Expected) = (null!, false, 0);
            _pools.Stripes.Return(stripes);
        }
    }
}
