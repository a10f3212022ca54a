using Storage.ObjectStore.Metadata;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// The database's records of objects, block maps and pages of the space map, as bytes. Here they take a sixth of the
/// memory that they take on the heap, the garbage collector never sees them, and a lookup costs a tenth of one in the
/// database. An empty value says that the database has no such key. Loop only.
/// </summary>
/// <remarks>
/// A checkpoint changes a record here when it writes it down, before the database has it. Nobody can see the
/// difference, because the object stays in the <see cref="OnodeCache"/> until the checkpoint is durable.
/// </remarks>
/// <param name="supply">Gives the memory, and is disposed with the cache.</param>
internal sealed class RecordCache(SlabSupply supply) : IDisposable
{
    // Every operation needs its object's record, but only one of the object's many chunks. Under a load that is spread
    // over more than fits, the chunks of one ring would push all objects out. Pages are as few as objects, and
    // share their ring.
    private const double ObjectsShare = 0.8;

    private readonly RecordRing _objects = new(supply);
    private readonly RecordRing _chunks = new(supply);

    /// <summary>Bytes that it has taken.</summary>
    public long Bytes => _objects.Bytes + _chunks.Bytes;

    /// <summary>Reads that found nothing.</summary>
    public long Misses { get; private set; }

    /// <summary>False while its budget is too small to keep anything.</summary>
    public bool IsOn => Math.Min(_objects.Budget, _chunks.Budget) >= 2L * supply.SlabBytes;

    /// <summary>True if records of either kind push older ones out.</summary>
    public bool IsFull => !_objects.HasRoom || !_chunks.HasRoom;

    /// <summary>Sets the bytes that it may take; shrinking happens in steps, by <see cref="Trim"/>.</summary>
    public void SetBudget(long bytes)
    {
        _objects.Budget = (long)(bytes * ObjectsShare);
        _chunks.Budget = bytes - Math.Min(_objects.Bytes, _objects.Budget);
    }

    /// <inheritdoc cref="RecordRing.TryRead"/>
    public bool TryRead(ReadOnlySpan<byte> key, WireWriter value)
    {
        bool isCached = RingOf(key).TryRead(key, value);
        Misses += isCached ? 0 : 1;
        return isCached;
    }

    /// <inheritdoc cref="RecordRing.Contains"/>
    public bool Contains(ReadOnlySpan<byte> key) => RingOf(key).Contains(key);

    /// <inheritdoc cref="RecordRing.Put"/>
    public void Put(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value) => RingOf(key).Put(key, value);

    /// <inheritdoc cref="RecordRing.Remove"/>
    public void Remove(ReadOnlySpan<byte> key) => RingOf(key).Remove(key);

    /// <inheritdoc cref="RecordRing.Trim"/>
    public bool Trim() => _chunks.Trim() || _objects.Trim();

    public void Dispose()
    {
        _objects.Dispose();
        _chunks.Dispose();
        supply.Dispose();
    }

    private RecordRing RingOf(ReadOnlySpan<byte> key) => key[0] == MetadataKeys.ChunkPrefix ? _chunks : _objects;
}
