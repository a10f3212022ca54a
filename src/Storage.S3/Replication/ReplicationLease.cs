using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using Storage.Client;
using Storage.Messaging;
using Storage.S3.Backend;

namespace Storage.S3.Replication;

/// <summary>
/// Lets one gateway at a time send what a shard's log names: attribute <c>replicator</c> of the shard, which its holder
/// changes now and then. Who sees the same value for 30 seconds takes over; no two clocks are compared. Two gateways
/// that send the same object all the same do no harm.
/// </summary>
internal sealed class ReplicationLease(Pool pool, TimeProvider time)
{
    private const string Attribute = "replicator";
    private static readonly TimeSpan s_life = TimeSpan.FromSeconds(30);
    private readonly string _self = RandomText.Hex(16);
    private readonly ConcurrentDictionary<string, (string Value, long Since)> _seen = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, (string Value, long Since)> _held = new(StringComparer.Ordinal);

    /// <summary>Takes a shard, or finds that another gateway has it.</summary>
    internal async ValueTask<bool> TryTakeAsync(string shard, CancellationToken cancellation)
    {
        string value = await ReadAsync(shard, cancellation);
        if (value.Length > 0 && !value.StartsWith(_self, StringComparison.Ordinal))
        {
            (string Value, long Since) seen = _seen.GetOrAdd(shard, (value, time.GetTimestamp()));
            if (seen.Value != value)
            {
                _seen[shard] = (value, time.GetTimestamp());
                return false;
            }

            if (time.GetElapsedTime(seen.Since) < s_life)
            {
                return false;
            }
        }

        _seen.TryRemove(shard, out _);
        return await SetAsync(shard, value, NewValue(), cancellation);
    }

    /// <summary>Shows that this gateway still works on a shard that it took.</summary>
    /// <returns>False if another has taken it.</returns>
    internal async ValueTask<bool> RenewAsync(string shard, CancellationToken cancellation)
    {
        (string value, long since) = _held[shard];
        return time.GetElapsedTime(since) < s_life / 3 || await SetAsync(shard, value, NewValue(), cancellation);
    }

    internal async ValueTask ReleaseAsync(string shard, CancellationToken cancellation)
    {
        if (_held.TryRemove(shard, out (string Value, long Since) held))
        {
            await SetAsync(shard, held.Value, "", cancellation);
            _held.TryRemove(shard, out _);
        }
    }

    private string NewValue() => $"{_self} {RandomNumberGenerator.GetHexString(8)}";

    private async ValueTask<string> ReadAsync(string shard, CancellationToken cancellation)
    {
        ObjectOperation operation = new ObjectOperation().AddAttribute(OperationCode.GetAttribute, Attribute);
        using OperationResult result = await pool.RunAsync(shard, operation, cancellation);
        if (result.Result == ResultCode.NotFound)
        {
            return "";
        }

        PoolResult.ThrowUnlessOk(result.Result, shard);
        return Encoding.UTF8.GetString(result.InlineOf(0));
    }

    private async ValueTask<bool> SetAsync(string shard, string before, string after, CancellationToken cancellation)
    {
        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, Attribute, Encoding.UTF8.GetBytes(before))
            .AddAttribute(OperationCode.SetAttribute, Attribute, Encoding.UTF8.GetBytes(after));
        PoolResult result = await pool.ExecuteAsync(shard, operation, cancellation);
        if (result.Code is ResultCode.GuardFailed or ResultCode.NotFound)
        {
            return false;
        }

        result.ThrowUnlessOk(shard);
        _held[shard] = (after, time.GetTimestamp());
        return true;
    }
}
