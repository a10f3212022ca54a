using System.Runtime.CompilerServices;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Hosting;

/// <summary>
/// Spreads operations over a growing number of clients, for callers that have no loop of their own. The operations on
/// one object are still carried out in the order of their issue (<see cref="ObjectSlots"/>). Maps and listings come
/// from the first client. For any thread.
/// </summary>
/// <param name="first">The first client. It and all others must be usable from any thread.</param>
public sealed class SpreadObjectClient(IObjectClient first) : ForwardingClient(first)
{
    private readonly ObjectSlots _slots = new();
    private volatile IObjectClient[] _clients = [first];

    /// <summary>The clients that it uses.</summary>
    public int Count => _clients.Length;

    /// <summary>Uses one more client, of at most 128. Calls must not overlap.</summary>
    public void Add(IObjectClient client) => _clients = [.. _clients, client];

    /// <inheritdoc/>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public override async ValueTask<OperationResult> ExecuteAsync(
        long pool,
        string objectName,
        ObjectOperation operation,
        OperationContext context,
        CancellationToken cancellation = default
    )
    {
        int slot = (objectName?.GetHashCode(StringComparison.Ordinal) ?? 0) & (ObjectSlots.Count - 1);
        int number = _slots.Enter(slot, slot % _clients.Length);
        try
        {
            return await _clients[number]
                .ExecuteAsync(pool, objectName!, operation, context, cancellation)
                .ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (operation.IsWrite)
        {
            _slots.Pin(slot);
            throw;
        }
        finally
        {
            _slots.Leave(slot);
        }
    }
}
