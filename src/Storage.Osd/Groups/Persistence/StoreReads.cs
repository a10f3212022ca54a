using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Something that reads objects, piece by piece.</summary>
internal interface IReadOwner
{
    /// <summary>A read ended.</summary>
    /// <param name="index">Which one, as given to <see cref="StoreReads.Start"/>.</param>
    /// <param name="status">How it ended.</param>
    /// <param name="data">What was read; the owner releases it.</param>
    void OnRead(int index, ReadStatus status, BufferSegment data);
}

/// <summary>Reads of a group's objects that are under way; each comes back to who started it.</summary>
/// <param name="host">For the store.</param>
/// <param name="state">The group's.</param>
internal sealed class StoreReads(IGroupEnvironment host, GroupState state) : IReadCompletion
{
    private readonly PendingReads _pending = host.Pools.PendingReads;

    public bool WantsDisk { get; init; }

    /// <summary>Begins to read what this disk has of an object; the read may end within this call.</summary>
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
