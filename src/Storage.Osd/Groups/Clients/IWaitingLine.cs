using Storage.Cluster;

namespace Storage.Osd;

/// <summary>What <see cref="Admission"/> may know of the operations that wait in a PG.</summary>
internal interface IWaitingLine
{
    /// <summary>To be called when the fetches for an operation have ended.</summary>
    Action<ClientOperation, ObjectId> OnFetched { get; }

    /// <summary>Those that wait for an object, the first one first; null if a new one need not line up.</summary>
    Queue<ClientOperation>? WaitingFor(ObjectId id);

    /// <summary>Whether an earlier operation of the same client on the same object waits for the group.</summary>
    bool HasEarlierForGroup(ClientOperation operation);
}
