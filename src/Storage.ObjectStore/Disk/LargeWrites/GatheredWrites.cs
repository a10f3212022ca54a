using System.Runtime.InteropServices;
using Storage.Invariants;
using Storage.Reactor;

namespace Storage.ObjectStore.Disk;

/// <summary>Small writes of one batch that have units of their own. These units mostly follow each other, so the writes
/// go out together: each durable write costs a flush, and a hard disk a rotation. Loop only.</summary>
/// <param name="writer">Writes them.</param>
/// <param name="pool">Memory to gather them in.</param>
/// <param name="areSideWrites">See <see cref="JournalBatch.PendingSideWrites"/>.</param>
internal sealed class GatheredWrites(DataWriter writer, BufferPool pool, bool areSideWrites)
{
    private const int BlockSize = StoreLimits.BlockSize;
    private const int MostBytes = 1 << 20;
    private readonly List<DirectRun> _runs = [];
    private JournalBatch? _batch;
    private PageBuffer? _buffer;
    private int _length;

    public bool IsEmpty => _buffer is null;

    /// <summary>Copies a write, whose last block is filled up with zeroes.</summary>
    public void Add(JournalBatch batch, ReadOnlySpan<byte> data, ReadOnlySpan<DirectRun> runs)
    {
        int bytes = (data.Length + BlockSize - 1) & ~(BlockSize - 1);
        if (_buffer is null || _length + bytes > MostBytes)
        {
            Start();
            (_batch, _buffer) = (batch, pool.Rent(Math.Max(bytes, MostBytes)));
        }

        Invariant.Holds(batch == _batch && batch.Position < 0, "a batch was closed before its data was started");
        Span<byte> blocks = _buffer.Span.Slice(_length, bytes);
        data.CopyTo(blocks);
        blocks[data.Length..].Clear();
        _length += bytes;
        foreach (ref readonly DirectRun run in runs)
        {
            if (_runs is [.., var last] && last.Start + last.Count == run.Start)
            {
                _runs[^1] = new DirectRun(last.Start, last.Count + run.Count);
            }
            else
            {
                _runs.Add(run);
            }
        }
    }

    /// <summary>What was gathered, from a unit on; empty if that unit is not among it.</summary>
    public ReadOnlySpan<byte> Find(long unit) =>
        _buffer is null ? default : DirectRun.Find(CollectionsMarshal.AsSpan(_runs), _buffer.Span[.._length], unit);

    /// <summary>Sends what was gathered to the disk.</summary>
    public void Start()
    {
        if (_buffer is null)
        {
            return;
        }

        writer.Write(_batch!, CollectionsMarshal.AsSpan(_runs), _buffer.Slice(0, _length), null, areSideWrites);
        Forget();
    }

    /// <summary>Gives the memory back.</summary>
    public void Forget()
    {
        _buffer?.Release();
        _runs.Clear();
        (_batch, _buffer, _length) = (null, null, 0);
    }
}
