using System.Globalization;
using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;

namespace Storage.S3.Buckets;

/// <summary>
/// Shares periodic work on index shards among gateways: who comes first takes a shard for the period, by an attribute
/// with the time when that ends. This only spares work: everything done so may be done twice. After the death of a
/// gateway, another one takes its shards in the next period.
/// </summary>
/// <param name="pool">The pool of indexes.</param>
/// <param name="attribute">Names the work.</param>
/// <param name="time">The clock.</param>
internal sealed class ShardTurns(Pool pool, string attribute, TimeProvider time)
{
    // No work has a longer period, so a turn that ends later was taken by a wrong clock.
    private static readonly TimeSpan s_longest = TimeSpan.FromDays(1);

    /// <summary>Takes a shard for some time.</summary>
    /// <returns>False if another gateway has it, or there is no such shard.</returns>
    internal async ValueTask<bool> TryTakeAsync(string shard, TimeSpan period, CancellationToken cancellation)
    {
        DateTimeOffset now = time.GetUtcNow();
        byte[] before = [];
        ObjectOperation look = new ObjectOperation().AddAttribute(OperationCode.GetAttribute, attribute);
        using (OperationResult result = await pool.RunAsync(shard, look, cancellation))
        {
            if (result.Result != ResultCode.NotFound)
            {
                PoolResult.ThrowUnlessOk(result.Result, shard);
                before = result.InlineOf(0).ToArray();
            }
        }

        if (
            long.TryParse(
                Encoding.UTF8.GetString(before).Split(' ')[0],
                NumberStyles.None,
                CultureInfo.InvariantCulture,
                out long until
            )
            && until <= DateTimeOffset.MaxValue.ToUnixTimeMilliseconds()
            && now.IsWithinLease(DateTimeOffset.FromUnixTimeMilliseconds(until), s_longest)
        )
        {
            return false;
        }

        string mine = $"{(now + period).ToUnixTimeMilliseconds()} {RandomText.Hex(16)}";
        ObjectOperation take = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, attribute, before)
            .AddAttribute(OperationCode.SetAttribute, attribute, Encoding.UTF8.GetBytes(mine));
        PoolResult taken = await pool.ExecuteAsync(shard, take, cancellation, evenIfFull: true);
        if (taken.Code is ResultCode.GuardFailed or ResultCode.NotFound)
        {
            return false;
        }

        taken.ThrowUnlessOk(shard);
        return true;
    }
}
