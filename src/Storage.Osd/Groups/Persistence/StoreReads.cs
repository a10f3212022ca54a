using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>Something that reads objects, piece by piece.</summary>
internal interface IReadOwner
{
    /// <summary>Whether its reads count towards admitting blocks to the store's read cache. Only those of clients
    /// do.</summary>
    bool LeavesHeat => false;

    /// <summary>A read ended.</summary>
    /// <param name="index">Which one, as given to <see cref="StoreReads"/>.</param>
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
    private HeatingReads? _heating;

    public bool WantsDisk { get; init; }

    public bool LeavesHeat => false;

    /// <summary>Begins to read what this disk has of an object; the read may end within this call.</summary>
    public void Start(IReadOwner owner, int index, ObjectId id, long offset, int length) =>
        Start(owner, index, id, offset, length, owner.LeavesHeat);

    /// <summary>The same for an owner of whose reads only some leave heat.</summary>
    public void Start(IReadOwner owner, int index, ObjectId id, long offset, int length, bool leavesHeat)
    {
        IReadCompletion completion = leavesHeat ? _heating ??= new HeatingReads(this) : this;
        host.Store.Read(state.Collection, id, offset, length, completion, _pending.Add(owner, index));
    }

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

    // The store asks a read's completion whether the read leaves heat.
    private sealed class HeatingReads(StoreReads reads) : IReadCompletion
    {
        public bool LeavesHeat => true;

        public void OnRead(ulong token, ReadStatus status, BufferSegment data) => reads.OnRead(token, status, data);
    }
}
