using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.S3.Backend;

namespace Storage.S3.Users;

/// <summary>Room of a quota that one gateway may fill without asking again.</summary>
/// <param name="Holder">Names the gateway's <see cref="QuotaTally"/>.</param>
/// <param name="Amount">The room.</param>
/// <param name="UntilUnixMilliseconds">When the gateway is taken for dead, unless it has renewed the claim.</param>
internal sealed record QuotaClaim(string Holder, QuotaAmount Amount, long UntilUnixMilliseconds);

/// <summary>The claims of all gateways on one quota.</summary>
internal sealed record QuotaClaims : IVersioned
{
    public int Version { get; init; } = 1;

    /// <summary>The sum of all room that has ever left a claim after a write may have used it. What is stored has grown
    /// by no more than this sum has, and the present claims.</summary>
    public QuotaAmount Settled { get; init; }

    public QuotaClaim[] Claims { get; init; } = [];
}

/// <summary>Where gateways agree on who may use the room that a quota has left: an omap entry of the object
/// <c>quota.USER</c>, which holds <see cref="QuotaClaims"/>.</summary>
internal sealed class QuotaLedger(Pool pool, string owner, string entry, TimeProvider time)
{
    internal const string Prefix = "quota.";

    /// <summary>How long a claim lasts without being renewed.</summary>
    internal static readonly TimeSpan ClaimLife = TimeSpan.FromSeconds(60);

    private readonly string _name = Prefix + owner;
    private readonly byte[] _key = Encoding.UTF8.GetBytes(entry);

    /// <summary>Tells ledgers apart.</summary>
    internal string Id { get; } = $"{owner} {entry}";

    internal static QuotaLedger OfBucket(Pool pool, BucketRecord bucket, TimeProvider time) =>
        new(pool, bucket.Owner, "bucket/" + bucket.Id, time);

    /// <summary>Replaces one gateway's claim. Claims that have run out are settled on the way.</summary>
    /// <param name="holder">The gateway.</param>
    /// <param name="used">The part of its claim that writes which have ended may have used.</param>
    /// <param name="claim">Says what it claims from now on, given the ledger without its claim. It may run
    /// again.</param>
    /// <param name="cancellation">Gives up; the change may have happened.</param>
    /// <returns>The ledger as it is stored.</returns>
    internal async ValueTask<QuotaClaims> ChangeAsync(
        string holder,
        QuotaAmount used,
        Func<QuotaClaims, QuotaAmount> claim,
        CancellationToken cancellation
    )
    {
        while (true)
        {
            byte[]? raw = await pool.GetOmapAsync(_name, _key, cancellation);
            QuotaClaims before = raw is null ? new() : Json.Read(raw, RecordContext.Default.QuotaClaims);
            DateTimeOffset now = time.GetUtcNow();
            ILookup<bool, QuotaClaim> byLife = before
                .Claims.Where(one => one.Holder != holder)
                .ToLookup(one =>
                    now.IsWithinLease(DateTimeOffset.FromUnixTimeMilliseconds(one.UntilUnixMilliseconds), ClaimLife)
                );
            var after = new QuotaClaims
            {
                Settled = before.Settled + used + QuotaAmount.Sum(byLife[false].Select(one => one.Amount)),
                Claims = [.. byLife[true]],
            };
            if (claim(after) is var amount && amount != default)
            {
                long until = (now + ClaimLife).ToUnixTimeMilliseconds();
                after = after with { Claims = [.. after.Claims, new QuotaClaim(holder, amount, until)] };
            }

            if (raw is null && after.Claims.Length == 0)
            {
                return before; // the entry of a bucket that is gone is not made again
            }

            if (after.Settled == before.Settled && after.Claims.SequenceEqual(before.Claims))
            {
                return after;
            }

            ObjectOperation write = new ObjectOperation()
                .Add(OperationCode.CompareOmap, key: _key, value: raw)
                .Add(OperationCode.SetOmap, key: _key, value: Json.Write(after, RecordContext.Default.QuotaClaims));
            PoolResult result = await pool.ExecuteAsync(_name, write, cancellation, evenIfFull: true);
            if (result.Code != ResultCode.GuardFailed)
            {
                result.ThrowUnlessOk(_name);
                return after;
            }
        }
    }

    /// <summary>Removes the entry of a bucket that is gone.</summary>
    internal async ValueTask RemoveAsync(CancellationToken cancellation)
    {
        if (await pool.GetOmapAsync(_name, _key, cancellation) is not null)
        {
            ObjectOperation remove = new ObjectOperation().Add(OperationCode.RemoveOmap, key: _key);
            (await pool.ExecuteAsync(_name, remove, cancellation, evenIfFull: true)).ThrowUnlessOk(_name);
        }
    }
}
