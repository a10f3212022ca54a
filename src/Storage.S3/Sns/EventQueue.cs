using System.Globalization;
using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;
using Storage.S3.Buckets;

namespace Storage.S3.Sns;

/// <summary>An event that waits.</summary>
/// <param name="Name">Its place in the queue.</param>
/// <param name="Text">What the topic's address gets.</param>
internal readonly record struct QueuedEvent(byte[] Name, byte[] Text)
{
    /// <summary>When it happened, by the clock of the gateway that served its request.</summary>
    internal DateTimeOffset Time =>
        new(long.Parse(Name.AsSpan(0, 16), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture), default);

    /// <summary>The incarnation of the account whose topic it is meant for; see <see cref="Incarnations"/>.</summary>
    internal long Incarnation =>
        Array.IndexOf(Name, (byte)'#') is > 0 and var mark
            ? long.Parse(Name.AsSpan(mark + 1), CultureInfo.InvariantCulture)
            : 0;

    internal static QueuedEvent Of(long ticks, byte[] text, long incarnation = 0) =>
        new(Encoding.ASCII.GetBytes(Incarnations.NameOf($"{ticks:x16}:{RandomText.Hex(16)}", incarnation)), text);
}

/// <summary>A topic's events that were not taken yet, the oldest first: the omap of <c>events.ARN</c>, with entries
/// <c>TICKS:RANDOM</c> or <c>TICKS:RANDOM#INCARNATION</c>. The object is there only while it has some.</summary>
internal sealed class EventQueue(Pool pool, string topic)
{
    internal const string Prefix = WorkLists.EventQueuePrefix;

    private const int PageSize = 100;

    internal string ObjectName { get; } = Prefix + topic;

    /// <summary>Durable when it returns. A full cluster takes them too: what they tell of has happened.</summary>
    internal async ValueTask AddAsync(IEnumerable<QueuedEvent> events, CancellationToken cancellation)
    {
        foreach (QueuedEvent[] page in events.Chunk(PageSize))
        {
            var operation = new ObjectOperation();
            foreach ((byte[] name, byte[] text) in page)
            {
                operation.Add(OperationCode.SetOmap, key: name, value: text);
            }

            (await ChangeAsync(operation, cancellation)).ThrowUnlessOk(ObjectName);
        }
    }

    /// <summary>The oldest ones; null if the queue is closed.</summary>
    internal async ValueTask<QueuedEvent[]?> PeekAsync(CancellationToken cancellation) =>
        await pool.ListOmapAsync(ObjectName, default, default, PageSize, cancellation) is { } page
            ? [.. page.Entries.Select(entry => new QueuedEvent(entry.Key, entry.Value))]
            : null;

    internal async ValueTask RemoveAsync(IEnumerable<QueuedEvent> events, CancellationToken cancellation)
    {
        ObjectOperation operation = new ObjectOperation().Add(OperationCode.AssertExists);
        foreach (QueuedEvent done in events)
        {
            operation.Add(OperationCode.RemoveOmap, key: done.Name);
        }

        if (await ChangeAsync(operation, cancellation) is { Code: not ResultCode.NotFound } result)
        {
            result.ThrowUnlessOk(ObjectName);
        }
    }

    /// <summary>Removes the object.</summary>
    /// <returns>False if an event has come meanwhile.</returns>
    internal async ValueTask<bool> TryCloseAsync(CancellationToken cancellation)
    {
        PoolResult result = await ChangeAsync(
            new ObjectOperation().Add(OperationCode.AssertNoOmap).Add(OperationCode.Remove),
            cancellation
        );
        if (result.Code is not (ResultCode.GuardFailed or ResultCode.NotFound))
        {
            result.ThrowUnlessOk(ObjectName);
        }

        return result.Code != ResultCode.GuardFailed;
    }

    private ValueTask<PoolResult> ChangeAsync(ObjectOperation operation, CancellationToken cancellation) =>
        pool.ExecuteAsync(ObjectName, operation, cancellation, evenIfFull: true);
}
