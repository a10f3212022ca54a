using Storage.Client;
using Storage.Messaging;

namespace Storage.Mirror;

/// <summary>Does everything in the name of one owner, so that one fence ends all of it.</summary>
internal sealed class OwnedClient(IObjectClient client, ulong owner) : ForwardingClient(client)
{
    public override ValueTask<OperationResult> ExecuteAsync(
        long pool,
        string objectName,
        ObjectOperation operation,
        OperationContext context,
        CancellationToken cancellation = default
    ) => base.ExecuteAsync(pool, objectName, operation, context with { LockOwner = owner }, cancellation);
}
