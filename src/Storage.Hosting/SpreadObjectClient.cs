using System.Runtime.CompilerServices;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Hosting;

/// <summary>
/// Spreads operations over a growing number of clients, for any thread. Objects fall into slots by their names, and a
/// slot changes its client only while none of its operations is under way. So the operations on one object are still
/// carried out in the order of their issue. Maps and listings come from the first client.
/// </summary>
/// <param name="first">The first client. It and all others must be usable from any thread.</param>
public sealed class SpreadObjectClient(IObjectClient first) : ForwardingClient(first)
{
    private const int Slots = 4096;

    // A slot holds its client's number in the upper byte, and the count of its operations below.
    private const int ClientShift = 24;
    private const int CountMask = (1 << ClientShift) - 1;

    // In the count of a slot that keeps its client for good.
    private const int Pinned = 1 << (ClientShift - 1);

    private readonly int[] _slots = new int[Slots];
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
        int slot = (objectName?.GetHashCode(StringComparison.Ordinal) ?? 0) & (Slots - 1);
        int number = Enter(slot);
        try
        {
            return await _clients[number]
                .ExecuteAsync(pool, objectName!, operation, context, cancellation)
                .ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (operation.IsWrite)
        {
            // The write may still be on its way. Only the same client's later operations are sure to come behind it.
            Interlocked.Or(ref _slots[slot], Pinned);
            throw;
        }
        finally
        {
            Interlocked.Decrement(ref _slots[slot]);
        }
    }

    private int Enter(int slot)
    {
        while (true)
        {
            int before = Volatile.Read(ref _slots[slot]);
            int after = (before & CountMask) == 0 ? ((slot % _clients.Length) << ClientShift) + 1 : before + 1;
            if (Interlocked.CompareExchange(ref _slots[slot], after, before) == before)
            {
                return after >> ClientShift;
            }
        }
    }
}
