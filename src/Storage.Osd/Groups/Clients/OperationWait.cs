using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Reactor;

namespace Storage.Osd;

/// <summary>One round of fetches for a client's operation. It is used again.</summary>
/// <param name="spares">Takes it back.</param>
internal sealed class OperationWait(Spares<OperationWait> spares) : FetchWait
{
    private ClientOperation? _operation;
    private ObjectId? _object;
    private Action<ClientOperation, ObjectId>? _retry;

    /// <summary>See <see cref="OperationFetches.TryBegin"/>.</summary>
    public void Begin(ClientOperation operation, Action<ClientOperation, ObjectId> retry) =>
        (_operation, _object, _retry) = (operation, operation.Object, retry);

    protected override void OnFetched()
    {
        (ClientOperation operation, ObjectId id, Action<ClientOperation, ObjectId> retry) = (
            _operation!,
            _object!,
            _retry!
        );
        (_operation, _object, _retry) = (null, null, null);
        spares.Return(this);
        retry(operation, id);
    }
}
