using Storage.Block;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>What a limit counts.</summary>
public enum LimitKind : byte
{
    /// <summary>Reads and writes.</summary>
    Operations = 0,

    /// <summary>Reads.</summary>
    ReadOperations = 1,

    /// <summary>Writes, zeroes and discards.</summary>
    WriteOperations = 2,

    /// <summary>Bytes read and written.</summary>
    Bytes = 3,

    /// <summary>Bytes read.</summary>
    ReadBytes = 4,

    /// <summary>Bytes written.</summary>
    WriteBytes = 5,
}

/// <summary>A rate, and a higher one that is allowed for a while.</summary>
/// <param name="PerSecond">What is allowed all the time; 0 for no limit.</param>
/// <param name="Burst">What is allowed for <paramref name="BurstLength"/> after a quiet time; 0 for no burst.</param>
/// <param name="BurstLength">How long a burst at its full rate lasts. What was used of it comes back at the rate that
/// is left unused.</param>
public readonly record struct RateLimit(long PerSecond, long Burst = 0, TimeSpan BurstLength = default)
{
    /// <summary>The highest rate.</summary>
    public const long Highest = 1L << 50;

    /// <summary>The longest burst.</summary>
    public static TimeSpan LongestBurst { get; } = TimeSpan.FromDays(1);

    /// <summary>Whether there is a limit.</summary>
    public bool IsSet => PerSecond > 0;

    /// <summary>Whether the numbers make sense together.</summary>
    public bool IsValid =>
        PerSecond is >= 0 and <= Highest
        && (Burst == 0 ? BurstLength == TimeSpan.Zero : Burst > PerSecond && Burst <= Highest && IsSet)
        && (Burst == 0 || (BurstLength > TimeSpan.Zero && BurstLength <= LongestBurst));
}

/// <summary>
/// How fast clients of a volume may be. The header's attribute <c>limits</c>, missing for none: version u8, bytes per
/// operation i64, count i32, and that many length-prefixed records: kind u8, rate i64, burst i64, its length i64
/// (milliseconds). Immutable.
/// </summary>
public sealed class VolumeLimits
{
    internal const string Attribute = "limits";

    /// <summary>How many values <see cref="LimitKind"/> has.</summary>
    internal const int Kinds = 6;
    private const byte FormatVersion = 1;

    private readonly RateLimit[] _limits;

    private VolumeLimits(RateLimit[] limits, long operationBytes, byte[]? packed = null)
    {
        _limits = limits;
        OperationBytes = operationBytes;
        Packed = packed ?? Encode();
    }

    /// <summary>No limits.</summary>
    public static VolumeLimits None { get; } = new(new RateLimit[Kinds], 0, []);

    /// <summary>A request that is longer counts as several operations; 0 if each counts as one.</summary>
    public long OperationBytes { get; }

    /// <summary>The attribute as it was read, or is to be written; empty if there is nothing to say.</summary>
    internal byte[] Packed { get; }

    /// <summary>The limit of a kind.</summary>
    public RateLimit this[LimitKind kind] => _limits[(int)kind];

    /// <summary>Replaces one limit.</summary>
    /// <param name="kind">Which.</param>
    /// <param name="limit">The new one.</param>
    /// <returns>The new limits.</returns>
    /// <exception cref="VolumeException">Its numbers make no sense.</exception>
    public VolumeLimits With(LimitKind kind, RateLimit limit)
    {
        if (!limit.IsValid)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"a limit of {limit.PerSecond} a second with bursts of {limit.Burst} for "
                    + $"{limit.BurstLength.TotalSeconds} s: rates go up to {RateLimit.Highest}, and a burst has to be "
                    + "above the limit and lasts up to a day"
            );
        }

        RateLimit[] limits = [.. _limits];
        limits[(int)kind] = limit;
        return new VolumeLimits(limits, OperationBytes);
    }

    /// <summary>Replaces <see cref="OperationBytes"/>.</summary>
    /// <param name="bytes">0 to <see cref="RateLimit.Highest"/>.</param>
    /// <returns>The new limits.</returns>
    /// <exception cref="VolumeException">It is out of that range.</exception>
    public VolumeLimits WithOperationBytes(long bytes) =>
        bytes is >= 0 and <= RateLimit.Highest
            ? new VolumeLimits(_limits, bytes)
            : throw new VolumeException($"the size of an operation goes up to {RateLimit.Highest} bytes, not {bytes}");

    /// <summary>Makes buckets for these limits. One that stays remembers what was used of it.</summary>
    /// <param name="buckets">One for each kind; null where there was no limit.</param>
    /// <param name="before">The limits that they were made for.</param>
    /// <param name="now">The time.</param>
    internal void Renew(RateBucket?[] buckets, VolumeLimits before, TimeSpan now)
    {
        for (int kind = 0; kind < Kinds; kind++)
        {
            if (_limits[kind] != before._limits[kind])
            {
                buckets[kind] = _limits[kind].IsSet ? new RateBucket(_limits[kind], now) : null;
            }
        }
    }

    /// <summary>Reads the attribute.</summary>
    /// <param name="volume">For messages.</param>
    /// <param name="packed">Its value; null or empty for no limits.</param>
    /// <returns>The limits.</returns>
    /// <exception cref="MalformedDataException">They are damaged, or of a later version.</exception>
    internal static VolumeLimits Decode(VolumeName volume, byte[]? packed)
    {
        if (packed is null or [])
        {
            return None;
        }

        var reader = new WireReader(packed);
        reader.ReadVersion(FormatVersion, $"limits of volume {volume}");
        long operationBytes = reader.ReadInt64();
        var limits = new RateLimit[Kinds];
        for (int i = reader.ReadCount(4); i > 0; i--)
        {
            var record = new WireReader(reader.ReadBytes());
            byte kind = record.ReadByte();
            long perSecond = record.ReadInt64();
            long burst = record.ReadInt64();
            var limit = new RateLimit(perSecond, burst, TimeSpan.FromMilliseconds(record.ReadInt64()));
            if (kind >= Kinds || !limit.IsValid || operationBytes < 0)
            {
                throw new MalformedDataException($"volume {volume} has a limit of kind {kind} that makes no sense");
            }

            limits[kind] = limit;
        }

        reader.ExpectEnd();
        return new VolumeLimits(limits, operationBytes, packed);
    }

    private byte[] Encode()
    {
        if (OperationBytes == 0 && !Array.Exists(_limits, limit => limit.IsSet))
        {
            return [];
        }

        var writer = new WireWriter();
        writer.WriteByte(FormatVersion);
        writer.WriteInt64(OperationBytes);
        writer.WriteInt32(_limits.Count(limit => limit.IsSet));
        for (int kind = 0; kind < Kinds; kind++)
        {
            if (_limits[kind] is { IsSet: true } limit)
            {
                var record = new WireWriter(32);
                record.WriteByte((byte)kind);
                record.WriteInt64(limit.PerSecond);
                record.WriteInt64(limit.Burst);
                record.WriteInt64((long)limit.BurstLength.TotalMilliseconds);
                writer.WriteBytes(record.WrittenSpan);
            }
        }

        return writer.ToArray();
    }
}
