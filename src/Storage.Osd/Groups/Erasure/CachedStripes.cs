using System.Runtime.InteropServices;
using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Blocks of the shards of one version of an object, which the primary has gathered or written and which its
/// next writes need. Pooled by the OSD.</summary>
internal sealed class CachedStripes : IGatherOwner
{
    // Each with a reference; empty while it is being gathered.
    private readonly Dictionary<int, BufferSegment> _blocks = [];

    /// <summary>Holds <see cref="Writer"/> once for each gather, and is told when that has ended.</summary>
    public ShardReader Reader { get; set; } = null!;

    /// <summary>The object whose writes wait for the blocks.</summary>
    public ObjectId Writer { get; set; } = null!;

    /// <summary>Whose blocks these are: the writer, or the clone that it is rolled back to.</summary>
    public ObjectId? Source { get; set; }

    public PgVersion Version { get; set; }

    /// <summary>Writes that were read ahead for and have not been made yet.</summary>
    public int Expected { get; set; }

    /// <summary>It counts among <see cref="ShardPools.KeptStripes"/>.</summary>
    public bool IsKept { get; set; }

    public TimeSpan UsedAt { get; set; }

    /// <summary>Blocks that are here or on their way.</summary>
    public int Count => _blocks.Count;

    /// <summary>Whether a block is here or on its way.</summary>
    public bool Has(int shard, int row) => _blocks.ContainsKey(KeyOf(shard, row));

    public BufferSegment Get(int shard, int row) => _blocks[KeyOf(shard, row)];

    /// <summary>Notes that a block is on its way.</summary>
    public void Expect(int shard, int row) => _blocks.TryAdd(KeyOf(shard, row), default);

    /// <summary>Takes whole rows of a shard, and references of its own on them.</summary>
    public void Put(int shard, int firstRow, BufferSegment rows)
    {
        for (int at = 0; at < rows.Length; at += StripeLayout.BlockBytes)
        {
            int key = KeyOf(shard, firstRow + (at / StripeLayout.BlockBytes));
            ref BufferSegment block = ref CollectionsMarshal.GetValueRefOrAddDefault(_blocks, key, out _);
            rows.Buffer!.Retain();
            block.Buffer?.Release();
            block = rows.Slice(at, StripeLayout.BlockBytes);
        }
    }

    /// <summary>Forgets the blocks outside of some rows.</summary>
    public void KeepOnly(RowRange rows)
    {
        foreach ((int key, BufferSegment block) in _blocks)
        {
            if (key < KeyOf(0, rows.First) || key >= KeyOf(0, rows.End))
            {
                block.Buffer?.Release();
                _blocks.Remove(key);
            }
        }
    }

    public void OnGathered(ShardGather gather, ReadStatus status)
    {
        for (int shard = 0; shard < gather.Layout.Shards && status == ReadStatus.Ok; shard++)
        {
            Put(shard, gather.Wanted[shard].First, gather.Rows[shard]);
        }

        if (status != ReadStatus.Ok)
        {
            KeepOnly(default);
        }

        Reader.Release(Writer);
    }

    private static int KeyOf(int shard, int row) => (row * StripeLayout.MostShards) + shard;
}
