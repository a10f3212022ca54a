using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Something that reads objects, piece by piece.</summary>
public interface IReadOwner
{
    /// <summary>A read ended.</summary>
    /// <param name="index">Which one, as given to <see cref="IStoreReads.Start"/>.</param>
    /// <param name="status">How it ended.</param>
    /// <param name="data">What was read; the owner releases it.</param>
    void OnRead(int index, ReadStatus status, BufferSegment data);
}

/// <summary>Reads a PG's objects as this OSD's disk has them; on the OSD's loop.</summary>
public interface IStoreReads
{
    /// <summary>Begins a read; it may end within this call.</summary>
    /// <param name="owner">Gets the bytes, and a reference on them.</param>
    /// <param name="index">Tells this read from the owner's others.</param>
    /// <param name="id">The object.</param>
    /// <param name="offset">First byte.</param>
    /// <param name="length">Bytes.</param>
    void Start(IReadOwner owner, int index, ObjectId id, long offset, int length);
}

/// <summary>Reads of a group's objects that are under way; each comes back to who started it.</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
internal sealed class StoreReads(IGroupEnvironment host, GroupState state) : IStoreReads, IReadCompletion
{
    private readonly PendingReads _pending = host.Pools.PendingReads;

    public bool WantsDisk { get; init; }

    public void Start(IReadOwner owner, int index, ObjectId id, long offset, int length) =>
        host.Store.Read(state.Collection, id, offset, length, this, _pending.Add(owner, index));

    public static void Release(ReadOnlySpan<BufferSegment> data)
    {
        foreach (BufferSegment segment in data)
        {
            segment.Buffer?.Release();
        }
    }

    public void OnRead(ulong token, ReadStatus status, BufferSegment data)
    {
        (IReadOwner owner, int index) = _pending.Take(token);
        owner.OnRead(index, status, data);
    }
}
