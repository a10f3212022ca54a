using Storage.Client;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Osd.Protocol;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>One object as a mover reaches it in each of its tiers, by one arrangement of those tiers.</summary>
/// <param name="client">The mover's.</param>
/// <param name="tiering">The arrangement; tiers refuse changes of records once it is out of date.</param>
/// <param name="name">The object's name.</param>
/// <param name="cancellation">Ends every operation.</param>
internal sealed class TierObject(IObjectClient client, PoolTiering tiering, string name, CancellationToken cancellation)
{
    public PoolTiering Tiering => tiering;

    /// <summary>Whether a client waits, so that the target may be filled beyond the limit for background
    /// work.</summary>
    public bool IsUrgent { get; set; }

    /// <summary>Asks a tier what it has.</summary>
    /// <param name="tier">The tier's pool.</param>
    /// <param name="since">Also asks what was written after this version, unless it is zero.</param>
    /// <param name="hold">How long clients' writes are to wait from now on, at most.</param>
    /// <exception cref="ObjectOperationException">The tier refuses.</exception>
    public async Task<ObjectOutline> OutlineAsync(long tier, PgVersion since = default, TimeSpan hold = default)
    {
        var key = new WireWriter(16);
        if (since != PgVersion.Zero)
        {
            key.WriteVersion(since);
        }

        using OperationResult result = await RunAsync(
            new ObjectPlace(tier, 0),
            new ObjectOperation().Add(OperationCode.OutlineObject, 0, (long)hold.TotalMilliseconds, key.WrittenSpan)
        );
        return ObjectOutline.Decode(result.InlineOf(0));
    }

    /// <summary>Replaces a tier's record.</summary>
    /// <returns>False if the record, the object or the tiers are no longer as expected.</returns>
    /// <exception cref="ObjectOperationException">The tier refuses for another reason.</exception>
    public async Task<bool> TrySwapAsync(long tier, RecordSwap swap)
    {
        Invariant.Holds(swap.KeepsRules, "a mover changes a record in a way that no step of a move does");
        byte[] packed = (swap with { Planned = tiering.Changed }).Encode();
        using OperationResult result = await RunAsync(
            new ObjectPlace(tier, 0),
            new ObjectOperation().Add(OperationCode.SwapTierRecord, value: packed),
            ResultCode.GuardFailed
        );
        return result.IsOk;
    }

    /// <summary>Carries an operation out at one stay of the object, and clears it.</summary>
    /// <param name="place">The stay.</param>
    /// <param name="operation">The steps.</param>
    /// <param name="tolerated">A result beside Ok that the caller deals with.</param>
    /// <param name="clone">For reads: the id of a clone, or null for the live object.</param>
    /// <exception cref="ObjectOperationException">Any other result.</exception>
    public async Task<OperationResult> RunAsync(
        ObjectPlace place,
        ObjectOperation operation,
        ResultCode tolerated = ResultCode.Ok,
        ulong? clone = null
    )
    {
        try
        {
            var context = new OperationContext(ReadSnapshot: clone)
            {
                MoverPlace = place,
                Use = IsUrgent ? DataUsage.Normal : DataUsage.Background,
            };
            OperationResult result = await client.ExecuteAsync(place.Pool, name, operation, context, cancellation);
            if (result.Result != tolerated)
            {
                result.ThrowIfFailed($"move {name} in pool {place.Pool}");
            }

            return result;
        }
        finally
        {
            operation.Clear();
        }
    }
}
