using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Reads some blocks of an object's versions while clients and recovery may change them. It gives a block's
/// bytes only if the block could be read and is still the same. Used once.</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
/// <param name="faults">Knows which versions can be trusted.</param>
/// <param name="reads">Reads the disk and no cache, which would hide a bad block.</param>
internal sealed class BlockReads(IGroupEnvironment host, GroupState state, ObjectFaults faults, StoreReads reads)
    : IReadOwner
{
    private const int Block = StoreLimits.BlockSize;

    private readonly List<(ObjectId Id, long First, int Count)> _runs = [];
    private readonly Dictionary<(ObjectId Id, long Block), BlockState> _before = [];
    private readonly Dictionary<(ObjectId Id, long Block), BufferSegment> _bytes = [];
    private readonly List<BufferSegment> _buffers = [];
    private Action? _ended;
    private int _pending;

    // The version counts only where no checksum tells of an overwrite, so a write to other blocks rarely matters.
    private readonly record struct BlockState(BlockPlace Place, long Length, PgVersion Version);

    /// <summary>Reads blocks, neighbours together.</summary>
    /// <param name="blocks">Each one once.</param>
    /// <param name="ended">Called once, perhaps within this call. The bytes are released when it returns.</param>
    public void Start(IEnumerable<(ObjectId Id, long Block)> blocks, Action ended)
    {
        foreach ((ObjectId id, long block) in blocks)
        {
            _before.Add((id, block), StateOf(id, block));
            if (_runs is [.., var last] && last.Id == id && last.First + last.Count == block)
            {
                _runs[^1] = (id, last.First, last.Count + 1);
            }
            else
            {
                _runs.Add((id, block, 1));
            }
        }

        (_ended, _pending) = (ended, 1);
        ReadFrom(0);
        EndOne();
    }

    /// <summary>Gives a block's bytes, which are fewer than a whole block at the object's end.</summary>
    public bool TryGet(ObjectId id, long block, out BufferSegment bytes) =>
        _bytes.TryGetValue((id, block), out bytes)
        && StateOf(id, block) is { Place.IsPlaced: true } now
        && now == _before[(id, block)]
        && now.Length == bytes.Length;

    public void OnRead(int index, ReadStatus status, BufferSegment data)
    {
        (ObjectId id, long first, int count) = _runs[index];
        if (status == ReadStatus.Ok)
        {
            _buffers.Add(data);
            for (int at = 0; at < data.Length; at += Block)
            {
                _bytes.Add((id, first + (at / Block)), data.Slice(at, Math.Min(Block, data.Length - at)));
            }
        }
        else if (status != ReadStatus.NotFound && count > 1 && !state.IsRemoved)
        {
            // The blocks around a bad one are of use. That one is left to the next scrub or client's read.
            _runs.AddRange((id, first, count / 2), (id, first + (count / 2), count - (count / 2)));
            ReadFrom(_runs.Count - 2);
        }

        EndOne();
    }

    private void ReadFrom(int index)
    {
        for (int end = _runs.Count; index < end; index++)
        {
            _pending++;
            reads.Start(this, index, _runs[index].Id, _runs[index].First * Block, _runs[index].Count * Block);
        }
    }

    private void EndOne()
    {
        if (--_pending == 0)
        {
            _ended!();
            StoreReads.Release([.. _buffers]);
        }
    }

    private BlockState StateOf(ObjectId id, long block)
    {
        PgVersion version = faults.BaseVersionOf(id);
        if (version == PgVersion.Zero || !host.Store.TryStat(state.Collection, id, out long size))
        {
            return default;
        }

        BlockPlace place = default;
        host.Store.LocateBlocks(state.Collection, id, block, new Span<BlockPlace>(ref place));
        return new BlockState(
            place,
            Math.Min(Block, size - (block * Block)),
            place.Checksum is null ? version : default
        );
    }
}
