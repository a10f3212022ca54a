using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using Storage.Client;
using Storage.Messaging;

namespace Storage.S3.Backend;

/// <summary>
/// Lets one gateway at a time work off what an object lists: by an attribute of it, which its holder changes now and
/// then. Who sees the same value for 30 seconds takes over; no two clocks are compared. So the work must bear being
/// done twice.
/// </summary>
internal sealed class WorkLease(Pool pool, string attribute, TimeProvider time)
{
    private static readonly TimeSpan s_life = TimeSpan.FromSeconds(30);
    private readonly string _self = RandomText.Hex(16);
    private readonly ConcurrentDictionary<string, (string Value, long Since)> _seen = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, (string Value, long Since)> _held = new(StringComparer.Ordinal);

    /// <summary>Takes an object, or finds that another gateway has it.</summary>
    internal async ValueTask<bool> TryTakeAsync(string name, CancellationToken cancellation)
    {
        string value = await ReadAsync(name, cancellation);
        if (value.Length > 0 && !value.StartsWith(_self, StringComparison.Ordinal))
        {
            (string Value, long Since) seen = _seen.GetOrAdd(name, (value, time.GetTimestamp()));
            if (seen.Value != value)
            {
                _seen[name] = (value, time.GetTimestamp());
                return false;
            }

            if (time.GetElapsedTime(seen.Since) < s_life)
            {
                return false;
            }
        }

        _seen.TryRemove(name, out _);
        return await SetAsync(name, value, NewValue(), cancellation);
    }

    /// <summary>Shows that this gateway still works on an object that it took.</summary>
    /// <returns>False if another has taken it.</returns>
    internal async ValueTask<bool> RenewAsync(string name, CancellationToken cancellation)
    {
        (string value, long since) = _held[name];
        return time.GetElapsedTime(since) < s_life / 3 || await SetAsync(name, value, NewValue(), cancellation);
    }

    internal async ValueTask ReleaseAsync(string name, CancellationToken cancellation)
    {
        if (_held.TryRemove(name, out (string Value, long Since) held))
        {
            await SetAsync(name, held.Value, "", cancellation);
            _held.TryRemove(name, out _);
        }
    }

    private string NewValue() => $"{_self} {RandomNumberGenerator.GetHexString(8)}";

    private async ValueTask<string> ReadAsync(string name, CancellationToken cancellation)
    {
        ObjectOperation operation = new ObjectOperation().AddAttribute(OperationCode.GetAttribute, attribute);
        using OperationResult result = await pool.RunAsync(name, operation, cancellation);
        if (result.Result == ResultCode.NotFound)
        {
            return "";
        }

        PoolResult.ThrowUnlessOk(result.Result, name);
        return Encoding.UTF8.GetString(result.InlineOf(0));
    }

    private async ValueTask<bool> SetAsync(string name, string before, string after, CancellationToken cancellation)
    {
        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, attribute, Encoding.UTF8.GetBytes(before))
            .AddAttribute(OperationCode.SetAttribute, attribute, Encoding.UTF8.GetBytes(after));
        PoolResult result = await pool.ExecuteAsync(name, operation, cancellation, evenIfFull: true);
        if (result.Code is ResultCode.GuardFailed or ResultCode.NotFound)
        {
            return false;
        }

        result.ThrowUnlessOk(name);
        _held[name] = (after, time.GetTimestamp());
        return true;
    }
}
