using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Text;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Client;

/// <summary>A volume or a bucket in one hour.</summary>
/// <param name="Hour">Hours since 1970, UTC.</param>
/// <param name="Kind"><see cref="Volume"/> or <see cref="Bucket"/>.</param>
/// <param name="Owner">A volume's POOL or POOL/NAMESPACE; a bucket's user.</param>
/// <param name="Name">As commands take it.</param>
[Experimental(NoPromise.Id)]
public readonly record struct UsageKey(long Hour, string Kind, string Owner, string Name)
{
    /// <summary>The kind of a volume's usage.</summary>
    public const string Volume = "volume";

    /// <summary>The kind of a bucket's usage.</summary>
    public const string Bucket = "bucket";

    /// <summary>Tells the owner from others that have had its name; null in the records of release 1.4, and where
    /// there is no such mark. It has no tab and no <c>@</c>.</summary>
    public string? Tenure { get; init; }

    /// <summary>The <see cref="Tenure"/> of a pool, a namespace or a user of S3.</summary>
    /// <param name="pool">The pool's id; 0 for a user.</param>
    /// <param name="serial">The namespace's serial number, or the user's incarnation; 0 if it has none.</param>
    public static string TenureOf(long pool, long serial) =>
        serial == 0 ? FormattableString.Invariant($"{pool}") : FormattableString.Invariant($"{pool}.{serial:x}");

    /// <summary>The hour of a time, counted from 1970.</summary>
    public static long HourOf(DateTimeOffset time) => time.ToUnixTimeSeconds() / 3600;

    /// <summary>When an hour begins.</summary>
    public static DateTimeOffset StartOf(long hour) => DateTimeOffset.FromUnixTimeSeconds(hour * 3600);
}

/// <summary>
/// Where gateways write down the requests of the last hours: one object's omap in each pool. Each life of a gateway
/// writes its own sums under its own keys, so a write that is repeated counts nothing twice. Not thread-safe.
/// <code>
/// key   = hour (8 digits), kind, owner, name, writer or writer@tenure; with tabs between
///         (the writer is followed by +N once its clock was set back N times)
/// value = version u8 (1), the six counts i64
/// </code>
/// </summary>
[Experimental(NoPromise.Id)]
public sealed class UsageLedger(IObjectClient client, string writer)
{
    internal const string ObjectName = VolumeObjects.UsageLedger;

    private const byte FormatVersion = 1;
    private const int WrittenAtOnce = 500;

    private readonly Dictionary<(long Pool, UsageKey Key, int Life), UsageCounts> _sums = [];
    private readonly HashSet<(long Pool, UsageKey Key, int Life)> _unwritten = [];
    private long _newestHour;

    // How often the clock was set back by more than an hour.
    private int _life;

    /// <summary>What all gateways have written in a pool, added up.</summary>
    public static async Task<IEnumerable<KeyValuePair<UsageKey, UsageCounts>>> ReadAsync(
        IObjectClient client,
        long pool,
        CancellationToken cancellation
    ) =>
        (await client.ReadOmapAsync(pool, ObjectName, "read what was used", cancellation)).AggregateBy(
            entry => DecodeKey(entry.Key),
            default(UsageCounts),
            (sum, entry) => sum.Plus(Decode(entry.Value))
        );

    /// <summary>Removes all hours before one.</summary>
    public static async Task ForgetAsync(IObjectClient client, long pool, long hour, CancellationToken cancellation)
    {
        ObjectOperation removal = new ObjectOperation().Add(
            OperationCode.RemoveOmapRange,
            key: "0"u8,
            value: Encoding.UTF8.GetBytes($"{hour:D8}")
        );
        using OperationResult result = await client.ExecuteAsync(
            pool,
            ObjectName,
            removal,
            new OperationContext(EvenIfFull: true),
            cancellation
        );
        result.ThrowIfFailed("remove old usage");
    }

    /// <summary>Adds to the sum of a key, in memory until the ledger is written.</summary>
    public void Add(long pool, UsageKey key, UsageCounts more)
    {
        // After the clock was set back, a sum of that hour may have been written and forgotten. The new one must not
        // replace it, so it goes under another writer's name.
        if (key.Hour < _newestHour - 1)
        {
            (_life, _newestHour) = (_life + 1, key.Hour);
        }

        _newestHour = Math.Max(_newestHour, key.Hour);
        _sums[(pool, key, _life)] = _sums.GetValueOrDefault((pool, key, _life)).Plus(more);
        _unwritten.Add((pool, key, _life));
    }

    /// <summary>Writes what has changed. What cannot be written is kept for the next time.</summary>
    /// <exception cref="ObjectOperationException">Something was not written.</exception>
    public async Task WriteAsync(CancellationToken cancellation)
    {
        ResultCode failure = ResultCode.Ok;
        foreach (
            (long Pool, UsageKey Key, int Life)[] some in _unwritten
                .GroupBy(entry => entry.Pool)
                .SelectMany(pool => pool.Chunk(WrittenAtOnce))
                .ToArray()
        )
        {
            var operation = new ObjectOperation();
            foreach ((long pool, UsageKey key, int life) in some)
            {
                string last = writer + (life == 0 ? "" : $"+{life}") + (key.Tenure is null ? "" : $"@{key.Tenure}");
                operation.Add(
                    OperationCode.SetOmap,
                    key: Encoding.UTF8.GetBytes($"{key.Hour:D8}\t{key.Kind}\t{key.Owner}\t{key.Name}\t{last}"),
                    value: Encode(_sums[(pool, key, life)])
                );
            }

            using OperationResult result = await client.ExecuteAsync(
                some[0].Pool,
                ObjectName,
                operation,
                new OperationContext(EvenIfFull: true),
                cancellation
            );
            if (result.Result is ResultCode.Ok or ResultCode.NoSuchPool)
            {
                _unwritten.ExceptWith(some);
            }
            else
            {
                failure = result.Result;
            }
        }

        foreach (
            (long, UsageKey, int) past in _sums
                .Keys.Where(entry => entry.Life < _life || entry.Key.Hour < _newestHour - 1)
                .Except(_unwritten)
                .ToArray()
        )
        {
            _sums.Remove(past);
        }

        if (failure != ResultCode.Ok)
        {
            throw new ObjectOperationException(failure, $"cannot write {ObjectName}: {failure}");
        }
    }

    private static UsageKey DecodeKey(string key) =>
        key.Split('\t')
            is [{ Length: 8 } digits, (UsageKey.Volume or UsageKey.Bucket) and var kind, var owner, var name, var last]
        && long.TryParse(digits, NumberStyles.None, null, out long hour)
            ? new UsageKey(hour, kind, owner, name) { Tenure = last.Split('@').ElementAtOrDefault(1) }
            : throw new MalformedDataException($"{ObjectName} has the key '{key}'");

    private static byte[] Encode(UsageCounts counts)
    {
        var packed = new WireWriter(64);
        packed.WriteByte(FormatVersion);
        Array.ForEach(counts.All, packed.WriteInt64);
        return packed.ToArray();
    }

    private static UsageCounts Decode(byte[] packed)
    {
        var reader = new WireReader(packed);
        reader.ReadVersion(FormatVersion, "usage");
        return new UsageCounts(
            reader.ReadInt64(),
            reader.ReadInt64(),
            reader.ReadInt64(),
            reader.ReadInt64(),
            reader.ReadInt64(),
            reader.ReadInt64()
        );
    }
}
